//! Continues a node's stay in a room after a reconnect, a restart or a failover.
//!
//! The node keeps the record of its stay, so the server does not have to store room members. A
//! forged record gains nothing, because a re-entry must also pass all checks for a new entry, and
//! the record's order is authenticated.

use std::time::{Duration, Instant};

use hkdf::Hkdf;
use meetpoint_proto::wire::{
    ROOM_RETURN_TIMEOUT, Refusal, RoomReceipt, RoomStay, RoomUpdate, ServerMessage, encode,
};
use meetpoint_proto::{ClusterName, Code, NodeId};
use sha2::{Digest, Sha256};

use crate::api::{BanTarget, ConnId};
use crate::state::{Cluster, Presence, Timer};
use crate::{Broker, millis};

/// A proof starts with the order of its stay. Nodes of earlier releases would drop a separate field.
const ORDER_BYTES: usize = 6;

impl Broker {
    /// Returns how much longer the rooms may lack members of an earlier broker, or `None` if they
    /// are complete.
    #[must_use]
    pub fn rooms_incomplete_for(&self, now: Instant, cluster: &ClusterName) -> Option<Duration> {
        self.clusters.get(cluster)?.access.room_returns.incomplete_for(now)
    }

    pub(crate) fn expect_returns(&mut self, now: Instant, name: ClusterName, nodes: Option<Vec<NodeId>>) {
        let Some(cluster) = self.clusters.get_mut(&name) else { return };
        let returns = &mut cluster.access.room_returns;

        returns.expect(now, nodes);
        self.timers.set(Timer::RoomsComplete(name), returns.incomplete_for(now).map(|left| now + left));
    }

    /// Notifies the members with a partial list once the rooms are complete.
    pub(crate) fn confirm_rooms(&mut self, now: Instant, name: &ClusterName) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        let returns = &mut cluster.access.room_returns;
        if let Some(left) = returns.incomplete_for(now) {
            return self.timers.set(Timer::RoomsComplete(name.clone()), Some(now + left));
        }

        for (conn, room) in std::mem::take(&mut returns.partial_lists) {
            self.send_receipt(now, conn, &room, true);
        }
    }

    /// Returns the order with which a node enters a room.
    pub(super) fn order_of_entry(
        &mut self,
        now: Instant,
        conn: ConnId,
        room: &str,
        stay: Option<RoomStay>,
    ) -> u64 {
        let now_unix_ms = self.unix_ms(now);
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return 0 };
        let current = cluster.order_in(room, conn);
        let proven = stay.and_then(|stay| cluster.proven_order(room, presence.node, &stay));

        let returns = &mut cluster.access.room_returns;
        let order = current.or(proven).unwrap_or_else(|| returns.next_order(now_unix_ms));
        returns.note_order(order);
        order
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
        if error.is_some() && !is_removed {
            cluster.access.room_returns.note_deferral(now, presence.node);
        }
    }

    /// Confirms to a member that it is in a room, and has been sent the other members.
    pub(super) fn send_receipt(&mut self, now: Instant, conn: ConnId, room: &str, is_reentry: bool) {
        let Some(receipt) = self.issue_receipt(now, conn, room, is_reentry) else { return };

        let entered = ServerMessage::Room {
            room: room.to_owned(),
            update: RoomUpdate::Entered,
            receipt: Some(receipt),
            is_final: false,
        };
        self.send_update(now, conn, encode(&entered).into());
    }

    fn issue_receipt(
        &mut self,
        now: Instant,
        conn: ConnId,
        room: &str,
        is_reentry: bool,
    ) -> Option<Box<RoomReceipt>> {
        // Without a leader, the other members may be connected to another server.
        let is_leaderless = self.is_leaderless;
        let lists_awaited = is_reentry && !is_leaderless;
        let (presence, cluster) = self.with_cluster_mut(conn)?;
        let order = cluster.order_in(room, conn)?;

        let returns = &mut cluster.access.room_returns;
        let is_recovering = returns.incomplete_for(now).is_some();
        if is_recovering {
            returns.partial_lists.insert((conn, room.to_owned()));
        }

        returns.forget(room, presence.node);
        let (awaited, wait) =
            if lists_awaited { returns.awaited(now, room) } else { (None, ROOM_RETURN_TIMEOUT) };

        let cutoff = |target| cluster.access.ban(room, target).map_or(0, |ban| ban.cutoff_unix_s);
        let stay = RoomStay {
            removed_unix_s: cutoff(BanTarget::Node(presence.node)),
            closed_unix_s: cutoff(BanTarget::Everyone),
            proof: cluster.stay_proof(room, presence.node, order),
        };
        let is_partial = is_recovering || is_leaderless;
        Some(Box::new(RoomReceipt { stay, awaited, wait_ms: millis(wait), order, is_partial }))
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

        // A former member receives the reason even if its new pass lacks the room.
        let authorization = &presence.access.authorization;
        let was_member = self.proven_order(room, presence.node, stay).is_some();
        if !was_member && !authorization.may_enter(self.access.rules.as_deref(), room) {
            return Err(super::forbidden(room));
        }
        Err(ban.refusal(now_unix_s, code, authorization.pass.as_ref()))
    }

    pub(super) fn order_in(&self, room: &str, conn: ConnId) -> Option<u64> {
        Some(self.access.rooms.get(room)?.get(&conn)?.member.order)
    }

    /// Returns the order of a stay if its proof is valid.
    fn proven_order(&self, room: &str, node: NodeId, stay: &RoomStay) -> Option<u64> {
        // Comparing hashes keeps the timing from revealing the proof.
        let matches = |expected: [u8; 16]| Sha256::digest(stay.proof) == Sha256::digest(expected);
        let order = stay.proof[..ORDER_BYTES].iter().fold(0, |order, byte| order << 8 | u64::from(*byte));
        if matches(self.stay_proof(room, node, order)) {
            return Some(order);
        }

        // Earlier releases issued proofs without an order. Those stays precede all others, and
        // their arbitrary order is the same at each re-entry.
        matches(self.stay_mac(b"meetpoint room stay", room, node)).then_some((order >> 16) + 1)
    }

    fn stay_proof(&self, room: &str, node: NodeId, order: u64) -> [u8; 16] {
        let order = &order.to_be_bytes()[8 - ORDER_BYTES..];
        let mut proof = self.stay_mac(&[b"meetpoint room order", order].concat(), room, node);

        proof[..ORDER_BYTES].copy_from_slice(order);
        proof
    }

    fn stay_mac(&self, prefix: &[u8], room: &str, node: NodeId) -> [u8; 16] {
        let input = [prefix, node.as_bytes(), room.as_bytes()].concat();
        let (mac, _) = Hkdf::<Sha256>::extract(Some(self.config.key.as_bytes()), &input);
        std::array::from_fn(|at| mac[at])
    }
}
