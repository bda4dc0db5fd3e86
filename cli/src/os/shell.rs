//! Runs a user's command line in the system's shell and captures its output.

use std::io::{self, IsTerminal as _};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::process::Child;
use tokio::time::timeout;

#[cfg_attr(unix, path = "shell/unix.rs")]
#[cfg_attr(windows, path = "shell/windows.rs")]
mod system;

/// Stops a runaway command from filling the memory.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;
/// How long to keep reading after the command has exited. A browser that it has started can hold
/// the pipe open indefinitely.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs `line` with an additional environment variable, and returns its status and standard output.
///
/// The command can prompt the user at the terminal. Dropping the future kills the command.
pub(crate) async fn capture(line: &str, variable: &str, value: &str) -> io::Result<(ExitStatus, Vec<u8>)> {
    // Redirected input is the payload of commands such as `meetpoint pipe`.
    let stdin = if io::stdin().is_terminal() { Stdio::inherit() } else { Stdio::null() };
    let mut command = system::command(line);
    command.env(variable, value).stdin(stdin).stdout(Stdio::piped()).kill_on_drop(true);

    let mut shell = Shell(command.spawn()?);
    let mut stdout = shell.0.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?.take(MAX_OUTPUT_BYTES);
    let mut output = Vec::new();

    tokio::select! {
        read = stdout.read_to_end(&mut output) => {
            read?;
        }
        _ = shell.0.wait() => {
            timeout(DRAIN_TIMEOUT, stdout.read_to_end(&mut output)).await.unwrap_or(Ok(0))?;
        }
    }
    if stdout.limit() == 0 {
        return Err(io::Error::other(format!("its output reached the limit of {MAX_OUTPUT_BYTES} bytes")));
    }

    Ok((shell.0.wait().await?, output))
}

/// Kills the programs of a shell that is still running when it is dropped.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        if let Some(id) = self.0.id() {
            system::kill_children(id);
        }
    }
}
