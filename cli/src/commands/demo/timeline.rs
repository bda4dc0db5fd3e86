//! Waits for output from the demo's child processes and prints each event with the elapsed time.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Process, ProcessError};

use crate::exit::Failure;
use crate::output;

/// Timeout of each step. All of them together take a few seconds.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(20);
/// How often to check for Ctrl-C while waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Prints the steps of the demo.
pub(super) struct Timeline {
    started: Instant,
    stopping: Arc<AtomicBool>,
}

impl Timeline {
    pub(super) fn new(stopping: Arc<AtomicBool>) -> Self {
        Self { started: Instant::now(), stopping }
    }

    pub(super) fn print(&self, who: &str, what: &str) -> Result<(), Failure> {
        output::print(format_args!("{:7.2} s  {who:<7} {what}", self.started.elapsed().as_secs_f64()))
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Waits for a line of output, or for Ctrl-C.
    pub(super) fn wait_for<T>(
        &self,
        process: &mut Process,
        what: &str,
        mut matcher: impl FnMut(&str) -> Option<T>,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match process.expect_line(what, POLL_INTERVAL, &mut matcher) {
                Ok(found) => return Ok(found),
                Err(_) if self.is_stopping() => {
                    return Err(Failure::failed("interrupted"));
                }
                Err(ProcessError::NoLine { .. }) if Instant::now() < deadline => {}
                Err(error) => return Err(Failure::failed(error)),
            }
        }
    }
}

/// A command that runs this binary on a host of the lab, or else on this machine. It inherits none of the user's settings.
pub(super) fn own_command(host: Option<&Host>) -> Result<Command, Failure> {
    let binary = std::env::current_exe()
        .map_err(|error| Failure::failed(format!("failed to locate the current executable: {error}")))?;
    let mut command = host.map_or_else(|| Command::new(&binary), |host| host.command(&binary));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("MEETPOINT_"))
    {
        command.env_remove(name);
    }
    Ok(command)
}
