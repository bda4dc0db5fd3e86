//! Continues a node's stay in a room after a reconnect, a restart or a failover.
//!
//! The node keeps the record of its stay, so the server does not have to store room members. A
//! forged record gains nothing, because a re-entry must also pass all checks for a new entry.

use std::time::{Duration, Instant};

use hkdf::Hkdf;
use meetpoint_proto::wire::{ROOM_RETURN_TIMEOUT, Refusal, RoomReceipt, RoomStay};
use meetpoint_proto::{ClusterName, Code, NodeId};
use sha2::{Digest, Sha256};

use crate::api::{BanTarget, ConnId};
use crate::state::{Cluster, Presence};
use crate::{Broker, millis};

impl Broker {
    /// Returns how much longer the rooms may lack members of an earlier broker, or `None` if they
    /// are complete. `earlier` lists the nodes that were registered at the start, if known.
    #[must_use]
    pub fn rooms_incomplete_for(
        &self,
        now: Instant,
        cluster: &ClusterName,
        earlier: Option<&[NodeId]>,
    ) -> Option<Duration> {
        let returns = &self.clusters.get(cluster)?.access.room_returns;
        let left = returns.recovery_left(now);
        let is_complete = left.is_zero()
            || earlier.is_some_and(|nodes| nodes.iter().all(|node| returns.is_restored(now, node)));

        (!is_complete).then_some(left)
    }

    /// Records the outcome of a request to enter a room.
    pub(super) fn note_entry(
        &mut self,
        now: Instant,
        conn: ConnId,
        is_reentry: bool,
        error: Option<&Refusal>,
    ) {
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return };
        let is_removed =
            error.is_some_and(|error| matches!(error.code, Code::RemovedFromRoom | Code::RoomClosed));

        presence.access.has_lost_stay |= is_reentry && is_removed;
        cluster.access.room_returns.note_request(now, presence.node, error.is_none() || is_removed);
    }

    pub(super) fn issue_receipt(
        &mut self,
        now: Instant,
        conn: ConnId,
        room: &str,
        is_reentry: bool,
    ) -> Option<Box<RoomReceipt>> {
        // Without a leader, the other members may be connected to another server.
        let lists_awaited = is_reentry && !self.is_leaderless;
        let (presence, cluster) = self.with_cluster_mut(conn)?;
        let returns = &mut cluster.access.room_returns;
        returns.forget(room, presence.node);
        let (awaited, wait) =
            if lists_awaited { returns.awaited(now, room) } else { (None, ROOM_RETURN_TIMEOUT) };

        let cutoff = |target| cluster.access.ban(room, target).map_or(0, |ban| ban.cutoff_unix_s);
        let stay = RoomStay {
            removed_unix_s: cutoff(BanTarget::Node(presence.node)),
            closed_unix_s: cutoff(BanTarget::Everyone),
            proof: cluster.stay_proof(room, presence.node),
        };
        Some(Box::new(RoomReceipt { stay, awaited, wait_ms: millis(wait) }))
    }

    /// Whether a moderator has separated two nodes, so that their permit must not wait for them to
    /// re-enter a room. A removal before the start does not count, since a new stay may follow it.
    pub(crate) fn are_separated(
        &self,
        now: Instant,
        cluster: &Cluster,
        own: &Presence,
        peer: NodeId,
    ) -> bool {
        let rooms = &own.access.authorization.rooms;
        let started_ms = self.unix_ms(now).saturating_sub(millis(cluster.access.room_returns.uptime(now)));
        let mut bans = rooms.iter().filter_map(|room| cluster.access.ban(room, BanTarget::Node(peer)));

        (own.access.has_lost_stay && rooms.is_empty())
            || bans.any(|ban| ban.cutoff_unix_s >= started_ms / 1000)
    }
}

impl Cluster {
    /// Fails if the node was removed, or the room was closed, after the stay began.
    pub(super) fn check_stay(
        &self,
        now_unix_s: u64,
        room: &str,
        presence: &Presence,
        stay: &RoomStay,
    ) -> Result<(), Refusal> {
        let later = |target, seen_s| self.access.ban(room, target).filter(|ban| ban.cutoff_unix_s > seen_s);
        let found = later(BanTarget::Node(presence.node), stay.removed_unix_s)
            .map(|ban| (Code::RemovedFromRoom, ban))
            .or_else(|| Some((Code::RoomClosed, later(BanTarget::Everyone, stay.closed_unix_s)?)));
        let Some((code, ban)) = found else { return Ok(()) };

        // A former member receives the reason even if its new pass lacks the room. Comparing
        // hashes keeps the timing from revealing the proof.
        let authorization = &presence.access.authorization;
        let was_member = Sha256::digest(stay.proof) == Sha256::digest(self.stay_proof(room, presence.node));
        if !was_member && !authorization.may_enter(self.access.rules.as_deref(), room) {
            return Err(super::forbidden(room));
        }
        Err(ban.refusal(now_unix_s, code, authorization.pass.as_ref()))
    }

    fn stay_proof(&self, room: &str, node: NodeId) -> [u8; 16] {
        let input = [b"meetpoint room stay".as_slice(), node.as_bytes(), room.as_bytes()].concat();
        let (mac, _) = Hkdf::<Sha256>::extract(Some(self.config.key.as_bytes()), &input);
        std::array::from_fn(|at| mac[at])
    }
}
