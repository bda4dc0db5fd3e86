//! Starts the servers and the members as processes of this program, and kills them in turn.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use meetpoint_cluster::{Builder, Cluster};
use tokio::process::{Child, Command};
use tokio::time::sleep;

use crate::server::{SERVERS, address};

pub(crate) const MEMBERS: [&str; 5] = ["anna", "ben", "clara", "dora", "emil"];
/// The time between two kills.
const KILL_INTERVAL: Duration = Duration::from_secs(4);

/// The settings of a member, once the first server has made its token.
pub(crate) fn member(name: &str, folder: &Path, first_port: u16) -> io::Result<Builder> {
    let token = std::fs::read_to_string(folder.join(SERVERS[0]).join("join-token"))?;
    let seeds =
        SERVERS.iter().enumerate().map(|(index, name)| format!("{name}@{}", address(first_port, index)));
    let (first, longest) = (Duration::from_millis(100), Duration::from_secs(1));
    Ok(Cluster::builder(name).host("127.0.0.1").join_token(token).seeds(seeds).reconnect(first, longest))
}

/// The processes, which end when this is dropped.
pub(crate) struct Staff {
    folder: PathBuf,
    running: Vec<(&'static str, Child)>,
}

impl Staff {
    pub(crate) fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), running: Vec::new() }
    }

    pub(crate) fn start(&mut self, name: &'static str) -> io::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command.env("SHOP_FOLDER", &self.folder).env("SHOP_ROLE", name);
        self.running.push((name, command.kill_on_drop(true).stdin(Stdio::null()).spawn()?));
        Ok(())
    }

    /// Kills a member and a server by turns, and starts each again. Returns only if that fails.
    pub(crate) async fn kill_in_turn(&mut self) -> io::Result<()> {
        let turns = MEMBERS.into_iter().cycle().zip(SERVERS.into_iter().cycle());
        for name in turns.flat_map(<[&str; 2]>::from) {
            sleep(KILL_INTERVAL).await;
            println!("{name} is killed");
            for (_, mut process) in self.running.extract_if(.., |(running, _)| *running == name) {
                // Not awaited, so that the end of the sales can't come between the kill and the new start.
                process.start_kill()?;
                while process.try_wait()?.is_none() {
                    std::thread::yield_now();
                }
            }
            self.start(name)?;
        }
        Ok(())
    }

    pub(crate) async fn stop(self) -> io::Result<()> {
        for (_, mut process) in self.running {
            process.kill().await?;
        }
        Ok(())
    }
}
