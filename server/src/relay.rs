//! Starts and runs the STUN and TURN server from `meetpoint_relay`.
//!
//! This module builds the relay configuration from the flags and converts relay errors. In a
//! replicated deployment, every server runs its own relay at all times, so a leader change does not
//! interrupt relayed traffic.

pub(crate) mod fleet;
pub(crate) mod members;
mod refusal_log;
pub(crate) mod seed_link;
mod sockets;

use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_broker::{RelayAccess, Site};
use meetpoint_relay::{
    Config, RelayHandle, RelayKeys, RelayServer, RunError, StunChannels, StunError, TurnConfig,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::error;

use crate::config::ServeConfig;
use crate::net::addresses::AddressWatch;
use crate::net::identity::{Identity, IdentityError};
use crate::util::random;

pub(crate) use sockets::{ListenAddrs, TurnSockets};

/// The STUN and TURN server, before it runs.
pub(crate) struct TurnServer {
    server: RelayServer,
    application_secrets: Vec<meetpoint_turn::Secret>,
    addresses: AddressWatch,
}

/// Why the STUN and TURN server can't start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Stun(#[from] StunError),
    #[error(transparent)]
    Random(#[from] getrandom::Error),
}

/// The interfaces of the STUN and TURN server that the broker and REST use.
pub(crate) struct TurnEnds {
    pub(crate) handle: RelayHandle,
    /// How nodes reach the relay.
    pub(crate) relay: RelayAccess,
    pub(crate) channels: StunChannels,
}

/// A STUN and TURN server that runs already. Clones refer to the same server.
#[derive(Clone)]
pub(crate) struct RunningTurn {
    pub(crate) listen_addrs: ListenAddrs,
    pub(crate) handle: RelayHandle,
    /// Opens the channels to this server's broker, when this server becomes the leader.
    pub(crate) connect: Arc<dyn Fn() -> StunChannels + Send + Sync>,
    pub(crate) addresses: AddressWatch,
}

impl RunningTurn {
    /// Connects the STUN and TURN server to this server's broker, when this server becomes the leader.
    pub(crate) fn lead(self) -> TurnEnds {
        let relay = self.site().relay;
        let Self { handle, connect, .. } = self;
        TurnEnds { handle, relay, channels: connect() }
    }

    /// The current STUN and relay addresses for nodes that connect to this server.
    pub(crate) fn site(&self) -> Site {
        let now = self.addresses.now();
        Site {
            stun: self.listen_addrs.stun_servers(now.external),
            relay: self.listen_addrs.relay_access(&now),
        }
    }
}

impl TurnServer {
    /// Credentials are checked with the newest `keys`. Nothing is relayed to `http`, the address of the HTTP listener.
    pub(crate) fn new(
        config: &ServeConfig,
        http: SocketAddr,
        sockets: TurnSockets,
        identity: &Arc<Identity>,
        keys: watch::Receiver<RelayKeys>,
        addresses: &AddressWatch,
    ) -> Result<(Self, TurnEnds), RelayError> {
        let relay = sockets.listen_addrs().relay_access(&addresses.now());
        let turn = config.relay.as_ref().map(|settings| TurnConfig {
            ports: settings.ports.first..=settings.ports.last,
            shared_ports: settings.shared_ports.map(|ports| ports.first..=ports.last),
            own_listeners: vec![http],
            allow: settings.allow.clone(),
            deny: settings.deny.clone(),
            in_kernel: settings.in_kernel,
            over_udp: config.allows_turn_over_udp(),
            over_http: config.allows_turn_over_http(),
        });
        let application_secrets = config.relay_auth.load_secrets();
        let config = Config {
            turn,
            http,
            limits: config.stun_limits,
            tls: identity.server_config(&[])?,
            trusted_proxies: config.access_limits.trusted_proxies.clone(),
            keys,
            addresses: addresses.subscribe(),
            seed: random::bytes()?,
        };
        let (server, channels) = RelayServer::new(sockets.0, config)?;
        let ends = TurnEnds { handle: server.handle(), relay, channels };
        Ok((Self { server, application_secrets, addresses: addresses.clone() }, ends))
    }
}

/// Serves until `hard` is cancelled, and ends TCP and TLS at `soft`. If a part ends by itself, returns its name. `None` stands for a server
/// that runs already; then this only waits for `hard`.
pub(crate) async fn run(
    turn: Option<TurnServer>,
    tasks: TaskTracker,
    soft: CancellationToken,
    hard: CancellationToken,
) -> &'static str {
    let Some(TurnServer { server, application_secrets, addresses }) = turn else {
        hard.cancelled().await;
        return "STUN server";
    };

    server.handle().set_application_secrets(&application_secrets).await;
    let refusals = refusal_log::run(server.handle());
    tokio::select! {
        ended = server.run(tasks, soft, hard) => match ended {
            Ok(()) | Err(RunError::Shard) => "STUN server",
            Err(RunError::Listener(error)) => {
                error!(%error, "STUN server TCP listener failed");
                "STUN TCP listener"
            }
        },
        () = refusals => "STUN server",
        () = addresses.run() => "address watcher",
    }
}
