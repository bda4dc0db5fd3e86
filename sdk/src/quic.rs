//! QUIC connections between nodes, running on top of [`Mux`].
//!
//! This module is built on quinn, which works with custom sockets and provides TLS 1.3, prioritized
//! streams, datagrams and congestion control.
//!
//! Both sides authenticate with raw public keys (RFC 7250). A node presents its Ed25519 key in
//! place of a certificate, so there is nothing to issue, parse or renew. The connecting side
//! accepts only the key of the peer it intended to reach. The accepting side requires the key to be
//! in [`PeerAllowlist`]. It also requires that a connectivity check has verified the path for that
//! same key. Session resumption and early data are disabled, so every connection authenticates both
//! keys.
//!
//! Path changes are invisible to QUIC, which sees one fixed synthetic address per peer
//! ([`crate::socket::paths`]). QUIC's connection migration is disabled, so packets from any other
//! synthetic address are dropped.
//!
//! As a consequence, QUIC keeps its round-trip estimate and MTU when the path changes, and only the
//! [congestion controller](congestion) starts over. Since the next path might not support a larger
//! MTU, MTU discovery is enabled only for connections that start on a path that [supports jumbo
//! frames](crate::socket::jumbo). If such a connection moves to another path, its large packets may
//! be [fragmented](crate::socket::pieces).

use std::sync::Arc;
use std::time::Duration;

use meetpoint_io::time::{sleep, timeout};
use meetpoint_proto::NodeId;
use quinn::crypto::rustls::{NoInitialCipherSuite, QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, Connecting, Connection, Endpoint, ServerConfig, ValidationTokenConfig};
use rustls::sign::CertifiedKey;
use thiserror::Error;
use tokio::sync::Notify;

use crate::key::NodeKey;
use crate::limits::LimitLog;
use crate::quic::allowlist::PeerAllowlist;
use crate::socket::batch::BatchingRuntime;
use crate::socket::jumbo::JUMBO_PACKET_LEN;
use crate::socket::mux::Mux;
use crate::socket::paths::{PathTable, SyntheticAddr};
use crate::tasks::Runtimes;

mod abort;
mod acceptor;
pub(crate) mod allowlist;
pub(crate) mod close_reason;
mod congestion;
pub(crate) mod datagrams;
mod error;
mod flow;
mod handshake_queue;
mod head_start;
mod key_exchange;
mod last_flight;
pub(crate) mod linger;
pub(crate) mod phrases;
mod protocols;
mod raw_key;
mod reset;
mod session;
pub(crate) mod streams;
mod transport;
mod watch;

pub(crate) use acceptor::Acceptor;
use acceptor::Arrivals;
pub(crate) use congestion::{Delivery, close, delivery};
use datagrams::Backlog;
use error::CLOSE_DONE;
pub use error::ConnectError;
pub(crate) use error::{CLOSE_BUSY, CLOSE_LOST, CLOSE_NOT_ACCEPTED, is_turned_away};
use flow::Budget;
pub(crate) use flow::{Flow, ReceiveLimits};
pub(crate) use handshake_queue::HandshakeQueue;
pub(crate) use head_start::EarlyHandshake;
use head_start::EarlyHandshakes;
pub use key_exchange::PostQuantum;
pub use protocols::ProtocolError;
use protocols::Protocols;
pub(crate) use protocols::{ACCEPT_QUEUE, Accepted, Accepting};
use session::Observed;
pub(crate) use session::SessionInfo;
use transport::{PathProfile, StreamLimits, transport_config};
use watch::PATH_LOSS_TIMEOUT;
#[cfg(doc)]
use watch::UNHEARD_TIMEOUT;

/// The protocol of `Node::connect` and `Node::accept`.
pub(crate) const DEFAULT_PROTOCOL: &str = "meetpoint/1";
/// An alias of the default protocol that a node also accepts if its application does not.
pub(crate) const PING_PROTOCOL: &str = "meetpoint-ping/1";
/// The protocol for messages between the members of a room.
pub(crate) const ROOM_PROTOCOL: &str = "meetpoint-room/1";

/// TLS requires a name. It is not sent, and the peer is verified by its key.
const SERVER_NAME: &str = "meetpoint.invalid";

