//! Formats log lines for the systemd journal.
//!
//! Each line is prefixed with its priority, so that `journalctl -p warning` shows warnings and
//! errors. Timestamps are omitted because the journal adds its own.

use std::borrow::Cow;
use std::sync::LazyLock;

use tracing::Level;

/// Whether the journal reads stderr. `JOURNAL_STREAM` has the device and inode of its stream (systemd.exec(5)). Processes that a service
/// starts inherit the variable, and may have another stderr.
static READS_STDERR: LazyLock<bool> =
    LazyLock::new(|| std::env::var("JOURNAL_STREAM").is_ok_and(|stream| is_stderr(&stream)));

#[cfg(unix)]
fn is_stderr(stream: &str) -> bool {
    rustix::fs::fstat(std::io::stderr())
        .is_ok_and(|stderr| stream == format!("{}:{}", stderr.st_dev, stderr.st_ino))
}

#[cfg(windows)]
fn is_stderr(_stream: &str) -> bool {
    false
}

/// Whether the journal reads stderr.
pub(crate) fn reads_stderr() -> bool {
    *READS_STDERR
}

/// Adds the priority to text for stderr, if the journal reads it.
pub(crate) fn prioritized(level: Level, text: &[u8]) -> Cow<'_, [u8]> {
    if *READS_STDERR { with_priority(level, text).into() } else { text.into() }
}

/// Puts the priority before each line (sd-daemon(3)), because each is an entry of its own.
fn with_priority(level: Level, text: &[u8]) -> Vec<u8> {
    let prefix: &[u8] = match level {
        Level::ERROR => b"<3>",
        Level::WARN => b"<4>",
        Level::INFO => b"<6>",
        _ => b"<7>",
    };
    text.split_inclusive(|byte| *byte == b'\n').flat_map(|line| [prefix, line].concat()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_has_a_priority() {
        assert_eq!(with_priority(Level::ERROR, b"one\ntwo\n"), b"<3>one\n<3>two\n");
        assert_eq!(with_priority(Level::TRACE, b"one"), b"<7>one");
    }
}
