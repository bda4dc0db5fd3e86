//! STUN and TURN over TCP and TLS (RFC 8489, sections 6.2.2 and 6.2.3; RFC 8656, section 3.1).
//!
//! The state machine in `meetpoint_turn` works with datagrams, so this module splits each
//! connection into frames and treats every frame as one datagram. The frames are sent to the inbox
//! of the connection's shard, and the shard's responses are written back in batches.
//!
//! As in coturn, every port accepts both plain and TLS connections, because some clients use plain
//! TCP on the TLS port or vice versa. The protocol is detected from the first byte. Disabling TCP
//! or TLS closes its port and also disables it on the other port.
//!
//! * `accept` accepts connections and performs a TLS handshake if the client starts one.
//! * `limiter` enforces the connection limits.
//! * `connection` reads from and writes to a connection.
//! * `frames` finds the frame boundaries.
//!
//! Apart from frame boundaries, this module knows nothing about STUN. In particular, it does not
//! track whether a client has an allocation.
//!
//! # Invariants
//!
//! * A shard never waits for a connection. If a client cannot keep up, its
//!   [queue](meetpoint_io::frame_queue) drops relayed data, just as a router would.
//! * Shards apply backpressure to connections. A connection stops reading while its shard's inbox
//!   is full, so TCP flow control slows the client down.
//! * Each `Opened` is followed by exactly one `Closed`, regardless of why the connection closes.
//! * Unauthenticated clients can only hold a limited number of resources, and only for a limited
//!   time.

mod accept;
mod connection;
mod frames;
mod limiter;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use meetpoint_turn::{Cidr, ListenerId, StreamListener};
use rustls::ServerConfig;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::addresses::as_seen;
use crate::adopted::Adopted;
use crate::sockets::{StreamKind, StreamSocket};
use crate::udp::Inboxes;

use accept::{Acceptor, Port, Shared};
pub use connection::STALL_TIMEOUT;
use limiter::StreamLimits;

/// The first byte of a connection that begins with a TLS handshake: the content type of its record (RFC 8446, section 5.1).
pub const TLS_HANDSHAKE: u8 = 0x16;
/// The first byte of a connection that begins with a request of STUN or TURN (RFC 7983, section 7).
pub const STUN_REQUEST: u8 = 0;
/// The ALPN protocol of TURN.
pub const TURN_ALPN: &[u8] = b"stun.turn";
/// The ALPN protocol of STUN without TURN (RFC 7443, section 3).
pub const STUN_ALPN: &[u8] = b"stun.nat-discovery";
/// Adopted connections that wait for their task.
const ADOPTION_QUEUE: usize = 64;
/// The ALPN protocols that a client may offer (RFC 7443, section 3). If this listener is reachable
/// on port 443, certificate authorities also validate the server here (RFC 8737).
const ALPN_PROTOCOLS: [&[u8]; 3] = [TURN_ALPN, STUN_ALPN, b"acme-tls/1"];

/// The listeners for TCP and TLS, before they accept connections.
pub(crate) struct Streams {
    sockets: Vec<StreamSocket>,
    first: ListenerId,
    tls: Arc<ServerConfig>,
    trusted_proxies: Vec<Cidr>,
    limits: StreamLimits,
    adopted: Option<(Port, mpsc::Receiver<Adopted>)>,
}

/// The parts of the server that the listeners and their connections need.
pub(crate) struct ListenerContext {
    /// The shards.
    pub(crate) inboxes: Inboxes,
    /// Owns the tasks of the connections.
    pub(crate) tasks: TaskTracker,
    /// Cancelled when the server ends. Then no connections are accepted, and the open ones end after their pending responses.
    pub(crate) stop: CancellationToken,
}

/// The listeners with the addresses by which clients know them. Behind a 1:1 NAT that is the external one for the first address
/// of a family, whatever the port.
pub(crate) fn as_seen_from_outside(
    bound: &[StreamListener],
    external: Option<IpAddr>,
) -> Vec<StreamListener> {
    let seen = |listener: &StreamListener| {
        let is_alike = |other: &&StreamListener| {
            other.transport == listener.transport && other.addr.is_ipv4() == listener.addr.is_ipv4()
        };
        let is_first = bound.iter().find(is_alike).is_some_and(|first| first.addr.ip() == listener.addr.ip());
        StreamListener { addr: as_seen(listener.addr, external.filter(|_| is_first)), ..*listener }
    };
    bound.iter().map(seen).collect()
}