/// The longest datagram of an application, with its mark: what a packet of 1,200 bytes has room for. Longer packets do not raise
/// it, because a program that has asked for the limit could not know when they end.
pub(crate) const MAX_DATAGRAM_LEN: usize = 1162;

/// The agent's checks keep NAT mappings open and show that the peer is there. QUIC's keepalive only shows that the peer still has
/// the connection, twice within [`UNHEARD_TIMEOUT`]. It is rare because QUIC repeats an unanswered one within milliseconds, again
/// and again, which costs much when a NAT has just changed its mapping. The connecting side sends it, and its answer shows the
/// same to the other.
const KEEP_ALIVE: Duration = Duration::from_secs(100);

/// The keepalive interval of a connection, and the silence after which it is lost.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Liveness {
    keep_alive: Duration,
    /// `None`: the connection is [watched](Quic::lost), and lasts as long as that allows.
    idle_timeout: Option<Duration>,
}

impl Liveness {
    /// The usual times.
    pub(crate) const WATCHED: Self = Self { keep_alive: KEEP_ALIVE, idle_timeout: None };
    /// For connections to a peer introducer: the node has to know soon whether it still serves.
    pub(crate) const INTRODUCER: Self =
        Self { keep_alive: Duration::from_secs(20), idle_timeout: Some(Duration::from_secs(45)) };
}

/// A handshake takes two round trips. The rest is for lost packets on slow paths.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit on the handshakes over all paths together. On a satellite line it takes seconds to find that a path drops data.
const ALL_HANDSHAKES_TIMEOUT: Duration = Duration::from_secs(25);

/// A handshake that is older than this, and than [`STALE_ROUNDS`] round trips, begins anew when the path changes: QUIC repeats its
/// packets ever more rarely, so the new path could stay unused for seconds.
const STALE_AFTER: Duration = Duration::from_millis(500);
const STALE_ROUNDS: u32 = 5;

/// Bounds on the round trip that a connection assumes at first. If it were shorter, packets to a busy peer would be repeated. The
/// longest is QUIC's own assumption (RFC 9002, section 6.2.2).
const MIN_INITIAL_RTT: Duration = Duration::from_millis(10);
const MAX_INITIAL_RTT: Duration = Duration::from_millis(333);
/// The accepting side's assumption for any path.
const ACCEPT_INITIAL_RTT: Duration = Duration::from_millis(100);

/// The longest wait for the closing period of connections, which lasts three probe timeouts (RFC 9000, section 10.2).
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// When a node that ends repeats the packets that close its connections.
const CLOSE_REPEAT_DELAY: Duration = Duration::from_millis(10);

/// Incoming handshakes that wait for their turn. Further peers have to repeat their first packet.
const MAX_WAITING_HANDSHAKES: usize = 2048;
/// The packets that are kept for all of these handshakes together.
const MAX_WAITING_BYTES: u64 = 16 << 20;
/// The packets that are kept for a handshake while it waits for its turn.
const MAX_WAITING_HANDSHAKE_BYTES: u64 = 64 << 10;

/// Streams of each kind that a peer may have open.
const DEFAULT_MAX_STREAMS: u32 = 256;

/// Bytes of unreliable datagrams buffered for one connection; beyond it the oldest are dropped.
pub(crate) const DATAGRAM_BUFFER_LEN: usize = 1 << 20;

/// The settings that the application can configure.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QuicLimits {
    /// How long a connection that has lost its path waits for another one.
    pub(crate) path_loss_timeout: Duration,
    pub(crate) receive: ReceiveLimits,
    pub(crate) max_streams: u32,
    pub(crate) post_quantum: PostQuantum,
}

impl Default for QuicLimits {
    fn default() -> Self {
        Self {
            path_loss_timeout: PATH_LOSS_TIMEOUT,
            receive: ReceiveLimits::default(),
            max_streams: DEFAULT_MAX_STREAMS,
            post_quantum: PostQuantum::default(),
        }
    }
}

