//! Which threads run first, where clients and server share the processors of one machine.
//!
//! In operation the load, the clients and the server are on different machines. Here the time of the others must not
//! show as latency of the server. So clients run before all other threads (they do little), and the load of a flood
//! after them.

use std::process::Command;

use nix::unistd::gettid;

use super::{HarnessError, run_command};

/// The scheduling priority of a thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// Runs as soon as it can (SCHED_FIFO).
    First,
    /// As all threads do (SCHED_OTHER).
    Usual,
    /// Runs when no other thread wants to (SCHED_IDLE).
    Last,
}

/// Sets the priority of the calling thread. [`Priority`] above the usual one needs root.
pub fn set_priority(priority: Priority) -> Result<(), HarnessError> {
    let flags: &[&str] = match priority {
        Priority::First => &["--fifo", "--pid", "1"],
        Priority::Usual => &["--other", "--pid", "0"],
        Priority::Last => &["--idle", "--pid", "0"],
    };
    // Debian's package util-linux.
    let mut chrt = Command::new("chrt");
    run_command(chrt.args(flags).arg(gettid().to_string())).map(drop)
}
