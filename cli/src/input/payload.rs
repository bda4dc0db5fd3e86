//! Reads the payload of a message or log entry from the command line or stdin.

use std::io::{self, Read as _};

use meetpoint_io::http::Bytes;

use crate::exit::Failure;

/// The argument itself; or for `-` all of standard input, which may have `max_len` bytes.
pub(crate) fn read(argument: &str, max_len: usize) -> Result<Bytes, Failure> {
    if argument != "-" {
        return Ok(argument.to_owned().into());
    }
    let mut payload = Vec::new();
    let read = io::stdin().take(max_len as u64 + 1).read_to_end(&mut payload);
    read.map_err(|error| Failure::failed(format!("failed to read from stdin: {error}")))?;
    if payload.len() > max_len {
        return Err(Failure::usage(format!("payload is too large (limit {max_len} bytes)")));
    }
    Ok(payload.into())
}
