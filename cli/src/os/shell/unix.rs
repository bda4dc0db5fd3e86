//! Starts and stops `sh`.

use std::fs::File;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tokio::process::Command;

pub(super) fn command(line: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(line);

    // A separate process group is easy to kill, but it cannot read from the terminal.
    if File::open("/dev/tty").is_err() {
        command.process_group(0);
    }
    command
}

pub(super) fn kill_children(shell: u32) {
    if killpg(Pid::from_raw(shell.cast_signed()), Signal::SIGKILL).is_err() {
        kill_tree(shell.cast_signed());
    }
}

fn kill_tree(root: i32) {
    let children = std::process::Command::new("pgrep").args(["-P", &root.to_string()]).output();
    let children = children.map(|output| output.stdout).unwrap_or_default();

    // SIGTERM lets a password prompt restore the terminal. The process may have exited already.
    let _ = kill(Pid::from_raw(root), Signal::SIGTERM);
    for child in String::from_utf8_lossy(&children).lines().flat_map(str::parse) {
        kill_tree(child);
    }
}
