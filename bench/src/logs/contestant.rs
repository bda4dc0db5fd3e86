//! Three servers of either system, and a connection to a log of theirs.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::{Kind, LogsArgs, jetstream, ours};
use crate::BenchError;
use crate::meter::Meter;

pub(super) struct Contestant {
    pub(super) kind: Kind,
    pub(super) payload: Bytes,
    servers: Servers,
}

enum Servers {
    Meetpoint(ours::Servers),
    Nats(jetstream::Servers),
}

/// The CPU time of processes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cpu {
    /// Of all three together.
    pub(super) servers: Duration,
    /// Of this process.
    pub(super) clients: Duration,
}

impl Contestant {
    /// Starts the servers with their data in a new folder.
    pub(super) async fn start(kind: Kind, args: &LogsArgs, folder: &Path) -> Result<Self, BenchError> {
        std::fs::create_dir(folder).map_err(BenchError::io("a directory for the servers"))?;
        let servers = match kind {
            Kind::Meetpoint => Servers::Meetpoint(ours::Servers::start(args.meetpoint.as_deref(), folder)?),
            Kind::Nats | Kind::NatsUnsynced => {
                Servers::Nats(jetstream::Servers::start(&args.nats, folder, kind == Kind::Nats).await?)
            }
        };
        Ok(Self { kind, payload: vec![7; args.size].into(), servers })
    }

    /// Opens a log by a new connection to the server with this number, and creates the log if it is new.
    pub(super) async fn connect(&self, server: usize, log: &str) -> Result<Connection, BenchError> {
        Ok(match &self.servers {
            Servers::Meetpoint(servers) => Connection::Meetpoint(servers.connect(server, log).await?),
            Servers::Nats(servers) => Connection::Nats(servers.connect(server, log).await?),
        })
    }

    /// Awaits some work, and measures its CPU time.
    pub(super) async fn metered<T>(
        &self,
        work: impl Future<Output = Result<T, BenchError>>,
    ) -> Result<(T, Cpu), BenchError> {
        let before = self.cpu()?;
        let (result, after) = (work.await?, self.cpu()?);
        Ok((result, Cpu { servers: after.servers - before.servers, clients: after.clients - before.clients }))
    }

    fn cpu(&self) -> Result<Cpu, BenchError> {
        let pids = match &self.servers {
            Servers::Meetpoint(servers) => servers.pids(),
            Servers::Nats(servers) => servers.pids(),
        };
        let cpu = |pid| Meter::new(pid)?.cpu();
        Ok(Cpu {
            servers: pids.into_iter().map(cpu).sum::<Result<_, _>>()?,
            clients: cpu(std::process::id())?,
        })
    }
}

/// A connection to one log.
pub(super) enum Connection {
    Meetpoint(ours::Connection),
    Nats(jetstream::Connection),
}

impl Connection {
    /// Sends an entry behind the earlier ones. The returned future ends with its acknowledgement.
    pub(super) async fn enqueue(
        &self,
        payload: &Bytes,
    ) -> Result<BoxFuture<'static, Result<(), BenchError>>, BenchError> {
        Ok(match self {
            Self::Meetpoint(ours) => {
                ours.log.enqueue(payload.clone()).await?.map(|appended| Ok(appended.map(drop)?)).boxed()
            }
            Self::Nats(nats) => nats.publish(payload).boxed(),
        })
    }

    pub(super) async fn length(&self) -> Result<u64, BenchError> {
        match self {
            Self::Meetpoint(ours) => Ok(ours.log.info().await?.entries),
            Self::Nats(nats) => nats.length().await,
        }
    }

    /// Reads so many entries from the first one on.
    pub(super) async fn read(&self, entries: u64) -> Result<(), BenchError> {
        match self {
            Self::Meetpoint(ours) => ours.read(entries).await,
            Self::Nats(nats) => nats.read(entries).await,
        }
    }
}
