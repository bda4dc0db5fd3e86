//! The wording for every message that advises an operator to discard stored data.

use std::fmt;

/// Advises how to discard the given file or directory without risking the last copy of its data.
///
/// A server that reports a problem cannot know whether another copy exists, so no message may
/// simply recommend deleting something.
#[derive(Debug, Clone, Copy)]
pub struct MoveAside(pub &'static str);

impl fmt::Display for MoveAside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "check that another copy exists (a recent backup, or another server that `meetpoint servers` lists as 0 \
             behind), then move {} aside instead of deleting it",
            self.0
        )
    }
}
