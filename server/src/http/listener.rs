//! Accepts connections, terminates TLS and serves HTTP.

pub(crate) mod arrival;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
pub(crate) mod handoff;
pub(crate) mod serve;
pub(crate) mod tls;
pub(crate) mod write_timeout;
