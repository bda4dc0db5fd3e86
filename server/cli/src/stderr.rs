//! Writing to stderr: messages for the user, and the lines of the log.
//!
//! A line of the log that can't be written is lost, and the program goes on: a server must outlive the reader of its log, and a full disk.

use std::fmt::Display;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use crate::journal;

/// How long a line of the log waits for a blocked reader. After that, lines are dropped without waiting until the reader resumes.
const READER_TIMEOUT_MS: u16 = 1000;

/// Lines of the log that could not be written since [`lost_lines`] was last called.
static LOST: AtomicU64 = AtomicU64::new(0);
/// Whether the reader of the log is blocked.
static IS_STUCK: AtomicBool = AtomicBool::new(false);

/// Prints a message to stderr, with this priority in the journal. Errors are ignored.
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
