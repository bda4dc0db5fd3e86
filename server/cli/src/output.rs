//! Output to stdout and stderr. `println!` and `eprintln!` panic if they can't write, so this crate does not use them.
//!
//! A command whose reader has closed the pipe, as in `meetpoint status | head -1`, ends quietly. A line of the log that
//! can't be written is lost, and the program goes on: a server must outlive the reader of its log, and a full disk.

use std::fmt::Display;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use crate::exit::Failure;
use crate::journal;

/// How long a line of the log waits for a blocked reader. After that, lines are dropped without waiting until the reader resumes.
const READER_TIMEOUT_MS: u16 = 1000;

/// Lines of the log that could not be written since [`lost_lines`] was last called.
static LOST: AtomicU64 = AtomicU64::new(0);
/// Whether the reader of the log is blocked.
static IS_STUCK: AtomicBool = AtomicBool::new(false);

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
        _ => Failure::failed(format!("stdout: {error}")),
    }
}

/// Prints a payload from another member on a line of its own. Control characters could manipulate a terminal.
pub(crate) fn print_payload(payload: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    let clean = |c: char| if c.is_control() && c != '\n' && c != '\t' { '\u{FFFD}' } else { c };
    let written = if out.is_terminal() {
        let text: String = String::from_utf8_lossy(payload).chars().map(clean).collect();
        out.write_all(text.as_bytes())
    } else {
        out.write_all(payload)
    };
    let end: &[u8] = if payload.ends_with(b"\n") { b"" } else { b"\n" };
    written.and_then(|()| out.write_all(end)).and_then(|()| out.flush()).map_err(|error| unwritten(&error))
}

/// Whether the terminal supports escape codes, for colours and for redrawing a line. That of Emacs, for example, does not.
pub(crate) fn has_escape_codes() -> bool {
    std::env::var_os("TERM").is_some_and(|kind| !kind.is_empty() && kind != "dumb")
}

/// Rows and columns of the terminal at stdout; `None` if there is none, or it reports no size.
pub(crate) fn terminal_size() -> Option<(usize, usize)> {
    let size = rustix::termios::tcgetwinsize(io::stdout()).ok()?;
    Some((size.ws_row.into(), size.ws_col.into())).filter(|(rows, columns)| *rows > 0 && *columns > 0)
}

/// Prints a message to stderr. Errors are ignored.
pub(crate) fn complain(message: impl Display) {
    complain_at(Level::WARN, message);
}

/// Prints a message to stderr, as [`complain`] does, with this priority in the journal.
pub(crate) fn complain_at(level: Level, message: impl Display) {
    let line = format!("meetpoint: {message}\n");
    let _ = io::stderr().lock().write_all(&journal::prioritized(level, line.as_bytes()));
}

/// Makes the writer for each event of the log.
pub(crate) struct LogWriters;

impl MakeWriter<'_> for LogWriters {
    type Writer = LogWriter;

    fn make_writer(&self) -> LogWriter {
        LogWriter(Level::INFO)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> LogWriter {
        LogWriter(*event.level())
    }
}

/// Writes an event of this level to the log.
pub(crate) struct LogWriter(Level);

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut out = io::stderr().lock();
        let timeout_ms = if IS_STUCK.load(Ordering::Relaxed) { 0 } else { READER_TIMEOUT_MS };
        let is_ready = is_ready(&out, timeout_ms);
        IS_STUCK.store(!is_ready, Ordering::Relaxed);
        if !is_ready || out.write_all(&journal::prioritized(self.0, line)).is_err() {
            LOST.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// True if a write returns at once, also if it returns an error.
fn is_ready(out: &impl AsFd, timeout_ms: u16) -> bool {
    let mut out = [PollFd::new(out.as_fd(), PollFlags::POLLOUT)];
    poll(&mut out, PollTimeout::from(timeout_ms)) != Ok(0)
}

/// The number of log lines that were lost since the last call.
pub(crate) fn lost_lines() -> u64 {
    LOST.swap(0, Ordering::Relaxed)
}
