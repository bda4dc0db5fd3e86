//! The application protocols that this node accepts, each with a queue of incoming connections.
//!
//! Protocols are negotiated using ALPN (RFC 7301). A peer that does not support a protocol rejects
//! the handshake, so no connection is established. All versions of Meetpoint behave this way.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use meetpoint_agent::Limit;
use meetpoint_proto::{NodeId, SortedMap};
use parking_lot::Mutex;
use quinn::{Connection, Endpoint, ServerConfig};
use thiserror::Error;
use tokio::sync::mpsc;

use super::error::{CLOSE_BUSY, CLOSE_NOT_ACCEPTED};
use super::phrases::{BUSY, NOT_ACCEPTED};
use super::{
    DEFAULT_PROTOCOL, PING_PROTOCOL, PathProfile, ROOM_PROTOCOL, ServerSettings, SessionInfo, close,
};
use crate::socket::mux::Mux;

/// Protocols that one node accepts at a time, those of its own included. A name has to be found in each handshake.
const MAX_PROTOCOLS: usize = 32;

/// Connections of one protocol that wait until they are accepted, if the node has one peer.
pub(crate) const ACCEPT_QUEUE: usize = 64;

/// Longest name (RFC 7301, section 3.1).
const MAX_NAME_LEN: usize = 255;

/// The error returned when [`Node::protocol`](crate::Node::protocol) cannot register a protocol.
///
/// The protocols that are already registered are not affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProtocolError {
    /// The protocol name is empty or longer than 255 bytes.
    #[error("invalid protocol name: must be 1 to {MAX_NAME_LEN} bytes long")]
    Name,
    /// A protocol with this name is already registered, or the name is reserved by the node.
    ///
    /// To use a protocol in several places, clone its existing handle.
    #[error("protocol name is reserved or already registered; use the existing handle or another name")]
    InUse,
    /// The limit of 32 protocols has been reached. The node's built-in protocols count toward it.
    ///
    /// Drop all handles of another protocol to free a slot.
    #[error("too many protocols are registered (limit {MAX_PROTOCOLS})")]
    TooMany,
}

/// A peer's connection.
pub(crate) type Accepted = (NodeId, Connection);

type Queues = SortedMap<Vec<u8>, Enqueue>;

/// Puts a connection into the queue of one protocol.
#[derive(Clone)]
struct Enqueue(Arc<dyn Fn(Accepted) + Send + Sync>);

impl fmt::Debug for Enqueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Enqueue")
    }
}

/// The accepted protocols, each with the queue of its connections.
#[derive(Debug)]
pub(super) struct Protocols {
    queues: Mutex<Queues>,
    endpoint: Endpoint,
    pub(super) mux: Arc<Mux>,
    settings: ServerSettings,
    /// The results of [`Self::config_for`], which connections share. This is locked after `queues`.
    configs: Mutex<Vec<(PathProfile, ServerConfig)>>,
    is_stopped: AtomicBool,
    rejects_default: AtomicBool,
}

impl Protocols {
    pub(super) fn new(endpoint: Endpoint, mux: Arc<Mux>, settings: ServerSettings) -> Self {
        Self {
            queues: Mutex::default(),
            endpoint,
            mux,
            settings,
            configs: Mutex::default(),
            is_stopped: AtomicBool::new(false),
            rejects_default: AtomicBool::new(false),
        }
    }

