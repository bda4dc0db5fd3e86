//! Gives HTTP handlers access to the state of the other servers in a replicated deployment.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use meetpoint_raft_types::ProcessResponse;
pub(crate) use meetpoint_raft_types::{Lag, RemoveError, ServerState};

use crate::addons;
use crate::http::listener::arrival::Arrival;
use crate::http::listener::handoff::Handoff;
use crate::types::warning::{Troubles, Warning};

/// The time in which another server must respond to a query about its process.
pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The path at which the leader takes the relayed bytes of another server. Clients can't request it.
pub(crate) const RELAY_USAGE_PATH: &str = "/relay-usage";

/// The other servers that share the registry, as this one knows them. Empty if it is the only server.
#[derive(Clone, Default)]
pub(crate) struct RaftGroup {
    pub(crate) handoff: Handoff<Arrival>,
    /// The links of the servers that hold control connections, this one included.
    #[cfg(feature = "replication")]
    pub(crate) control_links: Handoff<crate::http::control::link::ControlLink>,
    pub(crate) servers: Option<Arc<dyn Servers>>,
    /// The time since which no server leads.
    pub(crate) leaderless_since: Option<Instant>,
    pub(crate) troubles: Arc<Troubles>,
    pub(crate) addons: addons::Replicated,
}

impl RaftGroup {
    /// All servers. Empty if this is the only one.
    pub(crate) fn list(&self) -> Vec<ServerState> {
        self.servers.as_ref().map(|servers| servers.list()).unwrap_or_default()
    }

    /// Returns the warning about a server that does not respond or has not caught up.
    pub(crate) fn lag_warning(&self, server: &ServerState) -> Option<Warning> {
        let changes = match server.lag {
            Some(lag) if lag.is_caught_up || lag.changes == 0 => return None,
            Some(lag) => Some(lag.changes),
            // Only a leader hears from the other servers.
            None if self.leaderless_since.is_some() => return None,
            None => None,
        };

        Some(Warning::ServerBehind { name: server.name.clone(), changes })
    }
}

/// The operator's view of the servers, and the changes that an operator can make. Only the leader has the full view.
///
/// Used as a trait object: the compiler proves `Send` anew for each HTTP handler, and with the types of the consensus in the handlers'
/// state that took a third of this crate's build.
pub(crate) trait Servers: Send + Sync {
    fn list(&self) -> Vec<ServerState>;

    /// This server's id.
    fn own(&self) -> u64;

    /// This server's lag. Fails with `Unsupported` if the leader runs an earlier release.
    fn own_lag(&self) -> BoxFuture<'_, io::Result<Lag>>;

    /// The name of a server, unless it was removed.
    fn name(&self, server: u64) -> Option<String>;

    /// The ids of the other servers.
    fn others(&self) -> Vec<u64>;

    /// Whether a majority confirms that this server leads. If so, its registry has every acknowledged change.
    fn confirm(&self) -> BoxFuture<'_, bool>;

    /// Asks another server about its own process, at this path.
    fn ask_process<'a>(
        &'a self,
        server: u64,
        path: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, io::Result<ProcessResponse>>;

    /// Asks a server to shut down, so that its supervisor starts it again.
    fn restart<'a>(&'a self, server: &'a str) -> BoxFuture<'a, Result<(), RemoveError>>;

    /// Removes a server for good, by its name or its address.
    fn remove<'a>(&'a self, server: &'a str) -> BoxFuture<'a, Result<(), RemoveError>>;
}
