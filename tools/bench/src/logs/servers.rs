//! Three Meetpoint servers on this machine, and nodes that use a log of theirs.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meetpoint::Node;
use meetpoint::logs::Log;
use meetpoint_test_support::binary::Server;

use super::{LogsArgs, SERVERS};
use crate::HarnessError;
use crate::followers;
use crate::program::program;
use meetpoint_test_support::harness::meter::Meter;

/// All nodes come from one address.
const FLAGS: [&str; 10] = [
    "--http",
    "127.0.0.1:0",
    "--stun",
    "127.0.0.1:0",
    "--stun-alt-port",
    "0",
    "--limit-rest",
    "1000000/1s",
    "--limit-connections",
    "100000",
];

pub(super) struct Servers {
    /// The first one leads.
    servers: Vec<Server>,
    last_node: AtomicU32,
    /// The content of each entry.
    pub(super) payload: Bytes,
}

/// The CPU time of processes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cpu {
    /// The sum of all three servers.
    pub(super) servers: Duration,
    /// The time of this process.
    pub(super) clients: Duration,
}

impl Servers {
    pub(super) fn start(args: &LogsArgs, folder: &Path) -> Result<Self, HarnessError> {
        std::fs::create_dir(folder).map_err(HarnessError::io("a directory for the servers"))?;
        let program = program(args.meetpoint.as_deref())?;
        let start = |data: &Path, more: &[&str]| {
            Ok(Server::start(Command::new(&program), data, &[&FLAGS, more].concat()))
        };
        let mut first = start(folder, &followers::flags(&followers::secret(folder)?))?;
        let mut servers = followers::start(&mut first, SERVERS - 1, start)?;
        servers.insert(0, first);
        Ok(Self { servers, last_node: AtomicU32::new(0), payload: vec![7; args.size].into() })
    }

    /// Awaits `work`, and measures its CPU time.
    pub(super) async fn metered<T>(
        &self,
        work: impl Future<Output = Result<T, HarnessError>>,
    ) -> Result<(T, Cpu), HarnessError> {
        let before = self.cpu()?;
        let result = work.await?;
        let after = self.cpu()?;

        Ok((result, Cpu { servers: after.servers - before.servers, clients: after.clients - before.clients }))
    }

    fn cpu(&self) -> Result<Cpu, HarnessError> {
        let cpu = |pid| Meter::new(pid)?.cpu();
        let servers = self.servers.iter().map(|server| cpu(server.process.id())).sum::<Result<_, _>>()?;

        Ok(Cpu { servers, clients: cpu(std::process::id())? })
    }

    /// Opens a log using a new connection to the server with this index.
    pub(super) async fn connect(&self, server: usize, log: &str) -> Result<Connection, HarnessError> {
        let name = format!("node{}", self.last_node.fetch_add(1, Ordering::Relaxed));
        // This runs outside the lab, and must not open ports on a real router.
        let node = Node::builder(self.servers[server].url()).name(name).port_mapping(false);
        let node = node.join_token(self.servers[0].join_token()).start().await?;
        Ok(Connection { log: node.logs().open(log).await?, _node: node })
    }
}

pub(super) struct Connection {
    pub(super) log: Log,
    _node: Node,
}

impl Connection {
    pub(super) async fn read(&self, entries: u64) -> Result<(), HarnessError> {
        let mut reader = self.log.read_from(1).await?;
        for expected in 1..=entries {
            let number = reader.next().await?.number;
            if number != expected {
                return Err(HarnessError::Unexpected(format!(
                    "entry {number} came where {expected} was due"
                )));
            }
        }
        Ok(())
    }
}
