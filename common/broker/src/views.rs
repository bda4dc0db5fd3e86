//! Read-only queries about online members, for use by the I/O layer.

use std::iter::repeat_n;
use std::net::IpAddr;

use meetpoint_proto::{ClusterName, NetworkClass, NodeId};

use crate::api::{ConnId, PresenceView};
use crate::{Broker, Limits};

impl Broker {
    /// The number of members of all clusters.
    #[must_use]
    pub fn member_count(&self) -> usize {
        self.presences.len()
    }

    /// The class of each member of all clusters, and whether it can only be relayed.
    pub fn classes(&self) -> impl Iterator<Item = (Option<NetworkClass>, bool)> + '_ {
        let counts = &self.class_counts.0;
        let classified: usize = counts.iter().map(|(_, count)| count).sum();
        let classes =
            counts.iter().flat_map(|(found, count)| repeat_n((Some(found.class), found.relayed), *count));
        classes.chain(repeat_n((None, false), self.presences.len().saturating_sub(classified)))
    }

    /// The broker's limits.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// A present member.
    #[must_use]
    pub fn presence_of(&self, cluster: &ClusterName, node: &NodeId) -> Option<PresenceView> {
        let conn = *self.clusters.get(cluster)?.members.get(node)?;
        Some(self.presence(conn)?.view(self.conns.get(&conn)?))
    }

    /// The present member with this name or id.
    #[must_use]
    pub fn find(&self, cluster: &ClusterName, peer: &str) -> Option<PresenceView> {
        let conn = self.clusters.get(cluster)?.find(peer)?;
        Some(self.presence(conn)?.view(self.conns.get(&conn)?))
    }

    /// The member whose connection this is.
    #[must_use]
    pub fn member(&self, conn: ConnId) -> Option<NodeId> {
        self.presence(conn).map(|presence| presence.node)
    }

    /// Whether the operator has removed a node from a cluster whose home this server is.
    #[must_use]
    pub fn is_removed(&self, cluster: &ClusterName, node: &NodeId) -> bool {
        self.clusters
            .get(cluster)
            .is_some_and(|cluster| cluster.config.home.is_none() && cluster.revoked.contains_key(node))
    }

    /// The cluster of the member whose connection this is, and the address from which it has come.
    #[must_use]
    pub fn origin(&self, conn: ConnId) -> Option<(&ClusterName, IpAddr)> {
        Some((&self.presence(conn)?.cluster, self.conns.get(&conn)?.source.ip()))
    }

    /// How many nodes of a cluster are present, by a control connection or by their announcements.
    #[must_use]
    pub fn present(&self, cluster: &ClusterName) -> usize {
        self.clusters.get(cluster).map_or(0, |cluster| {
            cluster.members.len() + cluster.announcements.values().filter(|last| last.is_present()).count()
        })
    }
}
