//! Per-member views of the peer directory, for clusters that have access rules.
//!
//! A member's view is called its *listing*. The candidates for a listing are the nodes in the
//! directory and the nodes in the member's *groups*. A group consists of the nodes with the same
//! owner, or with the same tag if a `same-tag` selector covers it. All these sets are bounded, so a
//! change never requires evaluating every pair of nodes.
//!
//! A candidate is listed if the rules allow the member to reach it. Access that depends on sharing
//! a room does not count.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::ClusterName;
use meetpoint_proto::wire::{PeerInfo, ServerMessage, encode};

use crate::Broker;
use crate::api::{ConnId, Output};
use crate::membership::directory::pages;
use crate::state::{Cluster, Presence, Timer};

/// The nodes of a larger group are listed only if they are in the directory.
const MAX_LISTED_OF_GROUP: usize = 100;
/// The maximum number of nodes in a group that are notified when one of them changes.
const MAX_VIEWERS_OF_GROUP: usize = 1_024;
/// New rules reach the listings in steps, so that the broker keeps answering.
const LISTINGS_PER_STEP: usize = 100;
const STEP_INTERVAL: Duration = Duration::from_millis(10);

impl Cluster {
    /// The members whose listings may have this one.
    pub(crate) fn viewers(&self, peer: &Presence) -> Vec<ConnId> {
        let authorization = &peer.access.authorization;
        // While listings still follow earlier rules, any tag may be the reason for an entry.
        let tags: Vec<&String> = if self.access.outdated.is_empty() {
            authorization.shareable_tags().collect()
        } else {
            authorization.subject.attributes().tags.iter().collect()
        };

        // Only the oldest nodes of a large group have joined while its nodes were listed.
        let groups = tags.into_iter().map(|tag| self.access.tags.members(tag));
        let groups = groups.chain([self.access.owned_by(authorization.owner())]);
        let mut viewers: Vec<ConnId> =
            groups.flat_map(|group| group.iter().take(MAX_VIEWERS_OF_GROUP)).copied().collect();
        if peer.announced {
            viewers.extend(&self.subscribers);
        }

        viewers.sort_unstable();
        viewers.dedup();
        viewers
    }

    /// The nodes in those of a member's groups that are small enough to be listed.
    pub(crate) fn siblings(&self, member: &Presence) -> BTreeSet<ConnId> {
        let authorization = &member.access.authorization;
        let groups = authorization.shareable_tags().map(|tag| self.access.tags.members(tag));
        let groups = groups.chain([self.access.owned_by(authorization.owner())]);
        groups.filter(|group| group.len() <= MAX_LISTED_OF_GROUP).flatten().copied().collect()
    }

    fn lists(&self, viewer: &Presence, peer: &Presence) -> bool {
        let from = &viewer.access.authorization;
        let to = &peer.access.authorization;
        let is_candidate = peer.announced
            || (from.owner().is_some() && from.owner() == to.owner())
            || from.shareable_tags().any(|tag| to.subject.attributes().tags.contains(tag));
        is_candidate
            && !viewer.liveness.is_dormant()
            && viewer.node != peer.node
            && self.access.reaches(from, to, false)
    }
}

impl Broker {
    /// Takes a member from the common directory to a listing, or back.
    pub(crate) fn switch_directory(&mut self, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return };
        if cluster.access.rules.is_some() {
            presence.access.listed = match &presence.access.sent_directory {
                Some(sent) => sent.keys().copied().collect(),
                None => cluster.announced.clone(),
            };
            presence.access.listed.remove(&conn);
            return;
        }
        let listed = std::mem::take(&mut presence.access.listed);
        for peer in &listed - &cluster.announced {
            self.hide(conn, peer);
        }
        self.send_directory(conn);
    }

    pub(crate) fn update_listings(&mut self, now: Instant, name: &ClusterName) {
        for _ in 0..LISTINGS_PER_STEP {
            let Some(conn) = self.clusters.get_mut(name).and_then(|cluster| cluster.access.outdated.pop())
            else {
                return;
            };
            self.update_listing(conn);
        }
        self.timers.set(Timer::Listings(name.clone()), Some(now + STEP_INTERVAL));
    }

    /// Sends a member the changes of its listing.
    pub(crate) fn update_listing(&mut self, conn: ConnId) {
        let Some((viewer, cluster)) = self.with_cluster(conn) else { return };
        let siblings = cluster.siblings(viewer);
        let candidates = cluster.announced.union(&siblings);
        let is_listed = |peer: &ConnId| self.presence(*peer).is_some_and(|peer| cluster.lists(viewer, peer));
        let listed: BTreeSet<ConnId> = candidates.copied().filter(is_listed).collect();
        let is_missing_or_stale =
            |peer: &&ConnId| !viewer.access.listed.contains(*peer) || cluster.is_changed_for(viewer, **peer);
        let added = listed.iter().filter(is_missing_or_stale).filter_map(|peer| self.presence(*peer));
        let added: Vec<PeerInfo> = added.map(Presence::peer_info).collect();
        for peer in &viewer.access.listed - &listed {
            self.hide(conn, peer);
        }
        self.outputs.extend(pages(&added).into_iter().map(|frame| Output::SendFrame { conn, frame }));
        if let Some(viewer) = self.presence_mut(conn) {
            viewer.access.listed = listed;
        }
        self.note_directory_sent(conn);
    }

    /// Updates one member in the listings of these others.
    pub(crate) fn show_to(&mut self, peer: ConnId, viewers: Vec<ConnId>) {
        self.revise_entry(peer);
        let Some(info) = self.presence(peer).map(Presence::peer_info) else { return };
        let frame: Arc<str> = encode(&ServerMessage::Peers { peers: vec![info] }).into();
        for conn in viewers {
            let both = self.with_cluster(conn).zip(self.presence(peer));
            let is_listed = both.is_some_and(|((viewer, cluster), peer)| cluster.lists(viewer, peer));
            let Some(viewer) = self.presence_mut(conn) else { continue };
            if is_listed {
                viewer.access.listed.insert(peer);
                self.outputs.push_back(Output::SendFrame { conn, frame: Arc::clone(&frame) });
            } else if viewer.access.listed.remove(&peer) {
                self.hide(conn, peer);
            }
        }
    }

    /// Tells a departure to the members that list the node or have a path to it.
    pub(crate) fn unlist(
        &mut self,
        peer: ConnId,
        presence: &Presence,
        involved: BTreeSet<ConnId>,
        message: &ServerMessage,
    ) {
        let Some(cluster) = self.clusters.get(&presence.cluster) else { return };
        let mut recipients = involved;
        for conn in cluster.viewers(presence).into_iter().chain(recipients.clone()) {
            if self.presence_mut(conn).is_some_and(|viewer| viewer.access.listed.remove(&peer)) {
                recipients.insert(conn);
            }
        }
        self.outputs
            .extend(recipients.into_iter().map(|conn| Output::Send { conn, message: message.clone() }));
    }

    /// The departure is a silent one, because only a permit decides about open connections.
    fn hide(&mut self, conn: ConnId, peer: ConnId) {
        let departed = || Some(self.presence(conn)?.access.sent_directory.as_ref()?.get(&peer)?.node);
        if let Some(id) = self.presence(peer).map(|peer| peer.node).or_else(departed) {
            self.send(conn, ServerMessage::PeerLeft { id, silent: true });
        }
    }
}
