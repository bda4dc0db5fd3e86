//! Configures and starts the STUN and TURN server and runs its components concurrently.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::{AddressClass, addr};
use meetpoint_turn::{Cidr, Limits, ListenerId, ListenerRole, RelayConfig, RelayIp, StreamListener};
use meetpoint_xdp::KernelChannels;
use rustls::ServerConfig;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use crate::addresses::Addresses;
use crate::adopted::Adopted;
use crate::keys::RelayKeys;
use crate::sockets::{Sockets, StunSocket};
use crate::stream::{self, ListenerContext, Streams};
use crate::stun_channel::{STUN_QUEUE, StunChannels};
use crate::udp::{self, Inboxes, Message, RelayHandle, ShardConfig, Shards, SharedSockets, StunError};

/// The delay before another attempt to open the shared ports on a new address.
const REBIND_INTERVAL: Duration = Duration::from_secs(2);

/// The configuration of a [`RelayServer`].
pub struct Config {
    /// `None`: the server answers STUN only.
    pub turn: Option<TurnConfig>,
    /// The HTTP listener, whose connections may be [adopted](RelayHandle::adopt).
    pub http: SocketAddr,
    /// The budgets of STUN responses and the quotas of the relay.
    pub limits: Limits,
    /// The certificate and the versions of TLS. The server sets the ALPN protocols itself.
    pub tls: Arc<ServerConfig>,
    /// The networks whose connections may begin with a header of the PROXY protocol.
    pub trusted_proxies: Vec<Cidr>,
    /// The keys for credentials. A change applies to the next request.
    pub keys: watch::Receiver<RelayKeys>,
    /// The server's addresses. A change is passed on to all shards.
    pub addresses: watch::Receiver<Addresses>,
    /// A secret random seed for nonces, ports and hash tables.
    pub seed: [u8; 32],
}

/// The ports of relayed addresses, and the peers that clients may reach.
#[derive(Debug, Clone)]
pub struct TurnConfig {
    /// The ports of relayed addresses.
    pub ports: RangeInclusive<u16>,
    /// The ports that all allocations share, if any. They replace [`Self::ports`].
    pub shared_ports: Option<RangeInclusive<u16>>,
    /// The program's other listeners, to which nothing is relayed.
    pub own_listeners: Vec<SocketAddr>,
    /// Peers that are allowed although the built-in rules forbid them.
    pub allow: Vec<Cidr>,
    /// Peers that are always forbidden.
    pub deny: Vec<Cidr>,
    /// Relay busy channels in the kernel where that is possible. The log says where, or why not.
    pub in_kernel: bool,
    /// Whether clients can use TURN over UDP.
    pub over_udp: bool,
    /// Whether connections from the HTTP listener are [adopted](RelayHandle::adopt).
    pub over_http: bool,
}

/// The part of a running server that ended by itself. All other parts are stopped with it.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A shard's thread panicked or did not start.
    #[error("STUN server thread exited unexpectedly")]
    Shard,
    /// The runtime refused a TCP listener, or its task panicked.
    #[error("STUN server TCP listener failed: {0}")]
    Listener(#[source] io::Error),
}

/// A STUN and TURN server that is ready to run.
pub struct RelayServer {
    shards: Shards,
    streams: Streams,
    adopted: Option<mpsc::Sender<Adopted>>,
    listeners: Listeners,
    shared: Option<SharedSockets>,
    addresses: watch::Receiver<Addresses>,
}

impl RelayServer {
    /// Makes a server, and the channels between it and the broker. Nothing is answered before [`Self::run`].
    ///
    /// # Errors
    /// [`StunError`]; the sockets are closed.
    pub fn new(sockets: Sockets, config: Config) -> Result<(Self, StunChannels), StunError> {
        let Config { mut turn, http, limits, tls, trusted_proxies, keys, mut addresses, seed } = config;
        let now = addresses.borrow_and_update().clone();
        let mut shared = turn.as_ref().and_then(|turn| turn.shared_ports.clone()).map(SharedSockets::new);
        if let Some(shared) = &mut shared {
            shared.bind(now.relay_ips())?;
        }

        let udp = sockets.udp_addrs();
        if udp.is_empty()
            && let Some(turn) = &mut turn
        {
            // With shared ports, a node's allocation has no socket. This port is never opened.
            turn.shared_ports.get_or_insert(1..=1);
        }

        let mut streams = Streams::new(sockets.streams, ListenerId(udp.len() as u8), tls, trusted_proxies);
        let (adopted, http) = streams.adopt_from(http);
        let adopted = turn.as_ref().is_none_or(|turn| turn.over_http).then_some(adopted);
        let listeners = Listeners { udp, streams: [streams.listeners(), http].concat() };
        let in_kernel = turn.as_ref().is_some_and(|turn| turn.in_kernel);
        let kernel = if in_kernel { kernel_relay(&sockets.udp, addresses.clone()) } else { Vec::new() };
        let max_offloads = kernel.first().map_or(0, KernelChannels::capacity);
        let config = ShardConfig {
            external_ip: now.external,
            streams: stream::as_seen_from_outside(&listeners.streams, now.external),
            keys,
            turn_over_udp: turn.as_ref().is_none_or(|turn| turn.over_udp),
            relay: turn.map(|turn| turn.with_addresses(&now, max_offloads)),
            kernel,
            limits,
            seed,
        };
        let (observation_sender, observations) = mpsc::channel(STUN_QUEUE);
        let (requests, request_receiver) = mpsc::channel(STUN_QUEUE);
        let shards = Shards::new(sockets.udp, config, &observation_sender, request_receiver)?;
        Ok((
            Self { shards, streams, adopted, listeners, shared, addresses },
            StunChannels { observations, requests },
        ))
    }

