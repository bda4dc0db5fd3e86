//! Runs the server's shards, with one thread per core.
//!
//! Each [`shard`] has its own STUN state machine and sockets, and receives messages from the rest
//! of the server through its [`inbox`].
//!
//! The system calls are in [`system`]. On Linux they transfer many datagrams per call, and other
//! platforms use a portable fallback.
//!
//! Observed client addresses are sent to the broker over a bounded channel, so that a flood of
//! requests cannot exhaust memory. When the channel is full, observations are dropped. This is safe
//! because nodes repeat their Binding requests.

mod batch;
mod cross_shard;
mod handle;
mod inbox;
mod outbox;
mod query;
mod relay_sockets;
mod shard;
mod shared_sockets;
mod socket_types;
#[cfg_attr(target_os = "linux", path = "udp/linux/mod.rs")]
#[cfg_attr(not(target_os = "linux"), path = "udp/portable.rs")]
mod system;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_turn::{
    Config, Limits, Listener, ListenerId, ListenerRole, RelayConfig, ShardId, Shared, StreamListener,
    StunServer,
};
use meetpoint_xdp::KernelChannels;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::error;

use crate::addresses::as_seen;
use crate::keys::RelayKeys;
use crate::sockets::StunSocket;
use crate::stun_channel::{StunObservation, StunRequest};

pub use handle::RelayHandle;
#[cfg(test)]
pub(crate) use inbox::InboxReceiver;
pub(crate) use inbox::{Inbox, Inboxes, Message, ShardGone, StreamInput};
pub use query::{AllocationSnapshot, ShardState};
use shard::{ListenerSocket, Shard, ShardChannels};
pub(crate) use shared_sockets::SharedSockets;
use socket_types::SocketKind;

/// All shards, before their threads are started.
pub(crate) struct Shards {
    shards: Vec<Shard>,
    inboxes: Inboxes,
    requests: mpsc::Receiver<StunRequest>,
    stop_guard: StopGuard,
}

/// Stops all threads when it is dropped. The threads hold each other's inboxes, so none of them would notice by itself that the server has
/// ended.
struct StopGuard {
    stop: CancellationToken,
    inboxes: Inboxes,
}

impl Drop for StopGuard {
    fn drop(&mut self) {
        self.stop.cancel();
        self.inboxes.iter().for_each(Inbox::wake);
    }
}

/// The configuration that all shards share.
pub(crate) struct ShardConfig {
    pub(crate) external_ip: Option<IpAddr>,
    pub(crate) streams: Vec<StreamListener>,
    pub(crate) keys: watch::Receiver<RelayKeys>,
    pub(crate) relay: Option<RelayConfig>,
    pub(crate) turn_over_udp: bool,
    /// Each shard's part of the relay in the kernel. Empty if there is none.
    pub(crate) kernel: Vec<KernelChannels>,
    pub(crate) limits: Limits,
    pub(crate) seed: [u8; 32],
}

/// Why the STUN server can't start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StunError {
    /// The STUN machine refuses the configuration.
    #[error("invalid STUN server configuration: {0}")]
    Config(#[from] meetpoint_turn::ConfigError),
    /// The system can't wait for sockets.
    #[error("failed to set up the STUN server's sockets: {0}")]
    Socket(#[from] io::Error),
    /// A shared relay port cannot be opened.
    #[error(
        "failed to open UDP port {addr} for --relay-shared-ports: {error}; choose ports that neither \
         --stun, --stun-alt-port nor another program uses"
    )]
    SharedPort {
        /// The address of the port.
        addr: SocketAddr,
        /// The error that the system returned.
        error: io::Error,
    },
}

