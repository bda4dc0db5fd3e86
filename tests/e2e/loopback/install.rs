//! A machine gets its program from its server: by the line of `meetpoint invite`, and later by `meetpoint upgrade`.

mod script;
mod service;
mod upgrade;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::command::{invitation, succeeds, write_script};
use tempfile::TempDir;

use crate::common::release_folder::{self, own_system, stand_in};

/// A server with a folder of programs, and a machine that has nothing yet.
struct Site {
    server: Server,
    folder: TempDir,
}

impl Site {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let programs = folder.path().join("programs").display().to_string();
        Self { server: Server::on_loopback(&folder.path().join("data"), &["--programs", &programs]), folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Gives the server a release for this machine, and returns the path of its program.
    fn publish(&self, version: &str) -> PathBuf {
        let programs = self.path("programs");
        programs.join(release_folder::write(&programs, version, &own_system(), &stand_in(version)))
    }

    /// The machine's program.
    fn program(&self) -> PathBuf {
        self.path("my programs/meetpoint")
    }

    /// The names in the folder of the machine's program.
    fn installed(&self) -> Vec<String> {
        let files = fs::read_dir(self.path("my programs")).into_iter().flatten().flatten();
        files.map(|file| file.file_name().display().to_string()).collect()
    }

    /// Replaces one of the machine's commands by a script.
    fn stub(&self, name: &str, body: &str) {
        write_script(&self.path("stubs").join(name), body);
    }

    /// A command on the machine.
    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", format!("{}:/usr/bin:/bin", self.path("stubs").display()));
        command
            .env("HOME", self.path("home"))
            .env("MEETPOINT_INSTALL_DIR", self.path("my programs"))
            .current_dir(self.folder.path());
        command
    }

    fn shell(&self, line: &str) -> Command {
        let mut shell = self.command("sh");
        shell.args(["-c", line]);
        shell
    }

    fn invite(&self, shell: &str, flags: &[&str]) -> (Process, String) {
        let mut invite = Command::new(meetpoint());
        invite.args(["invite", "--install", shell, "--url", &self.server.url()]).args(flags);
        invite.env("MEETPOINT_SERVER", format!("http://{}", self.server.http));
        invitation(invite.env("MEETPOINT_ADMIN_TOKEN_FILE", self.server.data.join("admin-token")))
    }

    /// Gives the machine a copy of the real program, and logs it in.
    fn log_in(&self) {
        fs::create_dir_all(self.path("my programs")).expect("a folder");
        succeeds(Command::new("cp").arg(meetpoint()).arg(self.program()));
        let mut login = self.command(self.program());
        succeeds(login.args([
            "login",
            &self.server.url(),
            "--name",
            "home",
            "--join-token",
            &self.server.join_token(),
        ]));
    }
}
