//! The systems that are compared: cluster messages and plain QUIC streams.

use bytes::Bytes;
use meetpoint::{Connection, Node, RecvStream, SendStream};
use meetpoint_cluster::{Cluster, Message};
use meetpoint_test_support::binary::Server;
use tempfile::TempDir;
use tokio::sync::Mutex;

use super::MessagesArgs;
use crate::HarnessError;
use crate::program::program;

/// In the order in which they are measured.
pub(super) const NAMES: [&str; 2] = ["Meetpoint", "plain QUIC streams"];

/// A sender, a receiver, and the transport between them.
#[allow(clippy::large_enum_variant, reason = "there is one at a time")]
pub(super) enum Contestant {
    Members {
        server: Running,
        from: Cluster,
        _to: Cluster,
        payload: Bytes,
        _data: TempDir,
    },
    /// Streams in turn: each carries one message at a time.
    Streams {
        server: Running,
        _nodes: [Node; 2],
        connection: Connection,
        streams: Vec<Mutex<Stream>>,
        next: std::sync::atomic::AtomicUsize,
        payload: Bytes,
        _data: TempDir,
    },
}

/// A server process that is killed on drop.
pub(super) struct Running {
    id: u32,
    _server: Box<parking_lot::Mutex<Server>>,
}

type Stream = (SendStream, RecvStream);

/// Streams that a connection may have open at the same time.
const STREAMS: usize = 64;

pub(super) fn failed(error: impl std::fmt::Display) -> HarnessError {
    HarnessError::Unexpected(error.to_string())
}

impl Contestant {
    pub(super) async fn start(name: &str, args: &MessagesArgs) -> Result<Self, HarnessError> {
        let payload = Bytes::from(vec![7; args.size]);
        let data = tempfile::tempdir().map_err(HarnessError::io("a directory"))?;
        let server = Server::on_loopback_by(&program(None)?, &data.path().join("data"), &[]);
        let join = |name| Node::builder(server.url()).name(name).join_token(server.join_token()).start();
        let nodes = [join("ada").await.map_err(failed)?, join("bea").await.map_err(failed)?];
        let server = Running { id: server.process.id(), _server: Box::new(parking_lot::Mutex::new(server)) };
        if name == "Meetpoint" {
            let [from, to] = nodes.map(Cluster::start);
            let (from, to) = (from.map_err(failed)?, to.map_err(failed)?);
            while from.alive().len() < 2 {
                from.watch().next().await;
            }
            let mut jobs = to.receive("job").map_err(failed)?;
            tokio::spawn(async move { while jobs.next().await.is_some() {} });
            to.serve("echo", |request| async move {
                let payload = request.payload.clone();
                request.answer(payload);
            })
            .map_err(failed)?;
            return Ok(Self::Members { server, from, _to: to, payload, _data: data });
        }
        let protocols = [nodes[0].protocol("plain/1"), nodes[1].protocol("plain/1")];
        let [here, there] = protocols.map(|protocol| protocol.map_err(failed));
        let (here, there) = (here?, there?);
        tokio::spawn(async move {
            while let Some(connection) = there.accept().await {
                while let Ok(stream) = connection.accept_bi().await {
                    tokio::spawn(echo(stream));
                }
            }
        });
        let connection = here.connect("bea").await.map_err(failed)?;
        let mut streams = Vec::new();
        for _ in 0..STREAMS {
            streams.push(Mutex::new(connection.open_bi().await.map_err(failed)?));
        }
        let next = std::sync::atomic::AtomicUsize::new(0);
        Ok(Self::Streams { server, _nodes: nodes, connection, streams, next, payload, _data: data })
    }

    /// The process of its server.
    pub(super) fn server(&self) -> u32 {
        match self {
            Self::Members { server, .. } | Self::Streams { server, .. } => server.id,
        }
    }

    /// Sends a message, and waits until the other program has it.
    pub(super) async fn send(&self) -> Result<(), HarnessError> {
        match self {
            Self::Members { from, payload, .. } => {
                from.send("bea", Message::new("job", payload.clone())).await.map_err(failed)
            }
            Self::Streams { .. } => self.ask().await,
        }
    }

    /// Asks, and waits for the answer.
    pub(super) async fn ask(&self) -> Result<(), HarnessError> {
        match self {
            Self::Members { from, payload, .. } => {
                from.request("bea", "echo", payload.clone()).await.map(drop).map_err(failed)
            }
            Self::Streams { streams, next, payload, .. } => {
                let at = next.fetch_add(1, std::sync::atomic::Ordering::Relaxed) % streams.len();
                let (send, recv) = &mut *streams[at].lock().await;
                send.write_all(payload).await.map_err(failed)?;
                let mut answer = vec![0; payload.len()];
                recv.read_exact(&mut answer).await.map_err(failed)
            }
        }
    }
}

async fn echo((mut send, mut recv): Stream) {
    while let Ok(Some(chunk)) = recv.read_chunk(64 << 10, true).await {
        if send.write_chunk(chunk.bytes).await.is_err() {
            return;
        }
    }
}

impl Drop for Contestant {
    fn drop(&mut self) {
        if let Self::Streams { connection, .. } = self {
            connection.close(0, "measured");
        }
    }
}