    /// A handle for queries and commands, which are answered while the server runs.
    #[must_use]
    pub fn handle(&self) -> RelayHandle {
        RelayHandle::new(self.shards.inboxes(), self.adopted.clone())
    }

    /// Serves until `stop` is cancelled. `stop_streams` ends TCP and TLS earlier: no connection is accepted any more, and each open one
    /// ends after its pending responses. The tasks of the connections belong to `tasks`.
    ///
    /// # Errors
    /// A part of the server has ended by itself.
    pub async fn run(
        self,
        tasks: TaskTracker,
        stop_streams: CancellationToken,
        stop: CancellationToken,
    ) -> Result<(), RunError> {
        let Self { shards, streams, listeners, shared, addresses, .. } = self;
        let inboxes = shards.inboxes();
        let context = ListenerContext { inboxes: shards.inboxes(), tasks, stop: stop_streams };
        tokio::select! {
            () = shards.run(&stop) => if stop.is_cancelled() { Ok(()) } else { Err(RunError::Shard) },
            // The shards keep running if the listeners stop without an error.
            Err(error) = streams.run(context) => Err(RunError::Listener(error)),
            never = keep_shared_ports_open(shared, addresses.clone(), &inboxes) => match never {},
            never = forward_addresses(addresses, &listeners, &inboxes) => match never {},
        }
    }
}

/// Starts the relay in the kernel, and returns each shard's part of it. Returns none if it can't start.
fn kernel_relay(udp: &[StunSocket], addresses: watch::Receiver<Addresses>) -> Vec<KernelChannels> {
    let config = meetpoint_xdp::Config {
        listeners: udp.iter().map(|listener| listener.addr).collect(),
        shards: udp.first().map_or(1, |listener| listener.sockets.len()),
        relay_ips: Box::new(move || addresses.borrow().relay.clone()),
    };
    meetpoint_xdp::start(config).unwrap_or_else(|error| {
        warn!("kernel relaying is unavailable; falling back to user space: {error}");
        Vec::new()
    })
}

impl TurnConfig {
    /// The machine's configuration for a server with these addresses.
    fn with_addresses(self, addresses: &Addresses, max_offloads: usize) -> RelayConfig {
        let Self { ports, shared_ports, own_listeners, allow, deny, .. } = self;
        let [ipv4, ipv6] = addresses.relay_ips();
        for RelayIp { seen, .. } in [ipv4, ipv6].into_iter().flatten() {
            if addr::classify(seen) != AddressClass::Public {
                debug!(%seen, "relayed addresses are not public");
            }
        }
        let own_ips = addresses.own_ips();
        RelayConfig {
            ipv4,
            ipv6,
            ports: shared_ports.is_none().then_some(ports),
            own_ips,
            own_listeners,
            allow,
            deny,
            // This is an option of the socket, so it cannot be set for one client of a shared port.
            dont_fragment: shared_ports.is_none(),
            shared_ports,
            max_offloads,
        }
    }
}

/// All listeners, with the addresses that they are bound to.
struct Listeners {
    udp: Vec<(ListenerRole, SocketAddr)>,
    streams: Vec<StreamListener>,
}

impl Listeners {
    /// The addresses that the machines use while the server has the addresses `now`.
    fn addresses(&self, now: &Addresses) -> meetpoint_turn::Addresses {
        let udp = self.udp.iter().map(|(role, addr)| udp::as_seen_from_outside(*role, *addr, now.external));
        let streams = stream::as_seen_from_outside(&self.streams, now.external);
        meetpoint_turn::Addresses {
            listeners: udp.chain(streams.iter().map(|listener| listener.addr)).collect(),
            relays: now.relay_ips(),
            own_ips: now.own_ips(),
        }
    }
}

/// Passes each change of the server's addresses on to all shards.
async fn forward_addresses(
    mut addresses: watch::Receiver<Addresses>,
    listeners: &Listeners,
    inboxes: &Inboxes,
) -> Infallible {
    while addresses.changed().await.is_ok() {
        let now = listeners.addresses(&addresses.borrow_and_update());
        for inbox in inboxes.iter() {
            // Sending fails only if the shard's thread has ended, and then the server ends too.
            let _ = inbox.send(Message::Addresses(Box::new(now.clone()))).await;
        }
    }
    std::future::pending().await
}

/// Gives the shards the sockets of the shared ports, and new ones whenever the relay's address
/// changes.
async fn keep_shared_ports_open(
    shared: Option<SharedSockets>,
    mut addresses: watch::Receiver<Addresses>,
    inboxes: &Inboxes,
) -> Infallible {
    let Some(mut shared) = shared else { std::future::pending::<!>().await };

    loop {
        let bound = shared.bind(addresses.borrow_and_update().relay_ips());
        shared.distribute(inboxes).await;

        if let Err(error) = bound {
            warn!("{error}");
            tokio::time::sleep(REBIND_INTERVAL).await;
        } else if addresses.changed().await.is_err() {
            std::future::pending::<!>().await;
        }
    }
}
