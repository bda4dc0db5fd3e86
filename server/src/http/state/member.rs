//! The identity of the local node when the server is embedded in a node's process.

use std::sync::{Arc, OnceLock};

use meetpoint_proto::{NodeId, NodeName};

/// The identity of the node that embeds this server. `GET /node/info` shows it instead of the server's.
#[derive(Debug, Clone, Default)]
pub struct Member(Arc<OnceLock<(NodeId, NodeName)>>);

impl Member {
    /// Sets the node's id and name. Only the first call has an effect.
    pub fn set(&self, id: NodeId, name: NodeName) {
        // A program is one node, so a second call has nothing new.
        let _ = self.0.set((id, name));
    }

    pub(crate) fn get(&self) -> Option<&(NodeId, NodeName)> {
        self.0.get()
    }
}
