//! Removes members from rooms, and keeps them from returning with an earlier pass.
//!
//! A ban takes precedence over both the rooms in a pass and `room:` rules. It is checked whenever a
//! node enters a room, so it also covers nodes that were offline or joining during the removal.

use std::time::Instant;

use meetpoint_proto::access::PassTerms;
use meetpoint_proto::wire::{Refusal, RoomUpdate};
use meetpoint_proto::{ClusterName, Code, NodeId};

use super::frame;
use crate::Broker;
use crate::api::{BanTarget, Departure, RemovalPreview, RoomBan, RoomBanKey};
use crate::state::{Authorization, ClusterAccess, GRACE};

/// The retry delay after which a new pass has a later `iat`, which is counted in whole seconds.
const NEXT_SECOND_MS: u64 = 1_000;

impl Broker {
    /// Describes the effect of removing `node` from a room, or of closing the room if it is `None`.
    #[must_use]
    pub fn preview_removal(&self, name: &ClusterName, room: &str, node: Option<NodeId>) -> RemovalPreview {
        let Some(cluster) = self.clusters.get(name) else { return RemovalPreview::default() };
        let nodes = node.map_or_else(|| self.occupants(name, room), |node| vec![node]);
        let authorizations = nodes.iter().filter_map(|node| self.authorization(cluster, node));

        RemovalPreview {
            member_count: authorizations
                .clone()
                .filter(|authorization| authorization.rooms.contains(room))
                .count(),
            owner: node.and_then(|node| self.authorization(cluster, &node)?.owner()).map(str::to_owned),
            pass_times: authorizations
                .filter_map(|authorization| authorization.pass.as_ref())
                .map(|pass| (pass.issued_unix_s, pass.until_unix_s))
                .collect(),
            ban_count: cluster.access.room_bans.len(),
        }
    }

    /// Lists the bans that reject a pass, with the room, the cutoff time and the error for each. A
    /// closed room is only included if the pass lists it.
    pub fn bans_against<'a>(
        &'a self,
        now_unix_s: u64,
        name: &ClusterName,
        node: NodeId,
        owner: Option<&'a str>,
        pass: &'a PassTerms,
    ) -> impl Iterator<Item = (&'a str, u64, Refusal)> {
        let bans = self.clusters.get(name).into_iter().flat_map(|cluster| &cluster.access.room_bans);

        bans.filter(move |(_, ban)| ban.rejects(now_unix_s, Some(pass))).filter_map(move |(key, ban)| {
            let code = match &key.target {
                BanTarget::Everyone if pass.has_room(&key.room) => Code::RoomClosed,
                BanTarget::Node(banned) if *banned == node => Code::RemovedFromRoom,
                BanTarget::Owner(banned) if owner == Some(banned.as_str()) => Code::AccessDenied,
                _ => return None,
            };
            Some((key.room.as_str(), ban.cutoff_unix_s, ban.refusal(now_unix_s, code, Some(pass))))
        })
    }

    pub(crate) fn set_room_ban(
        &mut self,
        now: Instant,
        name: &ClusterName,
        key: RoomBanKey,
        ban: Option<RoomBan>,
    ) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        let Some(ban) = ban else {
            cluster.access.room_bans.remove(&key);
            return;
        };
        cluster.access.room_bans.insert(key.clone(), ban.clone());

        let RoomBanKey { room, target } = key;
        let (nodes, code, departure) = match target {
            BanTarget::Everyone => (self.occupants(name, &room), Code::RoomClosed, Departure::Closed),
            BanTarget::Node(node) => (vec![node], Code::RemovedFromRoom, Departure::Removed),
            BanTarget::Owner(_) => return,
        };

        for &node in &nodes {
            self.stop_awaiting(now, name, &room, node);
            let Some(cluster) = self.clusters.get_mut(name) else { return };
            if let Some(&conn) = cluster.members.get(&node) {
                if self.end_room_membership(now, conn, &room, departure) {
                    let pass =
                        self.presence(conn).and_then(|presence| presence.access.authorization.pass.as_ref());
                    let update = RoomUpdate::Refused(ban.refusal(self.unix_ms(now) / 1000, code, pass));
                    self.send_update(now, conn, frame(&room, update));
                }
            } else if let Some(absent) = cluster.access.absent.get_mut(&node)
                && let Some(authorization) = &mut absent.authorization
            {
                authorization.former_rooms.remove(&room);
            }
        }

        // This comes last so that each member receives the reason before its connections close.
        for node in nodes {
            self.review_permits_of(now, name, node, true);
        }
    }

    /// Notifies members that have reconnected and may still be waiting for a removed node.
    fn stop_awaiting(&mut self, now: Instant, name: &ClusterName, room: &str, node: NodeId) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        let returns = &mut cluster.access.room_returns;
        let is_awaited = returns.forget(room, node) || !returns.recovery_left(now).is_zero();
        let Some(members) = cluster.access.rooms.get(room) else { return };

        let is_inside = cluster.members.get(&node).is_some_and(|conn| members.contains_key(conn));
        if is_awaited && !is_inside {
            let members = members.keys().copied().collect();
            self.notify_room(now, members, &super::left_frame(room, node, true));
        }
    }

    /// Returns a room's members, including those that have rejoined but not yet re-entered it.
    fn occupants(&self, name: &ClusterName, room: &str) -> Vec<NodeId> {
        let Some(cluster) = self.clusters.get(name) else { return Vec::new() };
        let returning = cluster.access.rejoined.iter().copied().filter(|node| {
            self.authorization(cluster, node)
                .is_some_and(|authorization| authorization.former_rooms.contains(room))
        });

        self.room_members(name, room).map(|member| member.id).chain(returning).collect()
    }
}