impl Shards {
    /// Makes as many shards as each listener has sockets.
    pub(crate) fn new(
        bound: Vec<StunSocket>,
        config: ShardConfig,
        observations: &mpsc::Sender<StunObservation>,
        requests: mpsc::Receiver<StunRequest>,
    ) -> Result<Self, StunError> {
        let ShardConfig { external_ip, streams, keys, relay, turn_over_udp, kernel, limits, seed } = config;
        let shares_ports = relay.as_ref().is_some_and(|relay| relay.shared_ports.is_some());
        let mut kernel = kernel.into_iter();
        let listeners = bound.iter().zip(0_u8..).map(|(socket, id)| Listener {
            id: ListenerId(id),
            role: socket.role,
            addr: as_seen_from_outside(socket.role, socket.addr, external_ip),
        });
        let RelayKeys { secrets, users, .. } = keys.borrow().clone();
        let config = Config {
            listeners: listeners.collect(),
            streams,
            realm: users.realm().to_owned(),
            secrets,
            limits,
            relay,
        };
        let mut shards = Vec::new();
        let mut inboxes = Vec::new();
        let mut receivers = Vec::new();
        let sockets_by_shard = by_shard(bound);
        for _ in &sockets_by_shard {
            let (inbox, messages) = Inbox::new()?;
            inboxes.push(inbox);
            receivers.push(messages);
        }
        let inboxes = Inboxes::new(inboxes);
        let stop = CancellationToken::new();
        let shared = Shared::new(&config, seed, Instant::now(), sockets_by_shard.len() as u8)?;
        for ((sockets, messages), id) in sockets_by_shard.into_iter().zip(receivers).zip(0..) {
            let mut machine = StunServer::shard(config.clone(), &shared, ShardId(id))?;
            machine.set_turn_over_udp(turn_over_udp);

            let channels = ShardChannels {
                messages,
                inboxes: inboxes.clone(),
                observations: observations.clone(),
                keys: keys.clone(),
                stop: stop.clone(),
            };
            shards.push(Shard::new(machine, sockets, kernel.next(), channels, shares_ports)?);
        }
        let stop_guard = StopGuard { stop, inboxes: inboxes.clone() };
        Ok(Self { shards, inboxes, requests, stop_guard })
    }

    /// The inboxes of all shards.
    pub(crate) fn inboxes(&self) -> Inboxes {
        self.inboxes.clone()
    }

    /// Starts the threads, and stops them when `stop` is cancelled or one of them ends. Returns after all have ended.
    pub(crate) async fn run(self, stop: &CancellationToken) {
        let Self { shards, inboxes, requests, stop_guard } = self;
        let any_end = CancellationToken::new();
        let (running, mut all_ended) = mpsc::channel::<()>(1);
        for (shard, index) in shards.into_iter().zip(0..) {
            // Both are dropped when the thread ends, even if it panics.
            let held = (any_end.clone().drop_guard(), running.clone());
            let thread = std::thread::Builder::new().name(format!("relay-{index}"));
            let started = thread.spawn(move || {
                let _held = held;
                shard.run();
            });
            if let Err(error) = started {
                error!(%error, "failed to spawn STUN server thread");
            }
        }
        drop(running);
        tokio::select! {
            () = stop.cancelled() => {}
            () = any_end.cancelled() => {}
            () = forward_requests(requests, &inboxes) => {}
        }
        drop(stop_guard);
        let _ = all_ended.recv().await;
    }
}

/// Passes the broker's requests on to the shards, in order.
async fn forward_requests(mut requests: mpsc::Receiver<StunRequest>, inboxes: &Inboxes) {
    while let Some(request) = requests.recv().await {
        // One shard sends a probe, but all shards have to know the introductions.
        let count = match request {
            StunRequest::DialBack { .. } => 1,
            StunRequest::Introduced { .. } | StunRequest::Ended { .. } => usize::MAX,
        };
        for inbox in inboxes.iter().take(count) {
            // Sending fails only if the shard's thread has ended, and then the server ends too.
            let _ = inbox.send(Message::Broker(request)).await;
        }
    }
    std::future::pending::<()>().await;
}

/// The sockets of each shard: one of each listener.
fn by_shard(bound: Vec<StunSocket>) -> Vec<Vec<ListenerSocket>> {
    // A server without UDP listeners still needs one shard.
    let mut shards = vec![Vec::new()];
    for listener in bound {
        let kind =
            SocketKind { is_ipv6: listener.addr.is_ipv6(), has_local: listener.addr.ip().is_unspecified() };
        for (index, socket) in listener.sockets.into_iter().enumerate() {
            if shards.len() <= index {
                shards.push(Vec::new());
            }
            if let Some(sockets) = shards.get_mut(index) {
                sockets.push(ListenerSocket { socket, kind });
            }
        }
    }
    shards
}

/// The address by which clients know a listener.
pub(crate) fn as_seen_from_outside(
    role: ListenerRole,
    addr: SocketAddr,
    external: Option<IpAddr>,
) -> SocketAddr {
    use ListenerRole::{AlternateAlt, AlternateMain, PrimaryAlt, PrimaryMain};
    match role {
        PrimaryMain | PrimaryAlt => as_seen(addr, external),
        AlternateMain | AlternateAlt => addr,
    }
}
