//! Tracks nodes that were rejected and have not joined since.
//!
//! Without this list, an operator could not distinguish a rejected node from one that is powered
//! off.
//!
//! The list is purely informational because it can be spoofed. Many rejections happen before a node
//! has proven ownership of its key, so anyone who knows an offline node's ID can add that node to
//! the list.

use std::net::IpAddr;
use std::ops::Bound;
use std::time::Instant;

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::wire::{Hello, Refusal};
use meetpoint_proto::{ClusterName, Code, NodeId, NodeName};

use crate::Broker;
use crate::api::{ConnId, RefusedView};
use crate::state::{Joining, Phase};

impl Broker {
    /// A node is refused at its hello.
    pub(crate) fn hello_refused(&mut self, now: Instant, conn: ConnId, hello: &Hello, refusal: &Refusal) {
        if let (Ok(cluster), Ok(name)) = (hello.cluster.parse(), hello.name.parse()) {
            self.note_refused(now, conn, &cluster, (hello.node_id, name, hello.ephemeral), refusal);
        }
    }

    /// A connection is refused. Notes the node, if it is known which one that is.
    pub(crate) fn conn_refused(&mut self, now: Instant, conn: ConnId, refusal: &Refusal) {
        let Some(state) = self.conns.get(&conn) else { return };
        let of_joining = |joining: &Joining| {
            (joining.cluster.clone(), (joining.hello.node_id, joining.name.clone(), joining.hello.ephemeral))
        };
        let (cluster, node) = match &state.phase {
            Phase::Greeting | Phase::Resuming(_) => return,
            // The sender is somebody else.
            Phase::Challenged(_) if refusal.code == Code::BadSignature => return,
            // The registry lists the nodes that wait.
            Phase::Admitting(_) if refusal.code == Code::ApprovalPending => return,
            // The operator has just removed the node, and knows.
            Phase::Member(_) if refusal.code == Code::Removed => return,
            Phase::Challenged(joining) | Phase::Admitting(joining) => of_joining(joining),
            Phase::Contending(contender) => of_joining(&contender.joining),
            Phase::Member(presence) => (
                presence.cluster.clone(),
                (presence.node, presence.name.clone(), presence.identity.is_ephemeral()),
            ),
        };
        self.note_refused(now, conn, &cluster, node, refusal);

        if refusal.code == Code::Unreachable {
            self.note_silent_join(now, conn);
        }
    }

    fn note_refused(
        &mut self,
        now: Instant,
        conn: ConnId,
        cluster: &ClusterName,
        (node, name, ephemeral): (NodeId, NodeName, bool),
        refusal: &Refusal,
    ) {
        let source: Option<IpAddr> = self.conns.get(&conn).map(|state| state.source.ip());
        if let (Some(cluster), Some(source)) = (self.clusters.get_mut(cluster), source) {
            let detail = refusal.detail.clone();
            let (code, since, last) = (refusal.code, now, now);
            cluster.refused.add(RefusedView { node, name, ephemeral, code, detail, source, since, last });
        }
    }

    /// A node that was refused and is not present, by its id.
    #[must_use]
    pub fn refused(&self, cluster: &ClusterName, node: &NodeId) -> Option<&RefusedView> {
        let cluster = self.clusters.get(cluster)?;
        cluster.refused.0.get(node).filter(|_| !cluster.members.contains_key(node))
    }

    /// The node with this name that was refused last.
    #[must_use]
    pub fn refused_by_name(&self, cluster: &ClusterName, name: &NodeName) -> Option<&RefusedView> {
        let refused = self.refused_after(cluster, None);
        let is_called = |refused: &&RefusedView| is_same_name(refused.name.as_str(), name.as_str());
        refused.filter(is_called).max_by_key(|refused| refused.last)
    }

    /// All refused nodes with an id above `after`, by id.
    pub fn refused_after(
        &self,
        cluster: &ClusterName,
        after: Option<NodeId>,
    ) -> impl Iterator<Item = &RefusedView> {
        let first = after.map_or(Bound::Unbounded, Bound::Excluded);
        let cluster = self.clusters.get(cluster).into_iter();
        cluster.flat_map(move |cluster| {
            let refused = cluster.refused.0.range((first, Bound::Unbounded));
            refused.filter(|(node, _)| !cluster.members.contains_key(node)).map(|(_, refused)| refused)
        })
    }
}
