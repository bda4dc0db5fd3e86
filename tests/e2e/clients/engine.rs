//! A Docker engine on a machine of the lab. `tests/scripts/docker` starts it, and builds the image from the binary of the tests.

use std::process::Command;
use std::time::Duration;

use meetpoint_lab::{Host, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint, send_signal};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::skip;
use meetpoint_test_support::poll::wait_until;
use nix::sys::signal::Signal;

/// Timeout for the engine's start with the build of the image, and for its removal, on a busy machine.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(600);
/// The script's exit code on a machine that can't run an engine.
const UNAVAILABLE: i32 = 3;

/// An engine with at most one container. Dropping it removes both.
pub(super) struct Engine {
    script: Process,
    socket: String,
}

impl Engine {
    /// Starts an engine. Where none can run, the test is skipped, except in CI.
    pub(super) fn start_or_skip(test: &str, host: &Host) -> Option<Self> {
        let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/scripts/docker"));
        command.args(["--engine", host.namespace()]).arg(meetpoint());
        let mut script = Process::spawn("tests/scripts/docker", &mut command).expect("it starts");
        let mut last_line = String::new();
        let socket = script.expect_line("its socket", ENGINE_TIMEOUT, |line| {
            line.clone_into(&mut last_line);
            line.strip_prefix("DOCKER_HOST=").map(str::to_owned)
        });
        match socket {
            Ok(socket) => Some(Self { script, socket }),
            Err(error) => {
                let status = script.wait(STEP_TIMEOUT).or_else(|_| script.terminate());
                let is_ci = std::env::var("CI").is_ok_and(|value| value == "true");
                assert!(status.is_ok_and(|status| status.code() == Some(UNAVAILABLE)) && !is_ci, "{error}");
                skip(test, &last_line);
                None
            }
        }
    }

    /// Starts the container on the host's network.
    pub(super) fn run(&self, args: &[&str]) {
        succeeds(&mut self.shell(&format!(
            "docker run --detach --name meetpoint --network host meetpoint {}",
            args.join(" ")
        )));
    }

    pub(super) fn await_server(&self) {
        let mut check = self.shell("docker exec meetpoint meetpoint healthcheck");
        wait_until(
            || check.output().expect("it runs").status.success(),
            || "the server is not ready".to_owned(),
        );
    }

    /// A token from the server's data directory.
    pub(super) fn token(&self, file: &str) -> String {
        let line = format!("docker cp meetpoint:/data/meetpoint-data/{file} - | tar -xOf -");
        succeeds(&mut self.shell(&line)).trim().to_owned()
    }

    /// A shell command that uses this engine. It does not inherit this machine's proxy settings.
    pub(super) fn shell(&self, line: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.env_clear().envs(std::env::vars_os().filter(|(name, _)| name == "PATH"));
        shell.env("DOCKER_HOST", &self.socket).args(["-c", line]);
        shell
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Ok(log) = self.shell("docker logs --tail 50 meetpoint").output()
        {
            println!("the container's log:\n{}", String::from_utf8_lossy(&log.stderr));
        }
        send_signal(self.script.id(), Signal::SIGTERM);
        let _ = self.script.wait(ENGINE_TIMEOUT);
    }
}
