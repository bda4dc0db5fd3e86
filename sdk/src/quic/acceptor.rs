//! Accepts incoming QUIC handshakes from peers.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_agent::Limit;
use meetpoint_io::time::timeout;
use meetpoint_proto::NodeId;
use parking_lot::Mutex;
use quinn::{Connection, ConnectionError, Endpoint, Incoming, ServerConfig};
use thiserror::Error;
use tokio::task::{JoinError, JoinSet};

use super::PathProfile;
use super::allowlist::PeerAllowlist;
use super::error::CLOSE_WRONG_PATH;
use super::protocols::Protocols;
use super::{raw_key, watch};
use crate::socket::batch::with_spawned_task;
use crate::socket::paths::PathTable;

/// Much longer than the peer's limit, because the peer counts as connected one flight earlier. On a
/// congested link, QUIC retransmits that flight only a few times per minute.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(120);

/// A node runs one handshake at a time for this many of its `max_peers`.
const PEERS_PER_HANDSHAKE: usize = 16;
/// The lowest limit on concurrent handshakes. It leaves room for those that a peer has abandoned,
/// which keep their place until they time out.
const MIN_HANDSHAKES: usize = 256;

/// Takes peers' connections.
#[derive(Debug)]
pub(crate) struct Acceptor {
    endpoint: Endpoint,
    paths: Arc<PathTable>,
    allowlist: Arc<PeerAllowlist>,
    /// Handshakes run side by side, so that a slow peer delays only itself.
    handshakes: JoinSet<Result<(NodeId, Connection), AcceptError>>,
    protocols: Arc<Protocols>,
    arrivals: Arc<Arrivals>,
}

/// The peers of the handshakes in progress, with one entry for each.
#[derive(Debug, Default)]
pub(super) struct Arrivals(Mutex<Vec<NodeId>>);

/// Removes an entry from [`Arrivals`] when it is dropped.
struct Arrival {
    peer: NodeId,
    list: Arc<Arrivals>,
}

/// Why an incoming connection was not accepted.
#[derive(Debug, Error)]
enum AcceptError {
    #[error("the handshake failed: {0}")]
    Handshake(#[from] ConnectionError),
    #[error("the handshake timed out")]
    TimedOut,
    #[error("the peer presented a different key than the one verified for this path")]
    WrongPath,
    #[error("the handshake task failed: {0}")]
    Task(#[from] JoinError),
}

impl Arrivals {
    pub(super) fn contains(&self, peer: &NodeId) -> bool {
        self.0.lock().contains(peer)
    }

    fn add(self: &Arc<Self>, peer: NodeId) -> Arrival {
        self.0.lock().push(peer);
        Arrival { peer, list: Arc::clone(self) }
    }
}

impl Drop for Arrival {
    fn drop(&mut self) {
        let mut peers = self.list.0.lock();
        if let Some(index) = peers.iter().position(|peer| *peer == self.peer) {
            peers.swap_remove(index);
        }
    }
}

impl Acceptor {
    pub(super) fn new(
        endpoint: Endpoint,
        paths: Arc<PathTable>,
        allowlist: Arc<PeerAllowlist>,
        protocols: Arc<Protocols>,
        arrivals: Arc<Arrivals>,
    ) -> Self {
        Self { endpoint, paths, allowlist, handshakes: JoinSet::new(), protocols, arrivals }
    }

    /// Accepts peers' connections and gives them to their protocols, until the endpoint is closed.
    pub(crate) async fn run(mut self) {
        while let Some((peer, connection)) = self.accept().await {
            self.protocols.sort(peer, connection);
        }
    }

    /// The next connection whose peer has proved an admitted key on a path of its own; `None`
    /// when the endpoint is closed. Cancelling loses nothing.
    pub(crate) async fn accept(&mut self) -> Option<(NodeId, Connection)> {
        let max_handshakes = (self.paths.max_peers() / PEERS_PER_HANDSHAKE).max(MIN_HANDSHAKES);

        loop {
            tokio::select! {
                incoming = self.endpoint.accept(), if self.handshakes.len() < max_handshakes => {
                    self.begin(incoming?);
                    if self.handshakes.len() == max_handshakes {
                        self.protocols.mux.limits.reached(Limit::Handshakes);
                    }
                }
                Some(ended) = self.handshakes.join_next() => {
                    match ended.map_err(AcceptError::from).flatten() {
                        Ok(accepted) => return Some(accepted),
                        Err(error) => tracing::debug!(%error, "incoming connection dropped"),
                    }
                }
            }
        }
    }

    /// A peer that is not admitted costs one packet; the handshake checks the key itself.
    fn begin(&mut self, incoming: Incoming) {
        match self.paths.peer_at(incoming.remote_address()) {
            Some(peer) if self.allowlist.contains(&peer) && !self.protocols.is_stopped() => {
                let config = self.protocols.config_for(PathProfile::of(&self.paths, &peer));
                self.handshakes.spawn(handshake(
                    incoming,
                    self.arrivals.add(peer),
                    config,
                    Arc::clone(&self.paths),
                ));
            }
            // Losing a path also ends the peer's admission. The peer retransmits its packet, which
            // is accepted once the path has been restored.
            Some(peer) if self.paths.route_to(&peer).is_none() => incoming.ignore(),
            _ => {
                tracing::debug!(from = %incoming.remote_address(), "incoming connection refused");
                incoming.refuse();
            }
        }
    }
}

/// `config` replaces the endpoint's settings.
async fn handshake(
    incoming: Incoming,
    arrival: Arrival,
    config: Option<ServerConfig>,
    paths: Arc<PathTable>,
) -> Result<(NodeId, Connection), AcceptError> {
    let peer = arrival.peer;
    let (connecting, task) = with_spawned_task(|| match config {
        Some(config) => incoming.accept_with(Arc::new(config)),
        None => incoming.accept(),
    });
    let connecting = watch::handshake(&paths, peer, connecting?);
    let outcome = timeout(ACCEPT_TIMEOUT, connecting).await.map_err(|_elapsed| AcceptError::TimedOut)?;
    // A peer that cancels early closes in its first packet. quinn then sets no close timer, and keeps the connection for its idle timeout.
    if let (Err(ConnectionError::ConnectionClosed(_)), Some(task)) = (&outcome, task) {
        task.abort();
    }
    let connection = outcome?;
    // An admitted peer must not use another one's path.
    if raw_key::peer_of(&connection) != Some(peer) {
        connection.close(CLOSE_WRONG_PATH, b"this path was verified for a different key");
        return Err(AcceptError::WrongPath);
    }

    // The peer already counts as connected, so a lost path must not close the connection. However,
    // only a new path shows that the peer still has access.
    timeout(ACCEPT_TIMEOUT, paths.wait_for_path(&peer)).await.map_err(|_elapsed| AcceptError::TimedOut)?;
    Ok((peer, connection))
}