/// Why QUIC did not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub(crate) enum EndpointError {
    /// TLS refused the key or the settings.
    #[error("failed to set up TLS: {0}")]
    Tls(#[from] rustls::Error),
    /// The cryptography provider lacks what QUIC needs.
    #[error("failed to set up QUIC: {0}")]
    Cipher(#[from] NoInitialCipherSuite),
    /// No runtime to run on.
    #[error("failed to start QUIC endpoint: {0}")]
    Io(#[from] std::io::Error),
}

/// This node's QUIC endpoint: connects to peers that have a path, and accepts them.
#[derive(Debug, Clone)]
pub(crate) struct Quic {
    pub(crate) runtimes: Arc<Runtimes>,
    endpoint: Endpoint,
    mux: Arc<Mux>,
    paths: Arc<PathTable>,
    identity: Arc<CertifiedKey>,
    protocols: Arc<Protocols>,
    budget: Arc<Budget>,
    early: Arc<EarlyHandshakes>,
    arrivals: Arc<Arrivals>,
    limits: QuicLimits,
    hurry: Arc<Notify>,
}

impl Quic {
    /// Starts QUIC on `mux` as the node that holds `key`; peers' connections, if they are in `allowlist`, come out of
    /// the returned acceptor. Until [`Quic::accept`] there are none.
    pub(crate) fn start(
        mux: Arc<Mux>,
        key: &NodeKey,
        allowlist: Arc<PeerAllowlist>,
        limits: QuicLimits,
    ) -> Result<(Self, Acceptor), EndpointError> {
        let identity = raw_key::certified_key(key)?;
        let paths = Arc::clone(mux.paths());
        let mut config = reset::endpoint_config(key);
        // A packet with a greased bit (RFC 9287) would look like another protocol on the same socket.
        config.grease_quic_bit(false);
        config.max_udp_payload_size(JUMBO_PACKET_LEN).expect("QUIC allows up to 65,527 bytes");
        let settings = ServerSettings { identity: Arc::clone(&identity), limits };
        // An error of the settings has to be known now, and not when the first protocol is accepted.
        settings.config(vec![DEFAULT_PROTOCOL.into()], PathProfile::default())?;
        let hurry = Arc::new(Notify::new());
        let runtimes = Runtimes::current()?;
        let runtime = Arc::new(BatchingRuntime {
            socket: Arc::clone(&mux),
            hurry: Arc::clone(&hurry),
            runtimes: Arc::clone(&runtimes),
        });
        let endpoint = Endpoint::new_with_abstract_socket(config, None, Arc::<Mux>::clone(&mux), runtime)?;
        let protocols = Arc::new(Protocols::new(endpoint.clone(), Arc::clone(&mux), settings));
        let arrivals = Arc::<Arrivals>::default();
        let acceptor = Acceptor::new(
            endpoint.clone(),
            Arc::clone(&paths),
            allowlist,
            Arc::clone(&protocols),
            Arc::clone(&arrivals),
        );
        let budget = Arc::new(Budget::new(limits.receive, Arc::clone(&mux.limits)));
        let quic = Self {
            runtimes,
            endpoint,
            mux,
            paths,
            identity,
            protocols,
            budget,
            early: Arc::default(),
            arrivals,
            limits,
            hurry,
        };
        Ok((quic, acceptor))
    }

    /// Accepts peers' connections of a protocol, for as long as the result is held.
    pub(crate) fn accept(&self, protocol: &[u8]) -> Result<Accepting, ProtocolError> {
        self.accept_with(protocol, ACCEPT_QUEUE, Some)
    }

    /// Accepts like [`Quic::accept`], with a queue of `backlog` connections. `adopt` gets each one right after its handshake.
    pub(crate) fn accept_with<T: Send + 'static>(
        &self,
        protocol: &[u8],
        backlog: usize,
        adopt: impl Fn(Accepted) -> Option<T> + Send + Sync + 'static,
    ) -> Result<Accepting<T>, ProtocolError> {
        self.protocols.accept(protocol, backlog, adopt)
    }

    pub(crate) fn limit_log(&self) -> &LimitLog {
        &self.mux.limits
    }

    /// Applies the limit of an accept queue to `waiting` connections that are held elsewhere.
    pub(crate) fn may_queue(&self, waiting: usize) -> bool {
        protocols::may_queue(&self.mux, waiting, ACCEPT_QUEUE)
    }

    /// Connects to `peer`, over the path that it has at each moment.
    ///
    /// `rtt` is the round trip that the checks have measured. The peer may verify the path a moment later than this node and drops
    /// QUIC's packets until then. Without the round trip QUIC would repeat its first packet only after a second.
    ///
    /// After success the peer has proven its key. It may still refuse this node's key, which ends the connection.
    pub(crate) async fn connect(
        &self,
        peer: &NodeId,
        rtt: Duration,
        protocol: &[u8],
        liveness: Liveness,
    ) -> Result<Connection, ConnectError> {
        self.connect_from(&HandshakeQueue::new(), None, peer, rtt, protocol, liveness).await
    }

    /// Like [`Quic::connect`], but waits in the peer's `queue`, and continues the `early` handshake
    /// if possible.
    pub(crate) async fn connect_from(
        &self,
        queue: &HandshakeQueue,
        early: Option<EarlyHandshake>,
        peer: &NodeId,
        rtt: Duration,
        protocol: &[u8],
        liveness: Liveness,
    ) -> Result<Connection, ConnectError> {
        let mut early = early.and_then(|early| early.adopt(peer));
        if self.paths.route_to(peer).is_none() {
            return Err(ConnectError::NoPath);
        }
        let handshakes = async {
            // Needless retransmissions would multiply the load of a burst.
            let initial_rtt = rtt + queue.expected_delay() / STALE_ROUNDS;
            let config = self.client_config(peer, initial_rtt, protocol, liveness, self.limits.post_quantum);
            let config = config.map_err(|error| {
                // These settings worked at the endpoint's start, so this is a bug.
                tracing::error!(%error, "failed to build QUIC client configuration");
                ConnectError::Closing
            })?;

            loop {
                let changed = self.paths.next_change(peer);
                let is_early = early.is_some();
                let connecting =
                    early.take().map_or_else(|| self.start_handshake(config.clone(), peer), Ok)?;
                let replaced = async {
                    sleep(STALE_AFTER.max(rtt * STALE_ROUNDS)).await;
                    sleep(queue.expected_delay()).await;
                    changed.await;
                    self.paths.wait_for_path(peer).await;
                };
                tokio::select! {
                    biased;
                    outcome = timeout(HANDSHAKE_TIMEOUT, connecting) => match outcome {
                        Ok(outcome) => match outcome.map_err(ConnectError::from) {
                            // An early handshake may have omitted the hybrid key share.
                            Err(ConnectError::KeyExchange) if is_early => {}
                            outcome => return outcome,
                        },
                        Err(_) if self.paths.route_to(peer).is_none() => return Err(ConnectError::TimedOut),
                        // The peer still responds to checks, so it or its link may only be busy.
                        Err(_) => {}
                    },
                    () = replaced => {}
                }
            }
        };
        queue.run(rtt, watch::handshake(&self.paths, *peer, handshakes)).await
    }

    fn start_handshake(&self, config: ClientConfig, peer: &NodeId) -> Result<Connecting, ConnectError> {
        let addr = SyntheticAddr::of(peer).socket_addr();
        self.endpoint
            .connect_with(config, addr, SERVER_NAME)
            .map_err(|_endpoint_stopped| ConnectError::Closing)
    }

    /// Waits until the peer of a connection is lost, and returns the reason.
    pub(crate) fn lost(
        &self,
        peer: NodeId,
        connection: Arc<Connection>,
    ) -> impl Future<Output = &'static str> + Send + use<> {
        watch::lost(Arc::clone(&self.mux), peer, connection, self.limits.path_loss_timeout)
    }

    /// Charges a connection to its peer's receive budget. The returned future runs its flow
    /// control, and completes with a reason if the connection must be closed.
    pub(crate) fn control_flow(
        &self,
        peer: NodeId,
        connection: Arc<Connection>,
        datagrams: Arc<Backlog>,
    ) -> Result<impl Future<Output = &'static str> + Send + use<>, ConnectError> {
        let Some(account) = self.budget.admit(peer) else {
            // All versions recognize this reason, and report the data that they sent as undelivered.
            close(&connection, CLOSE_BUSY, phrases::BUSY);
            return Err(ConnectError::OverBudget);
        };

        Ok(async move {
            Flow::of(&connection).run(&connection, &datagrams, account).await;
            phrases::OVER_BUDGET
        })
    }

    pub(crate) fn paths(&self) -> &Arc<PathTable> {
        &self.paths
    }

    /// Returns whether a handshake from `peer` is in progress. The peer may already count as
    /// connected, because it completes the handshake first.
    pub(crate) fn is_accepting(&self, peer: &NodeId) -> bool {
        self.arrivals.contains(peer)
    }

    /// Whether any connection is open, or still tells its peer that it is closed.
    pub(crate) fn has_connections(&self) -> bool {
        self.endpoint.open_connections() > 0
    }

    /// Sets whether handshakes for the default protocol are rejected.
    pub(crate) fn reject_default_protocol(&self, is_rejected: bool) {
        self.protocols.reject_default(is_rejected);
    }

    /// Refuses the handshakes of all peers from now on.
    pub(crate) fn stop_accepting(&self) {
        self.protocols.stop();
    }

    /// Ends all connections, and waits until their peers have been told.
    pub(crate) async fn close(&self, reason: &str) {
        self.endpoint.close(CLOSE_DONE, reason.as_bytes());
        self.drained().await;
    }

    /// Waits until the peers of closed connections have been told.
    pub(crate) async fn drained(&self) {
        if timeout(CLOSE_REPEAT_DELAY, self.endpoint.wait_idle()).await.is_err() {
            // The sockets may be gone at the end of the closing period.
            self.hurry.notify_waiters();
            let _ = timeout(DRAIN_TIMEOUT, self.endpoint.wait_idle()).await;
        }
    }

    /// The settings of one connection: the peer's key and the path's round trip are part of them.
    fn client_config(
        &self,
        peer: &NodeId,
        rtt: Duration,
        protocol: &[u8],
        liveness: Liveness,
        post_quantum: PostQuantum,
    ) -> Result<ClientConfig, EndpointError> {
        let mut tls = raw_key::client_config(&self.identity, *peer, post_quantum)?;
        tls.alpn_protocols = vec![protocol.to_vec()];

        let path = PathProfile::of(&self.paths, peer);
        let streams = StreamLimits::new(self.limits, path);
        let tls = Arc::new(QuicClientConfig::try_from(tls)?);
        let mut config = ClientConfig::new(Arc::new(Observed { tls, streams }));

        let idle_timeout =
            liveness.idle_timeout.unwrap_or_else(|| watch::idle_timeout(self.limits.path_loss_timeout));
        let mut transport = transport_config(idle_timeout, streams, path);
        transport
            .keep_alive_interval(Some(liveness.keep_alive))
            .initial_rtt(rtt.clamp(MIN_INITIAL_RTT, MAX_INITIAL_RTT));
        config.transport_config(Arc::new(transport));
        Ok(config)
    }
}