impl Streams {
    /// The listeners' ids are `first` and the numbers after it. Connections from `trusted_proxies` may begin with a header of the PROXY
    /// protocol.
    pub(crate) fn new(
        sockets: Vec<StreamSocket>,
        first: ListenerId,
        mut tls: Arc<ServerConfig>,
        trusted_proxies: Vec<Cidr>,
    ) -> Self {
        Arc::make_mut(&mut tls).alpn_protocols = ALPN_PROTOCOLS.map(<[u8]>::to_vec).into();
        Self { sockets, first, tls, trusted_proxies, limits: StreamLimits::default(), adopted: None }
    }

    /// Also serves connections of the HTTP listener. Returns their queue, and one listener for each
    /// transport. These follow [`Self::listeners`].
    pub(crate) fn adopt_from(&mut self, addr: SocketAddr) -> (mpsc::Sender<Adopted>, Vec<StreamListener>) {
        let tcp = ListenerId(self.first.0 + self.listeners().len() as u8);
        let tls = ListenerId(tcp.0 + 1);

        let (sender, queue) = mpsc::channel(ADOPTION_QUEUE);
        self.adopted = Some((Port { kind: StreamKind::Tcp, listener: tcp, other: Some(tls) }, queue));

        let listener = |id, kind: StreamKind| StreamListener { id, transport: kind.into(), addr };
        (sender, vec![listener(tcp, StreamKind::Tcp), listener(tls, StreamKind::Tls)])
    }

    /// The listeners for the machine's configuration, with their bound addresses: first one for each socket's own transport, then one for
    /// each socket's other transport.
    pub(crate) fn listeners(&self) -> Vec<StreamListener> {
        let of_ports = self.sockets.iter().map(|socket| (socket.kind, socket.addr));
        let others = self.sockets.iter().map(|socket| (socket.kind.other(), socket.addr));
        let ids = (self.first.0..).map(ListenerId);
        let listener =
            |(id, (kind, addr)): (_, (StreamKind, _))| StreamListener { id, transport: kind.into(), addr };
        ids.zip(of_ports.chain(others)).map(listener).collect()
    }

    /// The listeners of each socket.
    fn ports(&self) -> Vec<Port> {
        let count = self.sockets.len() as u8;
        let port = |(id, socket): (u8, &StreamSocket)| {
            let is_on = self.sockets.iter().any(|other| other.kind != socket.kind);
            Port {
                kind: socket.kind,
                listener: ListenerId(id),
                other: is_on.then_some(ListenerId(id + count)),
            }
        };
        (self.first.0..).zip(&self.sockets).map(port).collect()
    }

    /// Accepts connections until the context says to stop.
    ///
    /// # Errors
    /// The async runtime refuses a socket, or a listener's task has panicked.
    pub(crate) async fn run(self, context: ListenerContext) -> io::Result<()> {
        let stop = context.stop.clone();
        let ports = self.ports();
        let shared = Arc::new(Shared::new(context, self.tls, self.trusted_proxies, self.limits));
        let mut accepting = JoinSet::new();
        for (port, StreamSocket { socket, .. }) in ports.into_iter().zip(self.sockets) {
            let socket = tokio::net::TcpListener::from_std(socket)?;
            let acceptor = Acceptor { socket, port, shared: Arc::clone(&shared) };
            accepting.spawn(acceptor.run());
        }
        if let Some((port, queue)) = self.adopted {
            accepting.spawn(shared.adopt_all(port, queue));
        }
        tokio::select! {
            // Without any listener this is the only thing to wait for.
            () = stop.cancelled() => Ok(()),
            Some(ended) = accepting.join_next() => ended.map_err(io::Error::from),
        }
    }
}

#[cfg(test)]
mod tests;
