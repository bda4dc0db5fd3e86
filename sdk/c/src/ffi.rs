//! Types and helpers for passing arguments and results across the FFI boundary.
//!
//! All code that dereferences raw pointers is in this module.

use std::ffi::{CStr, CString, c_char, c_int};
use std::marker::PhantomData;
use std::mem::MaybeUninit;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;
use std::{ptr, slice};

use meetpoint_bindings::{Failure, Kind, runtime};

use crate::error::{Status, keep};

/// Lets the nodes that still run leave when the program exits. Windows ends their threads before it calls the handlers of a library.
pub(crate) fn leave_at_exit() {
    // SAFETY: this is the signature in the C standard, and any function may be registered.
    unsafe extern "C" {
        safe fn atexit(handler: extern "C" fn()) -> c_int;
    }
    extern "C" fn leave() {
        meetpoint_bindings::leave_all();
    }
    static REGISTERED: Once = Once::new();
    if cfg!(unix) {
        REGISTERED.call_once(|| _ = atexit(leave));
    }
}

/// Runs the body of an exported function, in the context of the runtime.
pub(crate) fn enter(body: impl FnOnce() -> Result<(), Failure>) -> Status {
    let body = || {
        let _context = runtime()?.enter();
        body()
    };
    // State that a panic leaves behind is protected by locks, or is not used again.
    let done =
        catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|panic| Err(Failure::panicked(panic.as_ref())));
    done.map_or_else(keep, |()| Status::Ok)
}

/// Drops a handle.
pub(crate) fn free<T>(handle: Option<Box<T>>) {
    enter(|| {
        drop(handle);
        Ok(())
    });
}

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

/// Pairs of a name and a value, with a null pointer after the last one: `const char *const *`.
#[repr(transparent)]
pub(crate) struct Pairs<'a>(*const Text<'a>);

impl<'a> Pairs<'a> {
    pub(crate) fn is_null(&self) -> bool {
        self.0.is_null()
    }

    pub(crate) fn read(&self) -> Result<Vec<(&'a str, &'a str)>, Failure> {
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
            pairs.push((name, value.read(name)?));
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
