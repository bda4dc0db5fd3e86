//! Operators' mistakes with one of several servers, and their repair.

use std::path::Path;
use std::process::Command;

use meetpoint_lab::Process;

use super::RECOVERY_TIMEOUT;
use super::fault::{FAKETIME, Kind};
use super::group::{Group, Server};
use meetpoint_test_support::harness::{HarnessError, run_command};

/// Root, and a user whose files the servers can't read.
const OWNERS: [&str; 2] = ["0:0", "65534:65534"];
const BACKUP: &str = "backup";
const ADMIN_TOKEN: &str = "admin-token";

impl Group {
    /// Makes the mistake, or prepares it.
    pub(super) fn err(&mut self, kind: Kind, victim: usize) -> Result<(), HarnessError> {
        match kind {
            Kind::SetBack => {
                self.servers[victim].end()?;
                self.servers[victim].disk.save()?;
                self.run(victim)
            }
            Kind::Clone => {
                let other = (victim + 1) % self.servers.len();
                self.servers[victim].end()?;
                self.servers[other].end()?;
                self.servers[victim].disk.copy_from(&self.servers[other].disk)?;
                self.run(other)
            }
            Kind::Owners => self.give_to(OWNERS[1], victim),
            Kind::Clock => {
                self.servers[victim].end()?;
                let hours = if victim.is_multiple_of(2) { "+5h" } else { "-5h" };
                let clock =
                    [("LD_PRELOAD", FAKETIME), ("FAKETIME", hours), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")];
                self.run_by(victim, &clock)
            }
            Kind::Restore => self.back_up(victim),
            _ => Ok(()),
        }
    }

    pub(super) fn make_up_for(&mut self, kind: Kind, victim: usize) -> Result<(), HarnessError> {
        match kind {
            Kind::SetBack => {
                self.servers[victim].kill()?;
                self.servers[victim].disk.set_back()?;
                self.run(victim)
            }
            Kind::Clone => self.run(victim),
            Kind::Owners => {
                self.give_to(OWNERS[0], victim)?;
                if self.servers[victim].has_ended()? { self.run(victim) } else { Ok(()) }
            }
            Kind::Clock => {
                self.servers[victim].end()?;
                self.run(victim)
            }
            Kind::Restore => self.restore(victim),
            _ => Ok(()),
        }
    }

    /// Changes the owner of the server's files, also while it runs.
    fn give_to(&mut self, owner: &str, victim: usize) -> Result<(), HarnessError> {
        let server = &mut self.servers[victim];
        let data = server.disk.data();
        let mut give = if server.has_ended()? {
            server.kill()?;
            server.disk.command(&server.host, Path::new("chown"))
        } else {
            Command::new("chown")
        };
        let seen = server.pid().map_or(data.clone(), |pid| server.disk.seen_from_here(pid, &data));
        run_command(give.args(["-R", owner]).arg(seen)).map(drop)
    }

    pub(super) fn back_up(&self, victim: usize) -> Result<(), HarnessError> {
        let (token, backup) = (self.beside(ADMIN_TOKEN), self.beside(BACKUP));
        std::fs::write(&token, self.token()).map_err(HarnessError::io("the admin token"))?;
        let _ = std::fs::remove_file(&backup);
        let server = format!("http://{}", self.servers[victim].http());
        let mut command = Command::new(&self.program);
        command.arg("backup").arg(backup).args([
            "--insecure-http",
            "--server",
            &server,
            "--admin-token-file",
        ]);
        run_command(command.arg(token)).map(drop)
    }

    /// Restores a backup on one server, which has to refuse it: only all servers together can go back. Then its operator gives it
    /// an empty directory.
    fn restore(&mut self, victim: usize) -> Result<(), HarnessError> {
        self.servers[victim].end()?;
        self.load_backup(victim)?;
        let refused = Process::spawn("a restored server", &mut self.serve(victim))?.wait(RECOVERY_TIMEOUT)?;
        if refused.code() != Some(2) {
            return Err(self.failed(&format!("a restored server is to be refused, but: {refused}")));
        }
        self.wipe(victim)?;
        self.run(victim)
    }

    /// Takes the whole service back to the last backup, as the manual describes.
    pub(super) fn restore_service(&mut self) -> Result<(), HarnessError> {
        self.servers.iter_mut().try_for_each(Server::kill)?;
        self.load_backup(0)?;
        (1..self.servers.len()).try_for_each(|number| self.wipe(number))?;
        // Each server joins those before it, so the first one has no `--join`.
        for (number, server) in std::mem::take(&mut self.servers).into_iter().enumerate() {
            self.servers.push(server);
            self.run(number)?;
        }
        self.await_all()
    }

    fn load_backup(&self, number: usize) -> Result<(), HarnessError> {
        let Server { disk, host, .. } = &self.servers[number];
        let mut restore = disk.command(host, &self.program);
        restore.args(["restore", "--force"]).arg(self.beside(BACKUP));
        run_command(restore.arg("--data").arg(disk.data()))?;
        disk.await_detached()
    }

    fn wipe(&self, number: usize) -> Result<(), HarnessError> {
        let Server { disk, host, .. } = &self.servers[number];
        disk.await_detached()?;
        run_command(disk.command(host, Path::new("rm")).arg("-rf").arg(disk.data()))?;
        disk.await_detached()
    }
}
