//! Reports the owner of each session to the service, which accounts for relay traffic.

use meetpoint_broker::Event;
use meetpoint_proto::{ClusterName, NodeId};

use super::BrokerTask;

impl BrokerTask {
    pub(super) fn update_accounts(&self, event: &Event) {
        match event {
            Event::Joined { cluster, node, .. } => self.report_owner(cluster, node),
            Event::Left { presence, .. } => self.service.node_accounts().close(*presence),
            _ => {}
        }
    }

    /// Reports a node's current owner, if the node is online.
    pub(super) fn report_owner(&self, cluster: &ClusterName, node: &NodeId) {
        if let Some((presence, owner)) = self.broker.session_owner(cluster, node) {
            self.service.set_session_owner(cluster, presence, owner);
        }
    }
}