impl ClusterAccess {
    /// Fails if a ban prevents the node from entering the room.
    pub(super) fn check_bans(
        &self,
        now_unix_s: u64,
        room: &str,
        node: NodeId,
        authorization: &Authorization,
    ) -> Result<(), Refusal> {
        if authorization.rooms.contains(room) || authorization.former_rooms.contains(room) {
            return Ok(());
        }

        let pass = authorization.pass.as_ref();
        let found = self.removal(now_unix_s, room, node, pass).or_else(|| {
            let ban = self.ban(room, BanTarget::Owner(authorization.owner()?.to_owned()))?;
            // With this code, the SDK fetches a new pass even when it re-enters automatically.
            (pass.is_some() && ban.rejects(now_unix_s, pass)).then_some((Code::AccessDenied, ban))
        });
        let Some((code, ban)) = found else { return Ok(()) };

        let retry_after_ms = (now_unix_s == ban.cutoff_unix_s).then_some(NEXT_SECOND_MS);
        Err(Refusal { retry_after_ms, ..ban.refusal(now_unix_s, code, pass) })
    }

    /// Returns the latest removal of this node, or closure of the room, that applies to the pass.
    pub(crate) fn removal(
        &self,
        now_unix_s: u64,
        room: &str,
        node: NodeId,
        pass: Option<&PassTerms>,
    ) -> Option<(Code, &RoomBan)> {
        [(Code::RemovedFromRoom, BanTarget::Node(node)), (Code::RoomClosed, BanTarget::Everyone)]
            .into_iter()
            .filter_map(|(code, target)| Some((code, self.ban(room, target)?)))
            .filter(|(_, ban)| ban.rejects(now_unix_s, pass))
            .max_by_key(|(_, ban)| ban.cutoff_unix_s)
    }

    pub(super) fn ban(&self, room: &str, target: BanTarget) -> Option<&RoomBan> {
        self.room_bans.get(&RoomBanKey { room: room.to_owned(), target })
    }
}

impl RoomBan {
    fn rejects(&self, now_unix_s: u64, pass: Option<&PassTerms>) -> bool {
        match pass {
            Some(PassTerms { issued_unix_s: Some(issued), .. }) => *issued <= self.cutoff_unix_s,
            Some(_) => now_unix_s < self.until_unix_s,
            // Such a node has nothing to renew, so the ban only outlasts a brief disconnection.
            None => now_unix_s < self.cutoff_unix_s.saturating_add(GRACE.as_secs()),
        }
    }

    /// Builds the error. The hint repeats the reason, because many programs display only the hint.
    pub(super) fn refusal(&self, now_unix_s: u64, code: Code, pass: Option<&PassTerms>) -> Refusal {
        let cause = match code {
            Code::AccessDenied => "another node of this user was removed from the room",
            _ => code.reason_and_remedy().0,
        };
        let reason = self.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
        let remedy = match pass {
            Some(PassTerms { issued_unix_s: Some(issued), .. }) => {
                format!("use a new pass with an `iat` after {} (this pass has {issued})", self.cutoff_unix_s)
            }
            Some(_) => "use a new pass with an `iat` claim (this pass has none)".to_owned(),
            None => format!("wait {} s", GRACE.as_secs()),
        };

        let hint = if self.rejects(now_unix_s, pass) {
            format!("{cause}{reason}; to enter again, {remedy}")
        } else {
            format!("{cause}{reason}; the node does not re-enter automatically")
        };
        Refusal { code, hint, detail: self.reason.clone(), retry_after_ms: None }
    }
}
