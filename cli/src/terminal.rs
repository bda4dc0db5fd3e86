//! Platform-specific access to the terminal and the standard streams.

#[cfg_attr(unix, path = "terminal/unix.rs")]
#[cfg_attr(windows, path = "terminal/windows.rs")]
mod system;

use terminal_size::{Height, Width, terminal_size_of};

pub(crate) use system::{
    NoEchoGuard, ask, can_ask, close_stdout, has_escape_codes, is_stderr_ready, try_write_stdout,
};

/// Rows and columns of the terminal at stdout; `None` if there is none, or it reports no size.
pub(crate) fn size() -> Option<(usize, usize)> {
    let (Width(columns), Height(rows)) = terminal_size_of(std::io::stdout())?;
    Some((rows.into(), columns.into()))
}
