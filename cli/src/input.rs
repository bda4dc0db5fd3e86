//! Helpers for reading payloads, secrets and streamed records.

pub(crate) mod delimited;
pub(crate) mod jwt;
pub(crate) mod payload;
pub(crate) mod secret_file;