    /// Accepts a protocol for as long as the result is held.
    pub(super) fn accept<T: Send + 'static>(
        self: &Arc<Self>,
        name: &[u8],
        backlog: usize,
        adopt: impl Fn(Accepted) -> Option<T> + Send + Sync + 'static,
    ) -> Result<Accepting<T>, ProtocolError> {
        if name.is_empty() || name.len() > MAX_NAME_LEN {
            return Err(ProtocolError::Name);
        }
        let mut queues = self.queues.lock();
        if queues.contains_key(name) {
            return Err(ProtocolError::InUse);
        }
        // Entering a room must not reduce the number of protocols that an application can use.
        let is_counted = |name: &[u8]| name != ROOM_PROTOCOL.as_bytes();
        if is_counted(name) && queues.keys().filter(|name| is_counted(name)).count() >= MAX_PROTOCOLS {
            return Err(ProtocolError::TooMany);
        }
        let (sender, connections) = mpsc::channel(backlog + self.mux.paths().capacity());
        let mux = Arc::clone(&self.mux);
        let enqueue = move |(peer, connection): Accepted| {
            if !may_queue(&mux, sender.max_capacity() - sender.capacity(), backlog) {
                return close(&connection, CLOSE_BUSY, BUSY);
            }

            let Ok(place) = sender.try_reserve() else { return close(&connection, CLOSE_BUSY, BUSY) };
            if let Some(adopted) = adopt((peer, connection)) {
                place.send(adopted);
            }
        };
        queues.insert(name.to_owned(), Enqueue(Arc::new(enqueue)));
        self.offer(&queues);
        Ok(Accepting { connections, name: name.to_owned(), protocols: Arc::clone(self) })
    }

    pub(super) fn reject_default(&self, is_rejected: bool) {
        if self.rejects_default.swap(is_rejected, Relaxed) != is_rejected {
            self.offer(&self.queues.lock());
        }
    }

    /// Returns the ALPN identifiers that a handshake may use.
    fn names(&self, queues: &Queues) -> Vec<Vec<u8>> {
        let mut names: Vec<_> = queues.keys().cloned().collect();
        if queues.contains_key(DEFAULT_PROTOCOL.as_bytes()) {
            names.push(PING_PROTOCOL.into());
        }
        if self.rejects_default.load(Relaxed) {
            names.retain(|name| name != DEFAULT_PROTOCOL.as_bytes());
        }
        names
    }

    /// Offers these protocols in the next handshakes.
    fn offer(&self, queues: &Queues) {
        self.configs.lock().clear();
        if queues.is_empty() {
            return self.endpoint.set_server_config(None);
        }
        match self.settings.config(self.names(queues), PathProfile::default()) {
            Ok(config) => self.endpoint.set_server_config(Some(config)),
            // These settings worked at the endpoint's start, so this is a bug.
            Err(error) => tracing::error!(%error, "failed to update accepted protocols"),
        }
    }

    /// Returns the settings for a handshake on this kind of path, or `None` if the endpoint's apply.
    pub(super) fn config_for(&self, path: PathProfile) -> Option<ServerConfig> {
        if path == PathProfile::default() {
            return None;
        }

        let queues = self.queues.lock();
        let mut configs = self.configs.lock();
        if let Some((_, config)) = configs.iter().find(|(known, _)| *known == path) {
            return Some(config.clone());
        }

        // Without a name, TLS would take any protocol.
        let protocols = self.names(&queues);
        if protocols.is_empty() {
            return None;
        }

        let config = self.settings.config(protocols, path).ok()?;
        configs.push((path, config.clone()));
        Some(config)
    }

    /// Puts a connection into its protocol's queue.
    pub(super) fn sort(&self, peer: NodeId, connection: Connection) {
        let protocol = SessionInfo::of(&connection).map(|session| session.protocol).unwrap_or_default();
        let name = if protocol == PING_PROTOCOL.as_bytes() { DEFAULT_PROTOCOL.as_bytes() } else { &protocol };

        let queue = self.queues.lock().get(name).cloned();
        match queue {
            Some(Enqueue(enqueue)) => enqueue((peer, connection)),
            // The protocol was dropped during the handshake.
            None => close(&connection, CLOSE_NOT_ACCEPTED, NOT_ACCEPTED),
        }
    }

    /// Accepts no more connections of any protocol.
    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Relaxed)
    }
}

/// Returns whether a queue of `waiting` connections has room, and reports the limit if it has none.
///
/// Each peer after the first adds one place to `backlog`. All peers of a hub can therefore connect
/// at the same moment, but a few peers cannot queue thousands of connections.
pub(super) fn may_queue(mux: &Mux, waiting: usize, backlog: usize) -> bool {
    let has_room = waiting < backlog + mux.paths().peer_count().saturating_sub(1);
    if !has_room {
        mux.limits.reached(Limit::AcceptQueue);
    }
    has_room
}

/// The connections of one protocol. Dropping it ends the protocol at this node; connections that were taken stay.
#[derive(Debug)]
pub(crate) struct Accepting<T = Accepted> {
    connections: mpsc::Receiver<T>,
    name: Vec<u8>,
    protocols: Arc<Protocols>,
}

impl<T> Accepting<T> {
    /// The next one; `None` never comes. Cancelling loses nothing.
    pub(crate) async fn next(&mut self) -> Option<T> {
        self.connections.recv().await
    }
}

impl<T> Drop for Accepting<T> {
    fn drop(&mut self) {
        let mut queues = self.protocols.queues.lock();
        queues.remove(&self.name);
        self.protocols.offer(&queues);
    }
}
