//! The C API for close reasons.

use std::ffi::{CString, c_char, c_int};
use std::sync::LazyLock;

use meetpoint_bindings::CLOSE_REASONS;
use sdk::CloseReason;

use crate::error::c_text;
use crate::ffi::text_or_null;

static NAMES: LazyLock<Vec<CString>> =
    LazyLock::new(|| CLOSE_REASONS.iter().map(|reason| c_text(reason.as_str())).collect());

/// `meetpoint_close_reason`, which is 0 or a one-based position in [`CLOSE_REASONS`]. It is not a
/// Rust enum, because C can pass any number.
#[derive(Debug, Clone, Copy)]
#[repr(transparent)]
pub(crate) struct ReasonNumber(c_int);

impl ReasonNumber {
    pub(crate) const NONE: Self = Self(0);

    pub(crate) fn of(reason: Option<&CloseReason>) -> Self {
        let name = reason.map(CloseReason::as_str);
        let found = CLOSE_REASONS.iter().zip(1..).find(|(known, _)| Some(known.as_str()) == name);
        Self(found.map_or(0, |(_, number)| number))
    }

    fn index(self) -> Option<usize> {
        usize::try_from(self.0).ok()?.checked_sub(1)
    }
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_close_reason_name(reason: ReasonNumber) -> *const c_char {
    text_or_null(reason.index().and_then(|index| NAMES.get(index)))
}

#[unsafe(no_mangle)]
extern "C" fn meetpoint_close_reason_is_transient(reason: ReasonNumber) -> c_int {
    reason.index().and_then(|index| CLOSE_REASONS.get(index)).is_some_and(CloseReason::is_transient).into()
}
