//! Writes user-facing messages and log lines to stderr, or to the service's log file if there is
//! one.
//!
//! Lines that can't be written are dropped, so the server keeps running if the disk fills up or the
//! process reading the log exits.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use super::{file, journal};
use crate::terminal;

/// How long a line of the log waits for a blocked reader. After that, lines are dropped without waiting until the reader resumes.
const READER_TIMEOUT: Duration = Duration::from_secs(1);

/// Lines of the log that could not be written since [`lost_lines`] was last called.
static LOST: AtomicU64 = AtomicU64::new(0);
/// Whether the reader of the log is blocked.
static IS_STUCK: AtomicBool = AtomicBool::new(false);

/// Prints a message to stderr, with this priority in the journal. Errors are ignored.
pub(crate) fn print_at(level: Level, message: impl Display) {
    let line = format!("meetpoint: {message}\n");
    let _ = file::write(line.as_bytes())
        .unwrap_or_else(|| io::stderr().lock().write_all(&journal::prioritized(level, line.as_bytes())));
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

impl LogWriter {
    fn write_to_stderr(&self, line: &[u8]) -> io::Result<()> {
        let mut out = io::stderr().lock();
        let timeout = if IS_STUCK.load(Ordering::Relaxed) { Duration::ZERO } else { READER_TIMEOUT };
        let is_ready = terminal::is_stderr_ready(timeout);
        IS_STUCK.store(!is_ready, Ordering::Relaxed);
        if is_ready {
            out.write_all(&journal::prioritized(self.0, line))
        } else {
            Err(io::ErrorKind::TimedOut.into())
        }
    }
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if file::write(line).unwrap_or_else(|| self.write_to_stderr(line)).is_err() {
            LOST.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The number of log lines that were lost since the last call.
pub(crate) fn lost_lines() -> u64 {
    LOST.swap(0, Ordering::Relaxed)
}
