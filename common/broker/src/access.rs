//! Applies changes to access rules and node attributes.
//!
//! The submodules handle related tasks:
//!
//! * `permits` keeps members up to date on their permissions.
//! * `passes` renews and expires passes, and locks users out.
//! * `absence` preserves a node's access state between sessions.
//! * `pacing` paces the delivery of permits and room updates.

mod absence;
mod pacing;
pub(crate) mod passes;
mod permits;

use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::access::{Action, Attributes, PassTerms, Rules};
use meetpoint_proto::wire::{Refusal, ServerMessage, TAKES_PERMITS};
use meetpoint_proto::{ClusterName, Code, NodeId};

use crate::Broker;
use crate::api::ConnId;
use crate::state::{Attestation, Authorization, Cluster};

impl Broker {
    /// Returns the owner of a node that is online or has recently left.
    #[must_use]
    pub fn owner_of(&self, cluster: &ClusterName, node: &NodeId) -> Option<String> {
        self.authorization(self.clusters.get(cluster)?, node)?.owner().map(str::to_owned)
    }

    pub(crate) fn has_rules(&self, conn: ConnId) -> bool {
        self.cluster_of(conn).is_some_and(|cluster| cluster.access.rules.is_some())
    }

    /// Returns the authorization of a node that is online or in its grace period.
    pub(crate) fn authorization<'a>(
        &'a self,
        cluster: &'a Cluster,
        node: &NodeId,
    ) -> Option<&'a Authorization> {
        match cluster.members.get(node) {
            Some(conn) => Some(&self.presence(*conn)?.access.authorization),
            None => cluster.access.absent.get(node)?.authorization.as_deref(),
        }
    }

    /// Whether a member may know of a node.
    pub(crate) fn may_know(&self, conn: ConnId, node: &NodeId) -> bool {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return false };
        let own = &presence.access.authorization;
        let is_known =
            |peer: &Authorization| own.shares_room(peer) || cluster.access.reaches(own, peer, false);
        cluster.access.rules.is_none()
            || presence.node == *node
            || self.authorization(cluster, node).is_some_and(is_known)
    }

    /// Checks a member's action at the server.
    pub(crate) fn authorize(&self, conn: ConnId, action: Action<'_>) -> Result<(), Refusal> {
        if let Some((presence, cluster)) = self.with_cluster(conn)
            && let Some(rules) = &cluster.access.rules
            && !rules.allows_at_server(&presence.access.authorization.subject, action)
        {
            return Err(Refusal::new(Code::AccessDenied).detail(format!("no access rule allows {action}")));
        }
        Ok(())
    }

    pub(crate) fn set_rules(&mut self, now: Instant, name: &ClusterName, rules: Option<Arc<Rules>>) {
        let Some(Cluster { access, members, directory, .. }) = self.clusters.get_mut(name) else { return };
        if access.rules.as_deref().map(Rules::document) == rules.as_deref().map(Rules::document) {
            return;
        }
        let has_rules = rules.is_some();
        let is_toggled = has_rules != access.rules.is_some();
        access.rules = rules;
        *directory = None;
        for authorization in access.absent.values_mut().filter_map(|absent| absent.authorization.as_mut()) {
            authorization.refresh(access.rules.as_deref());
        }
        if members.is_empty() && is_toggled {
            // The rules with which a broker starts do not end the recovery.
            return;
        }
        let members: Vec<ConnId> = members.values().copied().collect();
        access.outdated = if has_rules { members.clone() } else { Vec::new() };
        for &conn in &members {
            let Some((presence, cluster)) = self.with_cluster_mut(conn) else { continue };
            presence.access.authorization.refresh(cluster.access.rules.as_deref());
            if is_toggled {
                if presence.supports(TAKES_PERMITS) {
                    self.send(conn, ServerMessage::Rules { has_rules });
                }
                self.switch_directory(conn);
            }
            self.leave_forbidden_rooms(now, conn);
        }
        self.review_permits(now, name);
        self.update_listings(now, name);
        for conn in members {
            self.retry_own_requests(now, conn);
        }
    }

    pub(crate) fn attested(
        &mut self,
        now: Instant,
        conn: ConnId,
        attributes: Attributes,
        pass: Option<PassTerms>,
    ) {
        if let Some(presence) = self.presence_mut(conn) {
            let previous = presence.access.authorization.pass_for_peers();
            presence.access.authorization.pass = pass;
            let is_renewed = presence.access.authorization.pass_for_peers() != previous;

            self.update_member(now, conn, attributes);
            if is_renewed {
                // Peers that verify this node stop trusting it when their copy of the pass expires.
                self.update_room_entries(now, conn);
                self.announce(conn);
            }
            return;
        }
        if let Some(state) = self.conns.get_mut(&conn) {
            state.attestation = Some(Box::new(Attestation { attributes, pass }));
        }
    }

    pub(crate) fn set_attributes(
        &mut self,
        now: Instant,
        name: &ClusterName,
        node: NodeId,
        attributes: Attributes,
    ) {
        let Some(Cluster { access, members, .. }) = self.clusters.get_mut(name) else { return };
        if let Some(&conn) = members.get(&node) {
            return self.update_member(now, conn, attributes);
        }
        if let Some(authorization) =
            access.absent.get_mut(&node).and_then(|absent| absent.authorization.as_mut())
        {
            authorization.subject.set_attributes(attributes);
            authorization.refresh(access.rules.as_deref());
        }
        self.review_permits_of(now, name, node, true);
    }

    /// Applies a member's new attributes or pass.
    fn update_member(&mut self, now: Instant, conn: ConnId, attributes: Attributes) {
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return };
        let name = presence.cluster.clone();
        let node = presence.node;
        let is_changed = *presence.access.authorization.subject.attributes() != attributes;
        let mut viewers = if is_changed { cluster.viewers(presence) } else { Vec::new() };
        let authorization = &mut presence.access.authorization;
        cluster.access.remove_from_groups(authorization, conn);
        authorization.subject.set_attributes(attributes);
        authorization.refresh(cluster.access.rules.as_deref());
        cluster.access.add_to_groups(authorization, conn);
        if is_changed && cluster.access.rules.is_some() {
            viewers.extend(cluster.viewers(presence));
            viewers.sort_unstable();
            viewers.dedup();
            self.show_to(conn, viewers);
            self.update_listing(conn);
        }
        let has_left = self.leave_forbidden_rooms(now, conn);
        self.review_permits_of(now, &name, node, is_changed || has_left);
        if is_changed {
            self.update_room_entries(now, conn);
            self.retry_own_requests(now, conn);
            self.retry_waiting_for(now, conn);
        }
    }
}
