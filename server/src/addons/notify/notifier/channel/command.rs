//! Delivery to a program of the operator.
//!
//! The program gets no arguments, and no shell is involved, so nothing in a notification can become a command or an option.

use std::path::Path;
use std::process::Stdio;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStderr, Command};

use crate::addons::notify::notifier::notification::Notification;
use crate::addons::notify::notifier::outbox::Failure;

/// The part of the program's error output that is kept.
const MAX_STDERR_BYTES: usize = 2048;
/// The prefix of the server's own variables. The program does not inherit them, because they hold its secrets.
const OWN_VARIABLES: &str = "MEETPOINT_";

/// Runs the program until it ends. If the future is dropped, the program is killed.
pub(super) async fn run(program: &Path, notification: &Notification) -> Result<(), Failure> {
    let failed = |error| {
        Failure::new(format!(
            "failed to run the command: {error}; check that it is executable and, if it is a \
             script, that it starts with a `#!` line"
        ))
    };
    let mut running = Running(command(program, notification).spawn().map_err(failed)?);
    let (stdin, stderr) = (running.0.stdin.take(), running.0.stderr.take());
    let mut said = Vec::new();
    let feeding = async {
        if let Some(mut stdin) = stdin {
            // The program need not read its input.
            let _ = stdin.write_all(format!("{}\n", notification.json()).as_bytes()).await;
        }
    };
    // The end of the pipes is not waited for: a process that the program has left in the background may hold them.
    let pipes = async {
        tokio::join!(feeding, collect(stderr, &mut said));
        std::future::pending().await
    };
    let status = tokio::select! {
        biased;
        never = pipes => never,
        status = running.0.wait() => status.map_err(failed)?,
    };
    if status.success() {
        return Ok(());
    }
    Err(Failure::new(format!("the command failed ({status})")).answer(&String::from_utf8_lossy(&said)))
}

fn command(program: &Path, notification: &Notification) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with(OWN_VARIABLES))
    {
        command.env_remove(name);
    }
    command
        .env("NOTIFICATION_ID", &notification.id)
        .env("NOTIFICATION_TYPE", &notification.kind)
        .env("NOTIFICATION_TITLE", &notification.title)
        .env("NOTIFICATION_TEXT", &notification.text)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    #[cfg(unix)]
    command.process_group(0);
    command
}

/// Reads to the end, so that the program never waits for the pipe, and keeps the beginning.
async fn collect(stderr: Option<ChildStderr>, said: &mut Vec<u8>) {
    let Some(mut stderr) = stderr else { return };
    let mut buffer = [0; MAX_STDERR_BYTES];
    while let Ok(len @ 1..) = stderr.read(&mut buffer).await {
        said.extend(buffer[..len].iter().take(MAX_STDERR_BYTES - said.len()));
    }
}

/// A program that is killed when this is dropped before its end: on Unix with the processes that it has started.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Errors mean that the processes have ended already.
        #[cfg(unix)]
        if let Some(pid) = self.0.id() {
            use nix::sys::signal::{Signal, killpg};
            let _ = killpg(nix::unistd::Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
        }
        let _ = self.0.start_kill();
    }
}
