//! Error reporting for the C API.
//!
//! Every fallible function returns a status. The message and code of the most recent error are kept
//! in thread-local storage.

use std::cell::RefCell;
use std::ffi::{CString, c_char, c_int};
use std::ptr;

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
#[derive(Default)]
struct Last {
    text: CString,
    code: Option<CString>,
    detail: Option<CString>,
    close_reason: ReasonNumber,
    is_transient: bool,
}

thread_local! {
    static LAST: RefCell<Last> = RefCell::default();
}

/// Keeps the error of a call for the calling thread.
pub(crate) fn keep(failure: Failure) -> Status {
    let code = failure.code.map(|code| c_text(code.as_str()));
    let detail = failure.detail.as_deref().map(c_text);
    let close_reason = ReasonNumber::of(failure.close_reason.as_ref());
    LAST.set(Last {
        text: c_text(failure.text),
        code,
        detail,
        close_reason,
        is_transient: failure.is_transient,
    });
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
