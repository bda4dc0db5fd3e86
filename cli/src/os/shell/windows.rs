//! Starts and stops `cmd.exe`.

use tokio::process::Command;

pub(super) fn command(line: &str) -> Command {
    // With /S, the shell removes the outer quotes and leaves the rest of the line unchanged.
    let mut command = Command::new("cmd.exe");
    command.args(["/D", "/S", "/C"]).raw_arg(format!("\"{line}\""));
    command
}

pub(super) fn kill_children(shell: u32) {
    // The shell may have exited already.
    let _ = std::process::Command::new("taskkill").args(["/F", "/T", "/PID", &shell.to_string()]).output();
}
