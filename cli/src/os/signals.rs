//! Listens for stop and reload requests from the user or a service manager.

#[cfg_attr(unix, path = "signals/unix.rs")]
#[cfg_attr(windows, path = "signals/windows.rs")]
mod system;

#[cfg(windows)]
pub(crate) use system::stop_service;
pub(crate) use system::{Hangups, Stop};

/// The meaning of a SIGHUP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(windows, expect(dead_code, reason = "Windows has no such signal"))]
pub(crate) enum Hangup {
    /// An operator or a script requests a reload.
    Reload,
    /// The terminal from which this process was started has been closed.
    TerminalClosed,
}
