//! The *member relay*, which connects the members of clusters that have no TURN relay.
//!
//! Private clusters use it for web pages. Public clusters use it for all nodes, if the operator has
//! enabled that with one of their seeds.
//!
//! This is a second instance of the TURN server, without any sockets. It can only forward between
//! two nodes that the broker has introduced, so it needs neither configuration nor open ports. It
//! has its own secret, so its credentials are useless at a relay that can reach the internet.
//!
//! The relay starts when it is first needed. With replicated servers, it runs on the leader.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::join;
use meetpoint_proto::PresenceId;
use meetpoint_proto::wire::{MEMBER_RELAY_IP, MEMBER_RELAY_NAME, StunAccess};
use meetpoint_relay::{
    Addresses, Config, RelayHandle, RelayKeys, RelayServer, Sockets, StunChannels, TurnConfig,
};
use meetpoint_turn::{DEFAULT_PORTS, Limits, RelayLimits, RelayPolicy, Secret, Secrets, Users, node_user};
use parking_lot::Mutex;
use subtle::ConstantTimeEq as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::error;

use super::refusal_log;
use crate::net::identity::Identity;
use crate::util::clock::UnixMs;
use crate::util::random;

/// The member relay of a server, which may not have started yet.
#[derive(Default)]
pub(crate) struct MemberRelay {
    running: Mutex<Option<Running>>,
    /// The limits of the last reload, which replace those in the context.
    reloaded_limits: Mutex<Option<RelayLimits>>,
}

/// The parts of the server that the member relay needs in order to start.
pub(crate) struct MemberRelayContext {
    pub(crate) limits: Limits,
    pub(crate) identity: Arc<Identity>,
    pub(crate) http: SocketAddr,
    /// The keys of the TURN relay. Only their revocations and quotas apply to the member relay.
    pub(crate) turn_keys: watch::Receiver<RelayKeys>,
    pub(crate) tasks: TaskTracker,
    pub(crate) shutdown: CancellationToken,
}

#[derive(Clone)]
struct Running {
    secrets: Secrets,
    handle: RelayHandle,
}

impl MemberRelay {
    /// Starts the relay, and returns its channels to the broker.
    pub(crate) fn start(
        &self,
        context: &MemberRelayContext,
    ) -> Result<StunChannels, Box<dyn std::error::Error>> {
        let secrets = Secrets::new(vec![Secret::new(&random::bytes::<32>()?)?])?;
        let restrictions = Arc::clone(&context.turn_keys.borrow().restrictions);
        let keys =
            watch::Sender::new(RelayKeys { secrets: secrets.clone(), users: Users::default(), restrictions });

        // Holding the lock until the relay is running ensures that no reload is missed.
        let reloaded_limits = self.reloaded_limits.lock();
        let mut limits = context.limits;
        limits.relay = reloaded_limits.unwrap_or(limits.relay);

        let config = Config {
            turn: Some(TurnConfig {
                ports: DEFAULT_PORTS,
                shared_ports: None,
                own_listeners: Vec::new(),
                allow: Vec::new(),
                deny: Vec::new(),
                in_kernel: false,
                over_udp: false,
                over_http: true,
            }),
            http: context.http,
            limits,
            tls: context.identity.server_config(&[])?,
            trusted_proxies: Vec::new(),
            keys: keys.subscribe(),
            addresses: watch::channel(Addresses { external: None, relay: vec![MEMBER_RELAY_IP] }).1,
            seed: random::bytes()?,
        };

        let (server, channels) = RelayServer::new(Sockets::default(), config)?;
        *self.running.lock() = Some(Running { secrets, handle: server.handle() });

        let refusals = refusal_log::run(server.handle());
        let restrictions = copy_restrictions(context.turn_keys.clone(), keys);
        let run = server.run(context.tasks.clone(), context.shutdown.clone(), context.shutdown.clone());
        context.tasks.spawn(async move {
            let outcome = tokio::select! {
                outcome = run => outcome,
                _ = join(refusals, restrictions) => Ok(()),
            };
            if let Err(error) = outcome {
                error!(%error, "member relay failed; it will restart when a node needs it");
            }
        });
        Ok(channels)
    }

    /// Changes the quotas and rates, whether or not the relay has started.
    pub(crate) async fn set_limits(&self, limits: RelayLimits) {
        *self.reloaded_limits.lock() = Some(limits);

        if let Some(handle) = self.handle() {
            let policy = RelayPolicy { limits, allow: Vec::new(), deny: Vec::new(), draining: None };
            handle.set_policy(&policy).await;
        }
    }

    /// Returns the relay, unless it has not started.
    pub(crate) fn handle(&self) -> Option<RelayHandle> {
        self.running.lock().as_ref().map(|running| running.handle.clone())
    }

    /// Issues a credential for a session. Returns `None` if the relay has not started.
    pub(crate) fn issue(&self, now: UnixMs, presence: &PresenceId, until_unix_s: u64) -> Option<StunAccess> {
        let Running { secrets, .. } = self.running.lock().clone()?;
        let (username, password) = secrets.mint(&node_user(presence), until_unix_s);
        let stream_nonce = Some(secrets.stream_nonce(&username, now.unsigned() / 1000));

        Some(StunAccess {
            username,
            password,
            stream_nonce,
            relay: vec![MEMBER_RELAY_IP],
            ..StunAccess::default()
        })
    }

    /// Adds the password for the username in `access`, unless the relay has not started.
    pub(crate) fn add_password(&self, now: UnixMs, access: &mut StunAccess) {
        let Some(Running { secrets, .. }) = self.running.lock().clone() else { return };

        access.password = secrets.password(&access.username);
        access.stream_nonce = Some(secrets.stream_nonce(&access.username, now.unsigned() / 1000));
    }

    /// Returns the relay if `login` selects it and contains one of its credentials. The relay
    /// itself checks whether that credential has expired.
    pub(crate) fn authorize(&self, login: &str) -> Option<RelayHandle> {
        let credential = login.strip_prefix(MEMBER_RELAY_NAME)?.strip_prefix(' ')?;
        let (username, password) = credential.split_once(' ')?;
        let Running { secrets, handle } = self.running.lock().clone()?;

        bool::from(secrets.password(username).as_bytes().ct_eq(password.as_bytes())).then_some(handle)
    }
}

/// Keeps the restrictions in `to` equal to those in `from`.
async fn copy_restrictions(mut from: watch::Receiver<RelayKeys>, to: watch::Sender<RelayKeys>) {
    while from.changed().await.is_ok() {
        let restrictions = Arc::clone(&from.borrow_and_update().restrictions);
        to.send_modify(|keys| keys.restrictions = restrictions);
    }
}
