//! State shared by all HTTP handlers, grouped by topic.

pub(crate) mod member;
pub(crate) mod missing_relay;
pub(crate) mod process_summary;
pub(crate) mod raft_group;

use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_relay::{ConnectionLimiter, RelayHandle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::api::status::StunPorts;
use super::api::{events, health};
use super::control::join_limiter::JoinLimiter;
use super::control::polling::PollingChannels;
use super::control::seed_links::Links;
use super::middleware::admin_networks::AdminNetworks;
use super::middleware::problem::{Problem, ProblemCode};
use super::middleware::{limit, plain};
use crate::addons::Addons;
use crate::config::{AccessLimits, RaftSecret};
use crate::lifecycle::controls::Controls;
use crate::net::addresses::AddressWatch;
use crate::net::gate::Gate;
use crate::net::identity::Identity;
use crate::seeds::seed_identity::SeedIdentity;
use crate::service::Service;
use crate::service::api_tokens::ApiTokens;
use crate::service::broker_channel::BrokerHandle;
use crate::service::programs::Programs;
use crate::telemetry::history::History;
use crate::telemetry::metrics::Metrics;
use crate::types::warning::Warning;
use member::Member;
use raft_group::RaftGroup;

/// Concurrent control connections whose node has not authenticated yet. A handshake takes a few round trips, so thousands pass
/// per second; each holds about 20 KB until the handshake's timeout at most.
const MAX_JOINING_CONNECTIONS: usize = 1024;
/// The same with several servers. After a failover the broker needs the hellos of a crowd, to take the awaited nodes first.
const MAX_JOINING_AT_LEADER: usize = 4096;
/// Concurrent downloads of programs, in all and from one source. Each holds a file and a buffer.
const MAX_DOWNLOADS: usize = 64;
const MAX_DOWNLOADS_PER_SOURCE: usize = 8;

/// The router's state: a shared reference to [`AppState`].
#[derive(Clone)]
pub(crate) struct App(Arc<AppState>);

/// The parts of the server that handlers use.
pub(crate) struct AppState {
    pub(crate) service: Arc<Service>,
    pub(crate) broker: BrokerHandle,
    pub(crate) addons: Addons,
    pub(crate) raft_group: RaftGroup,
    pub(crate) controls: Controls,
    pub(crate) member: Member,
    pub(crate) programs: Programs,
    pub(crate) links: Links,
    pub(crate) keys: Keys,
    pub(crate) stun: Stun,
    pub(crate) access: Access,
    pub(crate) diagnostics: Diagnostics,
    pub(crate) lifecycle: Lifecycle,
}

/// The server's own keys, and the tokens of its REST interface.
pub(crate) struct Keys {
    pub(crate) identity: Arc<Identity>,
    pub(crate) seed_identity: Arc<SeedIdentity>,
    pub(crate) api_tokens: Arc<ApiTokens>,
    pub(crate) raft_secret: Option<RaftSecret>,
}

impl Keys {
    /// Rejects a secret or password from a request if it is the secret of the replicated servers.
    pub(super) fn check_not_raft_secret(&self, given: Option<&str>) -> Result<(), Problem> {
        if self.raft_secret.as_ref().zip(given).is_some_and(|(secret, given)| secret.matches(given)) {
            let detail = "this value is already used for authentication between replicated \
                          servers; choose a different value";
            return Err(Problem::new(ProblemCode::RaftSecret, detail));
        }
        Ok(())
    }
}

/// The STUN and TURN server, and its addresses.
pub(crate) struct Stun {
    /// All shards, whether they relay or only answer STUN.
    pub(crate) machines: RelayHandle,
    pub(crate) is_relaying: bool,
    pub(crate) allows_turn_over_udp: bool,
    /// A STUN socket's address as the server itself reaches it, for readiness checks.
    pub(crate) probe_addr: SocketAddr,
    /// The ports that the public status shows.
    pub(crate) ports: StunPorts,
    pub(crate) addresses: AddressWatch,
}

/// Access control: limits on connections and requests, and trusted proxies.
pub(crate) struct Access {
    pub(super) max_nodes: usize,
    pub(super) max_connections: usize,
    /// Limits the HTTP connections of all listeners.
    pub(crate) gate: Gate,
    /// Limits the control connections whose nodes have not joined yet.
    pub(super) joining_connections: JoinLimiter,
    pub(super) polling: PollingChannels,
    /// Limits the downloads of programs.
    pub(super) downloads: Arc<ConnectionLimiter>,
    pub(super) rest: limit::RestLimiter,
    pub(super) admin_networks: AdminNetworks,
    /// Limits the signatures that are made and verified for callers that have not authenticated.
    pub(crate) unauthenticated: limit::UnauthenticatedLimiter,
    pub(crate) streams: events::Streams,
}

/// The sources of `/metrics`, `/readyz`, `/v1/history` and the warnings in `/v1/status`.
pub(crate) struct Diagnostics {
    pub(super) metrics: Metrics,
    pub(super) history: History,
    pub(super) start_warnings: Vec<Warning>,
    pub(super) readiness: health::Readiness,
    pub(super) plain: Arc<plain::PlainHttp>,
}

/// The stages of the service's shutdown.
pub(crate) struct Lifecycle {
    /// Owns the tasks of connections and requests.
    pub(crate) tasks: TaskTracker,
    /// Cancelled when the shutdown begins: no new connections are accepted, and running requests finish.
    pub(crate) shutdown: CancellationToken,
    /// Cancelled when the remaining connections are to be cut off.
    pub(crate) halt: CancellationToken,
}

impl App {
    pub(crate) fn new(state: AppState) -> Self {
        Self(Arc::new(state))
    }

    /// Returns the relays of this process: the STUN and TURN server, and the member relay if it
    /// has started.
    pub(crate) fn local_relays(&self) -> Vec<RelayHandle> {
        let mut relays = vec![self.stun.machines.clone()];
        relays.extend(self.links.linker.sites.member_relay.handle());
        relays
    }

    /// Runs a change to completion even if the client disconnects. Changes outside the registry (files, allocations, draining) need
    /// this; the registry's writer completes its transactions in any case.
    pub(crate) async fn finish<T, E>(
        &self,
        change: impl Future<Output = Result<T, E>> + Send + 'static,
    ) -> Result<T, Problem>
    where
        T: Send + 'static,
        E: Into<Problem> + Send + 'static,
    {
        let done = self.lifecycle.tasks.spawn(change).await;
        done.map_err(|_| {
            Problem::new(ProblemCode::Internal, "the operation was interrupted by an internal error")
        })?
        .map_err(Into::into)
    }
}

impl std::ops::Deref for App {
    type Target = AppState;

    fn deref(&self) -> &AppState {
        &self.0
    }
}

impl Stun {
    /// The relay; `None` if this server only answers STUN.
    pub(super) fn relay(&self) -> Option<&RelayHandle> {
        self.is_relaying.then_some(&self.machines)
    }
}

impl Access {
    pub(crate) fn new(limits: &AccessLimits, gate: Gate, is_replicated: bool) -> Self {
        let max_joining = if is_replicated { MAX_JOINING_AT_LEADER } else { MAX_JOINING_CONNECTIONS };
        Self {
            max_nodes: limits.max_nodes,
            max_connections: limits.max_connections,
            gate,
            joining_connections: JoinLimiter::new(max_joining, limits.joins_per_source),
            polling: PollingChannels::default(),
            downloads: ConnectionLimiter::new(MAX_DOWNLOADS, MAX_DOWNLOADS_PER_SOURCE),
            rest: limit::RestLimiter::new(limits),
            admin_networks: AdminNetworks(limits.admin_networks.clone()),
            unauthenticated: limit::UnauthenticatedLimiter::default(),
            streams: events::Streams::new(),
        }
    }
}

impl Diagnostics {
    pub(crate) fn new(metrics: Metrics, start_warnings: Vec<Warning>) -> Self {
        Self {
            metrics,
            start_warnings,
            history: History::default(),
            readiness: health::Readiness::default(),
            plain: Arc::default(),
        }
    }
}
