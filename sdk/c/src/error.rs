//! Error reporting for the C API.
//!
//! Every fallible function returns a status. The message and code of the most recent error are kept
//! in thread-local storage.

use std::borrow::Cow;
use std::cell::RefCell;
use std::ffi::{CStr, CString, c_char, c_int};
use std::mem::ManuallyDrop;
use std::ptr;
use std::task::Poll;

use meetpoint_bindings::{Failure, Kind};

use crate::close_reason::ReasonNumber;

/// `meetpoint_status`. Numbers never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(C)]
pub(crate) enum Status {
    /// Success.
    Ok = 0,
    /// See [`Kind::Argument`].
    Argument = 1,
    /// See [`Kind::Start`].
    Start = 2,
    /// See [`Kind::NoServer`].
    NoServer = 3,
    /// See [`Kind::Rejected`].
    Rejected = 4,
    /// See [`Kind::Refused`].
    Refused = 5,
    /// See [`Kind::Handshake`].
    Handshake = 6,
    /// See [`Kind::ProtocolNotAccepted`].
    ProtocolNotAccepted = 7,
    /// See [`Kind::NodeEnded`].
    NodeEnded = 8,
    /// See [`Kind::Connection`].
    Connection = 9,
    /// See [`Kind::Stream`].
    Stream = 10,
    /// See [`Kind::Internal`].
    Internal = 11,
    /// See [`Kind::Timeout`].
    Timeout = 12,
    /// See [`Error::WouldBlock`].
    WouldBlock = 13,
}

/// Why a call did not succeed.
pub(crate) enum Error {
    /// A non-blocking handle is not ready. This is frequent, so it needs no allocation.
    WouldBlock,
    Failed(Failure),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Returns the result of a poll, or [`Error::WouldBlock`].
pub(crate) fn ready<T>(poll: Poll<T>) -> Result<T, Error> {
    match poll {
        Poll::Ready(value) => Ok(value),
        Poll::Pending => Err(Error::WouldBlock),
    }
}

impl From<Kind> for Status {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Argument => Self::Argument,
            Kind::Start => Self::Start,
            Kind::NoServer => Self::NoServer,
            Kind::Rejected => Self::Rejected,
            Kind::Refused => Self::Refused,
            Kind::Handshake => Self::Handshake,
            Kind::ProtocolNotAccepted => Self::ProtocolNotAccepted,
            Kind::NodeEnded => Self::NodeEnded,
            Kind::Connection => Self::Connection,
            Kind::Stream => Self::Stream,
            Kind::Internal => Self::Internal,
            Kind::Timeout => Self::Timeout,
        }
    }
}

/// The details of a thread's last error.
struct Last {
    text: Cow<'static, CStr>,
    code: Option<CString>,
    detail: Option<CString>,
    close_reason: ReasonNumber,
    is_transient: bool,
}

impl Last {
    const fn new(text: &'static CStr) -> Self {
        Self {
            text: Cow::Borrowed(text),
            code: None,
            detail: None,
            close_reason: ReasonNumber::NONE,
            is_transient: false,
        }
    }

    fn store(self) {
        LAST.with_borrow_mut(|last| **last = self);
    }
}

/// Frees the last error when its thread exits.
struct Cleanup;

impl Drop for Cleanup {
    fn drop(&mut self) {
        // Platforms that emulate thread-local storage may have destroyed it regardless.
        let _ = LAST.try_with(|last| **last.borrow_mut() = Last::new(c""));
    }
}

thread_local! {
    /// This has no destructor, so that it remains usable in those of the application.
    static LAST: RefCell<ManuallyDrop<Last>> = const { RefCell::new(ManuallyDrop::new(Last::new(c""))) };
    static CLEANUP: Cleanup = const { Cleanup };
}

/// Keeps the error of a call for the calling thread.
pub(crate) fn keep(error: Error) -> Status {
    let Error::Failed(failure) = error else {
        let text = c"the call would block; repeat it when the poller reports the handle";
        Last { is_transient: true, ..Last::new(text) }.store();
        return Status::WouldBlock;
    };

    let last = Last {
        text: c_text(failure.text).into(),
        code: failure.code.map(|code| c_text(code.as_str())),
        detail: failure.detail.as_deref().map(c_text),
        close_reason: ReasonNumber::of(failure.close_reason.as_ref()),
        is_transient: failure.is_transient,
    };
    last.store();

    // The first access registers the destructor. If that has already run, the message is leaked.
    let _ = CLEANUP.try_with(|_| {});
    failure.kind.into()
}

/// For C, whose texts end at their first zero byte.
pub(crate) fn c_text(text: impl Into<Vec<u8>>) -> CString {
    let mut bytes = text.into();
    bytes.retain(|byte| *byte != 0);
    CString::new(bytes).unwrap_or_default()
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_error_text() -> *const c_char {
    LAST.with_borrow(|last| last.text.as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_error_code() -> *const c_char {
    LAST.with_borrow(|last| last.code.as_ref().map_or(ptr::null(), |code| code.as_ptr()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_error_detail() -> *const c_char {
    LAST.with_borrow(|last| last.detail.as_ref().map_or(ptr::null(), |detail| detail.as_ptr()))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_error_close_reason() -> ReasonNumber {
    LAST.with_borrow(|last| last.close_reason)
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_error_is_transient() -> c_int {
    LAST.with_borrow(|last| last.is_transient.into())
}