/// The settings for accepted connections, except for the protocols.
#[derive(Debug)]
struct ServerSettings {
    identity: Arc<CertifiedKey>,
    limits: QuicLimits,
}

impl ServerSettings {
    fn config(&self, protocols: Vec<Vec<u8>>, path: PathProfile) -> Result<ServerConfig, EndpointError> {
        let mut tls = raw_key::server_config(&self.identity, self.limits.post_quantum)?;
        tls.alpn_protocols = protocols;

        let streams = StreamLimits::new(self.limits, path);
        let tls = Arc::new(QuicServerConfig::try_from(tls)?);
        let mut config = ServerConfig::with_crypto(Arc::new(Observed { tls, streams }));

        let mut tokens = ValidationTokenConfig::default();
        // QUIC need not validate addresses, because a handshake only completes on a verified path.
        tokens.sent(0);
        let mut transport =
            transport_config(watch::idle_timeout(self.limits.path_loss_timeout), streams, path);
        transport.initial_rtt(ACCEPT_INITIAL_RTT);
        config
            .transport_config(Arc::new(transport))
            .validation_token_config(tokens)
            .migration(false)
            .max_incoming(MAX_WAITING_HANDSHAKES)
            .incoming_buffer_size_total(MAX_WAITING_BYTES)
            .incoming_buffer_size(MAX_WAITING_HANDSHAKE_BYTES);
        Ok(config)
    }
}

/// The longest datagram that a connection takes; `None` if the peer takes none.
pub(crate) fn max_datagram_len(connection: &Connection) -> Option<usize> {
    Some(connection.max_datagram_size()?.min(MAX_DATAGRAM_LEN))
}

#[cfg(test)]
mod tests;
