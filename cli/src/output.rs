//! Helpers for writing to stdout and stderr.
//!
//! This crate avoids `println!` and `eprintln!` because they panic if the write fails. If the
//! reader closes the pipe, as in `meetpoint status | head -1`, the command exits silently.

pub(crate) mod progress;
pub(crate) mod qr;
pub(crate) mod table;

use std::fmt::Display;
use std::io::{self, ErrorKind, IsTerminal, Write};

use tracing::Level;

use crate::exit::Failure;
use crate::log::stderr;

/// Prints lines to stdout.
///
/// # Errors
/// [`Failure::closed`] if the reader has closed the pipe. A command that has something else to report, such as the result of
/// a check, reports that first.
pub(crate) fn print(text: impl Display) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    writeln!(out, "{text}").and_then(|()| out.flush()).map_err(|error| unwritten(&error))
}

fn unwritten(error: &io::Error) -> Failure {
    match error.kind() {
        ErrorKind::BrokenPipe => Failure::closed(),
        _ => Failure::failed(format!("failed to write to stdout: {error}")),
    }
}

/// Prints a payload from another member on a line of its own.
pub(crate) fn print_payload(payload: &[u8]) -> Result<(), Failure> {
    print_bytes(payload, if payload.ends_with(b"\n") { b"" } else { b"\n" })
}

/// Prints a payload and `end`. A terminal gets no control characters, which could manipulate it.
pub(crate) fn print_bytes(payload: &[u8], end: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    let clean = |c: char| if c.is_control() && c != '\n' && c != '\t' { '\u{FFFD}' } else { c };
    let written = if out.is_terminal() {
        let text: String = String::from_utf8_lossy(payload).chars().map(clean).collect();
        out.write_all(text.as_bytes())
    } else {
        out.write_all(payload)
    };
    written.and_then(|()| out.write_all(end)).and_then(|()| out.flush()).map_err(|error| unwritten(&error))
}

/// Formats a count with the matching form of its noun, as in "1 node" and "2 nodes".
pub(crate) fn plural(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// Prints a message to stderr. Errors are ignored.
pub(crate) fn warn(message: impl Display) {
    stderr::print_at(Level::WARN, message);
}
