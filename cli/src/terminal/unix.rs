//! Access to the terminal and the standard streams on Unix.

use std::fs::File;
use std::io::{self, BufRead as _, IsTerminal as _};
use std::os::fd::AsFd;
use std::sync::LazyLock;
use std::time::Duration;

use nix::libc::PIPE_BUF;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::termios::{FlushArg, tcflush};
use nix::unistd::{dup2_stdout, getpgrp, tcgetpgrp, write};
use rustix::fs::{FileType, fstat};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

/// Standard input shows only line feeds until this is dropped.
pub(crate) struct NoEchoGuard {
    former: Termios,
}

impl NoEchoGuard {
    /// `None` if standard input is no terminal, or can't be changed.
    pub(crate) fn new() -> Option<Self> {
        let input = io::stdin();
        let former = tcgetattr(&input).ok().filter(|_| input.is_terminal())?;
        let mut hidden = former.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        // Characters that were typed or pasted already are kept.
        tcsetattr(&input, OptionalActions::Now, &hidden).ok()?;
        Some(Self { former })
    }
}

impl Drop for NoEchoGuard {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.former);
    }
}

/// Whether the terminal supports escape codes, for colours and for redrawing a line. That of Emacs, for example, does not.
pub(crate) fn has_escape_codes() -> bool {
    std::env::var_os("TERM").is_some_and(|kind| !kind.is_empty() && kind != "dumb")
}

/// Whether a user can answer. A process in the background would be stopped if it read from its terminal.
pub(crate) fn can_ask() -> bool {
    let stdin = io::stdin();
    stdin.is_terminal() && tcgetpgrp(&stdin).is_ok_and(|group| group == getpgrp())
}

/// Calls `prompt`, and reads the line that is typed after it; `None` if none comes in time.
pub(crate) fn ask(prompt: impl FnOnce() -> io::Result<()>, timeout: Duration) -> io::Result<Option<String>> {
    let stdin = io::stdin();
    tcflush(&stdin, FlushArg::TCIFLUSH)?;
    prompt()?;
    if !is_ready(&stdin, PollFlags::POLLIN, timeout)? {
        return Ok(None);
    }
    let mut line = String::new();
    stdin.lock().read_line(&mut line)?;
    Ok(Some(line))
}

/// Waits until a write to stderr would return at once, also with an error; `false` if that takes longer.
pub(crate) fn is_stderr_ready(timeout: Duration) -> bool {
    is_ready(&io::stderr(), PollFlags::POLLOUT, timeout).unwrap_or(true)
}

fn is_ready(stream: &impl AsFd, wanted: PollFlags, timeout: Duration) -> io::Result<bool> {
    let timeout = PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX);
    Ok(poll(&mut [PollFd::new(stream.as_fd(), wanted)], timeout)? > 0)
}

/// Writes to stdout, bypassing its buffer, if that will not block. Returns `None` otherwise.
///
/// The descriptor cannot be made non-blocking, because other processes may share it.
pub(crate) fn try_write_stdout(bytes: &[u8]) -> Option<io::Result<usize>> {
    // Files and terminals can block although they report that they are ready.
    static IS_PIPE: LazyLock<bool> = LazyLock::new(|| {
        let kind = fstat(io::stdout()).map(|stat| FileType::from_raw_mode(stat.st_mode));
        matches!(kind, Ok(FileType::Fifo | FileType::Socket))
    });
    if !*IS_PIPE || bytes.len() > PIPE_BUF {
        return None;
    }

    let stdout = io::stdout();
    is_ready(&stdout, PollFlags::POLLOUT, Duration::ZERO).ok()?.then(|| Ok(write(&stdout, bytes)?))
}

/// Lets the reader of stdout see its end.
pub(crate) fn close_stdout() -> io::Result<()> {
    // The descriptor is replaced and not closed, so that no other file gets its number.
    Ok(dup2_stdout(File::options().write(true).open("/dev/null")?)?)
}
