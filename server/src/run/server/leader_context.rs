//! Resources that a replicated server keeps across leader changes.

use std::net::TcpListener;
use std::sync::Arc;

use crate::addons;
use crate::config::token_history::TokenHistory;
use crate::http::state::raft_group::RaftGroup;
use crate::lifecycle::controls::Controls;
use crate::relay::RunningTurn;
use crate::store::Replicas;

/// The sockets, the relay and the consensus that a server brings along when it begins to lead.
#[derive(Clone)]
pub(crate) struct LeaderContext {
    /// The replicas that get each commit. `None` while no server leads and the registry is a local copy.
    pub(crate) replicas: Option<Arc<dyn Replicas>>,
    pub(crate) raft_group: RaftGroup,
    /// The port for clients stays open while the lead changes, so that none of them is refused.
    pub(crate) http: Arc<TcpListener>,
    /// The listener of `--metrics`.
    pub(crate) metrics: Option<Arc<TcpListener>>,
    pub(crate) addons: addons::Sockets,
    pub(crate) turn: RunningTurn,
    pub(crate) controls: Controls,
    pub(crate) token_history: Arc<TokenHistory>,
}
