//! Maintains the peer directory, a list of a cluster's online nodes, and distributes it to members.
//!
//! The directory holds up to [`Limits::announced_peers`](crate::Limits::announced_peers) entries.
//! In larger clusters, the remaining nodes are left out, but peers can still connect to them by
//! name or ID.
//!
//! Sending every change to every member would not scale, so only a limited number of members (the
//! *subscribers*) receive updates immediately. Updates for all other members are deferred (see
//! [`lagging`]). As a result, the number of messages triggered by a join does not grow with the
//! cluster. Each broadcast message is serialized once and shared by all recipients.

mod lagging;

use std::sync::Arc;
use std::time::Instant;

use meetpoint_proto::ClusterName;
use meetpoint_proto::wire::{KEEPS_PEER_LIST, PEERS_PER_MESSAGE, PeerInfo, ServerMessage, encode};

use crate::Broker;
use crate::api::{ConnId, Output};
use crate::state::{Phase, Presence};

/// Peers in one page of the directory, about 1.5 KiB. A connection's buffers grow to its largest
/// message and do not shrink, and there may be ten thousand connections.
const PEERS_PER_PAGE: usize = 10;
const _: () = assert!(PEERS_PER_PAGE <= PEERS_PER_MESSAGE, "a page must fit in one message");

impl Broker {
    /// Sends a new member the directory, in pages. The member may be in the directory itself.
    pub(crate) fn send_directory(&mut self, conn: ConnId) {
        if self.has_rules(conn) {
            return self.update_listing(conn);
        }
        let Some(name) = self.presence(conn).map(|presence| presence.cluster.clone()) else { return };
        let known = self.clusters.get(&name).and_then(|cluster| cluster.directory.clone());
        let frames = known.unwrap_or_else(|| self.write_directory(&name));
        self.outputs.extend(frames.into_iter().map(|frame| Output::SendFrame { conn, frame }));
        self.note_directory_sent(conn);
    }

    /// Sends the empty page that marks a new member's directory as complete, unless the members of
    /// an earlier broker may still be reconnecting.
    pub(crate) fn end_first_directory(&mut self, now: Instant, conn: ConnId) {
        let keeps_list = self.presence(conn).is_some_and(|presence| presence.supports(KEEPS_PEER_LIST));
        if keeps_list && !self.expects_earlier_members(now) {
            self.send(conn, ServerMessage::Peers { peers: Vec::new() });
        }
    }

    fn write_directory(&mut self, name: &ClusterName) -> Vec<Arc<str>> {
        let Some(cluster) = self.clusters.get(name) else { return Vec::new() };
        let presences = cluster.announced.iter().filter_map(|conn| self.presence(*conn));
        let peers: Vec<PeerInfo> = presences.map(Presence::peer_info).collect();
        let frames = pages(&peers);
        if let Some(cluster) = self.clusters.get_mut(name) {
            cluster.directory = Some(frames.clone());
        }
        frames
    }

    /// Tells the other subscribers about a member, if it is in the directory.
    pub(crate) fn announce(&mut self, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        if cluster.access.rules.is_some() {
            let viewers = if presence.announced {
                cluster.viewers(presence)
            } else {
                cluster.siblings(presence).into_iter().collect()
            };
            return self.show_to(conn, viewers);
        }
        if !presence.announced {
            return;
        }
        let (cluster, message) =
            (presence.cluster.clone(), ServerMessage::Peers { peers: vec![presence.peer_info()] });
        self.revise_entry(conn);
        self.broadcast(&cluster, conn, &message);
    }

    /// Tells the other subscribers about a change of the directory.
    pub(crate) fn broadcast(&mut self, cluster: &ClusterName, except: ConnId, message: &ServerMessage) {
        let Some(cluster) = self.clusters.get_mut(cluster) else { return };
        cluster.directory = None;
        let frame: Arc<str> = encode(message).into();
        let is_awake = |conn: &ConnId| matches!(self.conns.get(conn).map(|state| &state.phase), Some(Phase::Member(member)) if !member.liveness.is_dormant());
        let others = cluster.subscribers.iter().filter(|other| **other != except && is_awake(other));
        let sends = others.map(|other| Output::SendFrame { conn: *other, frame: Arc::clone(&frame) });
        self.outputs.extend(sends);
    }
}

pub(crate) fn pages(peers: &[PeerInfo]) -> Vec<Arc<str>> {
    let page = |peers: &[PeerInfo]| encode(&ServerMessage::Peers { peers: peers.to_vec() }).into();
    peers.chunks(PEERS_PER_PAGE).map(page).collect()
}
