//! Access to the console and the standard streams on Windows.

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::sync::LazyLock;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use filedescriptor::{FileDescriptor, StdioDescriptor};
use parking_lot::Mutex;
use winapi_util::{HandleRef, console};

/// Flags of `SetConsoleMode`: for the input, and for the output.
const ENABLE_ECHO_INPUT: u32 = 0x4;
const ENABLE_VIRTUAL_TERMINAL_PROCESSING: u32 = 0x4;
/// The most lines that are kept while nobody asks.
const MAX_TYPED_LINES: usize = 16;

/// Standard input is not shown until this is dropped.
pub(crate) struct NoEchoGuard {
    former: u32,
}

impl NoEchoGuard {
    /// `None` if standard input is no console, or can't be changed.
    pub(crate) fn new() -> Option<Self> {
        let former = console::mode(HandleRef::stdin()).ok()?;
        console::set_mode(HandleRef::stdin(), former & !ENABLE_ECHO_INPUT).ok()?;
        Some(Self { former })
    }
}

impl Drop for NoEchoGuard {
    fn drop(&mut self) {
        // This fails only if the console is gone.
        let _ = console::set_mode(HandleRef::stdin(), self.former);
    }
}

/// Whether the console supports escape codes, for colours and for redrawing a line. The first call switches them on.
pub(crate) fn has_escape_codes() -> bool {
    static IS_ON: LazyLock<bool> = LazyLock::new(|| {
        let switch_on = |out: HandleRef| {
            console::set_mode(&out, console::mode(&out)? | ENABLE_VIRTUAL_TERMINAL_PROCESSING)
        };
        [HandleRef::stdout(), HandleRef::stderr()].map(switch_on).iter().any(Result::is_ok)
    });
    *IS_ON
}

/// Whether a user can answer.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal()
}

/// Calls `prompt`, and reads the line that is typed after it; `None` if none comes in time.
pub(crate) fn ask(prompt: impl FnOnce() -> io::Result<()>, timeout: Duration) -> io::Result<Option<String>> {
    // A read from the console has no timeout, so one thread reads for the rest of the process.
    static TYPED: LazyLock<Mutex<Receiver<String>>> = LazyLock::new(|| {
        let (typed, lines) = mpsc::sync_channel(MAX_TYPED_LINES);
        std::thread::spawn(move || {
            io::stdin().lines().map_while(Result::ok).for_each(|line| drop(typed.try_send(line)));
        });
        Mutex::new(lines)
    });
    /// Time for the reader thread to consume input that was typed before it started.
    const TYPEAHEAD_TIMEOUT: Duration = Duration::from_millis(100);

    let lines = TYPED.lock();
    while lines.recv_timeout(TYPEAHEAD_TIMEOUT).is_ok() {}
    prompt()?;
    Ok(lines.recv_timeout(timeout).ok())
}

/// Windows does not tell whether a write would block.
pub(crate) fn is_stderr_ready(_timeout: Duration) -> bool {
    true
}

/// Returns `None`, because there is no way to tell whether a write to stdout would block.
pub(crate) const fn try_write_stdout(_bytes: &[u8]) -> Option<io::Result<usize>> {
    None
}

/// Lets the reader of stdout see its end.
pub(crate) fn close_stdout() -> io::Result<()> {
    let nowhere = File::options().write(true).open("NUL")?;
    // Dropping the former handle closes it.
    FileDescriptor::redirect_stdio(&nowhere, StdioDescriptor::Stdout).map(drop).map_err(io::Error::other)
}
