//! The protocols that this node accepts, and their queues of incoming connections.
//!
//! A protocol is an ALPN name (RFC 7301), so a peer that does not know it refuses the handshake, also a peer of the first
//! release, and no connection comes of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use quinn::crypto::rustls::HandshakeData;
use quinn::{Connection, Endpoint, ServerConfig};
use thiserror::Error;
use tokio::sync::mpsc;

use super::ServerSettings;
use super::error::{CLOSE_BUSY, CLOSE_NOT_ACCEPTED};

/// Protocols that one node accepts at a time, those of its own included. A name has to be found in each handshake.
const MAX_PROTOCOLS: usize = 32;

/// Connections of one protocol that wait until they are accepted. Each is some 100 kilobytes at most.
const ACCEPT_QUEUE: usize = 64;

/// Longest name (RFC 7301, section 3.1).
const MAX_NAME_LEN: usize = 255;

/// Why a node does not accept a protocol. Nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProtocolError {
    /// The protocol's name is empty or too long.
    #[error("a protocol's name has 1 to {MAX_NAME_LEN} bytes")]
    Name,
    /// Another handle of this node has the name; clone that one.
    #[error("this node accepts the protocol already: clone its handle, or drop it first")]
    InUse,
    /// The node accepts as many protocols as it can. Drop one first.
    #[error("a node accepts at most {MAX_PROTOCOLS} protocols")]
    TooMany,
}

/// A peer's connection.
pub(crate) type Accepted = (NodeId, Connection);

type Queues = BTreeMap<Vec<u8>, mpsc::Sender<Accepted>>;

/// The accepted protocols, each with the queue of its connections.
#[derive(Debug)]
pub(super) struct Protocols {
    queues: Mutex<Queues>,
    endpoint: Endpoint,
    settings: ServerSettings,
}

impl Protocols {
    pub(super) fn new(endpoint: Endpoint, settings: ServerSettings) -> Self {
        Self { queues: Mutex::default(), endpoint, settings }
    }

    /// Accepts a protocol for as long as the result is held.
    pub(super) fn accept(self: &Arc<Self>, name: &[u8]) -> Result<Accepting, ProtocolError> {
        if name.is_empty() || name.len() > MAX_NAME_LEN {
            return Err(ProtocolError::Name);
        }
        let mut queues = self.queues.lock();
        if queues.contains_key(name) {
            return Err(ProtocolError::InUse);
        }
        if queues.len() >= MAX_PROTOCOLS {
            return Err(ProtocolError::TooMany);
        }
        let (sender, connections) = mpsc::channel(ACCEPT_QUEUE);
        queues.insert(name.to_owned(), sender);
        self.offer(&queues);
        Ok(Accepting { connections, name: name.to_owned(), protocols: Arc::clone(self) })
    }

    /// Offers these protocols in the next handshakes.
    fn offer(&self, queues: &Queues) {
        if queues.is_empty() {
            return self.endpoint.set_server_config(None);
        }
        match self.settings.config(queues.keys().cloned().collect(), false) {
            Ok(config) => self.endpoint.set_server_config(Some(config)),
            // These settings worked at the endpoint's start, so this is a bug.
            Err(error) => tracing::error!(%error, "the protocols have not changed"),
        }
    }

    /// The settings for a handshake on a jumbo path.
    pub(super) fn jumbo_config(&self) -> Option<ServerConfig> {
        let protocols: Vec<_> = self.queues.lock().keys().cloned().collect();
        // Without a name, TLS would take any protocol.
        (!protocols.is_empty()).then(|| self.settings.config(protocols, true).ok())?
    }

    /// Puts a connection into its protocol's queue.
    pub(super) fn sort(&self, peer: NodeId, connection: Connection) {
        let data = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
        let queue = data.and_then(|data| self.queues.lock().get(&data.protocol?).cloned());
        let Some(queue) = queue else {
            // The protocol was dropped during the handshake.
            return connection.close(CLOSE_NOT_ACCEPTED, b"this node does not accept the protocol any more");
        };
        if let Err(error) = queue.try_send((peer, connection)) {
            let (_, connection) = error.into_inner();
            connection.close(CLOSE_BUSY, b"this node does not take connections so fast");
        }
    }
}

/// The connections of one protocol. Dropping it ends the protocol at this node; connections that were taken stay.
#[derive(Debug)]
pub(crate) struct Accepting {
    connections: mpsc::Receiver<Accepted>,
    name: Vec<u8>,
    protocols: Arc<Protocols>,
}

impl Accepting {
    /// The next one; `None` never comes. Cancelling loses nothing.
    pub(crate) async fn next(&mut self) -> Option<Accepted> {
        self.connections.recv().await
    }
}

impl Drop for Accepting {
    fn drop(&mut self) {
        let mut queues = self.protocols.queues.lock();
        queues.remove(&self.name);
        self.protocols.offer(&queues);
    }
}
