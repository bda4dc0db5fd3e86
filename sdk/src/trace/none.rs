//! No-op spans, used when the `opentelemetry` feature is disabled.
#![allow(clippy::unused_self, reason = "mirrors the real implementation")]

use std::fmt::Display;

use web_time::SystemTime;

/// A span that is never recorded.
#[derive(Debug)]
pub struct Span(());

impl Span {
    /// Returns an empty span.
    #[must_use]
    pub const fn client(_: &'static str) -> Self {
        Self(())
    }

    pub(crate) const fn server(_: &'static str, _: &str, _: SystemTime) -> Option<Self> {
        None
    }

    /// Does nothing.
    pub fn set(&self, _: &'static str, _: impl Display) {}

    /// Does nothing.
    pub fn fail(&self, _: impl Display) {}

    /// Returns `future` unchanged.
    pub const fn within<F: Future>(&self, future: F) -> F {
        future
    }

    pub(super) const fn traceparent(&self) -> Option<String> {
        None
    }
}

/// Returns `future` unchanged.
pub const fn resume<F: Future>(_: Option<&str>, future: F) -> F {
    future
}

pub(super) const fn is_parent(_: &str) -> bool {
    false
}
