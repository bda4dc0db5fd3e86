//! Reads and watches the state of a node, and converts it to JSON.
//!
//! Fields that also occur in [events](crate::events) have the same format there.

use meetpoint::{NodeState, Reachability, ServerState};
use serde_json::{Value, json};
use tokio::sync::{Mutex, watch};

use crate::endpoint::Endpoint;
use crate::failure::Failure;

/// The current state of a node, followed by its changes. It does not keep the node alive.
#[derive(Debug)]
pub struct States(Mutex<watch::Receiver<NodeState>>);

impl States {
    /// Waits for a state that has not been returned yet. This is cancel safe.
    ///
    /// A slow reader skips to the latest state. Returns `None` after the state `ended`.
    pub async fn next(&self) -> Option<Value> {
        let mut state = self.0.lock().await;
        state.changed().await.ok()?;
        Some(fields(&state.borrow_and_update()))
    }
}

impl Endpoint {
    /// Returns the node's current state.
    #[must_use]
    pub fn state(&self) -> Value {
        fields(&self.node.state().borrow())
    }

    /// Starts watching the node's state.
    #[must_use]
    pub fn states(&self) -> States {
        let mut state = self.node.state();
        state.mark_changed();
        States(Mutex::new(state))
    }

    /// Waits until the node [is upgraded](NodeState::is_upgraded), and returns that state. The
    /// future does not keep the node alive.
    ///
    /// # Errors
    /// [`Kind::NodeEnded`](crate::Kind::NodeEnded) if the node shuts down first.
    pub fn wait_until_upgraded(&self) -> impl Future<Output = Result<Value, Failure>> + Send + use<> {
        let mut state = self.node.state();
        let ending = self.ending.clone();

        async move {
            let upgraded = state.wait_for(NodeState::is_upgraded).await;
            upgraded.map(|state| fields(&state)).map_err(|_| ending.error())
        }
    }
}

fn fields(state: &NodeState) -> Value {
    let reason = match &state.server {
        ServerState::Disconnected { error } => Some(error),
        ServerState::Ended { reason } => Some(reason),
        _ => None,
    };

    json!({
        "server": state.server.as_str(),
        "reason": reason,
        "network": state.network,
        "reachability": state.reachability.map(Reachability::as_str),
        "public_address": state.reachability.and_then(Reachability::public_address),
        "nat": state.nat,
        "is_upgraded": state.is_upgraded(),
    })
}
