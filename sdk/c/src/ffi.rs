//! Types and helpers for passing arguments and results across the FFI boundary.
//!
//! All code that dereferences raw pointers is in this module.

use std::ffi::{CStr, CString, c_char};
use std::marker::PhantomData;
use std::mem::MaybeUninit;
use std::{ptr, slice};

use meetpoint_bindings::{Failure, Kind};

use crate::error::c_text;
use crate::pollable::{Header, TAG};

/// Unwraps a pointer argument; a null pointer is an error.
pub(crate) fn given<T>(argument: Option<T>, name: &str) -> Result<T, Failure> {
    argument.ok_or_else(|| Failure::new(Kind::Argument, format_args!("{name} is a null pointer")))
}

/// An output parameter. C does not have to initialise it.
pub(crate) type Out<'a, T> = Option<&'a mut MaybeUninit<T>>;

/// A new handle. C may use it in any thread, and gives it back to a function that ends in `_free`.
pub(crate) fn handle<T: Send + Sync>(value: T) -> *mut T {
    Box::into_raw(Box::new(value))
}

/// A text that belongs to a handle, or a null pointer.
pub(crate) fn text_or_null(text: Option<&CString>) -> *const c_char {
    text.map_or(ptr::null(), |text| text.as_ptr())
}

/// A text of C, `const char *`.
#[repr(transparent)]
pub(crate) struct Text<'a>(*const c_char, PhantomData<&'a c_char>);

impl<'a> Text<'a> {
    pub(crate) fn read(&self, name: &str) -> Result<&'a str, Failure> {
        if self.0.is_null() {
            return given(None, name);
        }
        // SAFETY: the pointer is not null, and the header wants a text with a zero byte at its end, which stays as it is during
        // the call.
        let text = unsafe { CStr::from_ptr(self.0) };
        text.to_str().map_err(|_| Failure::new(Kind::Argument, format_args!("{name} is not valid UTF-8")))
    }
}

/// A string that the application owns, `char *`.
#[repr(transparent)]
pub(crate) struct OwnedText(*mut c_char);

impl OwnedText {
    pub(crate) fn new(text: String) -> Self {
        Self(c_text(text).into_raw())
    }
}

impl Drop for OwnedText {
    fn drop(&mut self) {
        if !self.0.is_null() {
            // SAFETY: The pointer comes from `new`, and the header declares the string as `const`.
            drop(unsafe { CString::from_raw(self.0) });
        }
    }
}

/// A handle of any type that can be added to a poller, `const void *`.
#[repr(transparent)]
pub(crate) struct AnyPollable<'a>(*const Header, PhantomData<&'a Header>);

impl<'a> AnyPollable<'a> {
    pub(crate) fn read(&self) -> Result<&'a Header, Failure> {
        if self.0.is_null() {
            return given(None, "handle");
        }

        // SAFETY: The header requires a handle, and every handle is larger than the tag.
        if unsafe { self.0.cast::<u32>().read_unaligned() } != TAG {
            let text = "this pointer cannot be added to a poller; pass a node, attempt, listener, stream, \
                        connection, send, recv, room, channel or events handle, and not its address";
            return Err(Failure::new(Kind::Argument, text));
        }

        // SAFETY: The tag shows that this is a `Pollable`, which starts with its `Header`.
        Ok(unsafe { &*self.0 })
    }
}

/// Pairs of a name and a value, with a null pointer after the last one: `const char *const *`.
#[repr(transparent)]
pub(crate) struct Pairs<'a>(*const Text<'a>);

impl Pairs<'_> {
    pub(crate) fn is_null(&self) -> bool {
        self.0.is_null()
    }

    pub(crate) fn read(&self) -> Result<Vec<(String, String)>, Failure> {
        if self.0.is_null() {
            return given(None, "settings");
        }
        let mut pairs = Vec::new();
        loop {
            // SAFETY: the header wants an array that ends with a null pointer. All entries before this one were none.
            let name = unsafe { &*self.0.add(2 * pairs.len()) };
            if name.0.is_null() {
                return Ok(pairs);
            }
            let name = name.read("setting name")?;
            // SAFETY: the entry before it is no null pointer, so there is this one.
            let value = unsafe { &*self.0.add(2 * pairs.len() + 1) };
            pairs.push((name.to_owned(), value.read(name)?.to_owned()));
        }
    }
}

/// Bytes that C gives to a function, `const void *`.
#[repr(transparent)]
pub(crate) struct Input<'a>(*const u8, PhantomData<&'a u8>);

impl<'a> Input<'a> {
    pub(crate) fn read(&self, length: usize) -> Result<&'a [u8], Failure> {
        if length == 0 {
            return Ok(&[]);
        }
        check(self.0, length, "data")?;
        // SAFETY: the pointer is not null, and the header wants `length` bytes there, which stay as they are during the call.
        Ok(unsafe { slice::from_raw_parts(self.0, length) })
    }
}

/// An output buffer, `void *`.
#[repr(transparent)]
pub(crate) struct Buffer<'a>(*mut u8, PhantomData<&'a mut u8>);

impl<'a> Buffer<'a> {
    /// Fills the buffer with zeros and returns it as a slice.
    pub(crate) fn clear(self, size: usize) -> Result<&'a mut [u8], Failure> {
        check(self.0, size, "buffer")?;
        // SAFETY: the pointer is not null, and the header wants room for `size` bytes there, which nobody else uses during the call.
        // They are written before they are read.
        unsafe {
            self.0.write_bytes(0, size);
            Ok(slice::from_raw_parts_mut(self.0, size))
        }
    }
}

/// Checks that a pointer and a length can form a slice.
fn check(pointer: *const u8, length: usize, name: &str) -> Result<(), Failure> {
    given((!pointer.is_null()).then_some(()), name)?;
    if length == 0 || isize::try_from(length).is_err() {
        return Err(Failure::new(Kind::Argument, format_args!("invalid length for {name}: {length} bytes")));
    }
    Ok(())
}
