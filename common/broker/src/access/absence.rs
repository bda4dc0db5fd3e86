//! Preserves a node's access control state between sessions.
//!
//! A node's peer-to-peer connections can outlive its session: the control connection may drop, or
//! the node may still be flushing data after a graceful shutdown. To keep those connections
//! working, the node's permissions remain in effect for a grace period.
//!
//! When the grace period ends, the node's peers are sent updated permissions. Some of them may be
//! offline at the time, so the broker keeps a record of the node and updates those peers when they
//! reconnect. Ephemeral nodes rarely return, so only the newest of their records are kept.

use std::time::{Duration, Instant};

use meetpoint_proto::access::Subject;
use meetpoint_proto::wire::MAX_ROOMS_PER_NODE;
use meetpoint_proto::{ClusterName, NodeId};

use crate::Broker;
use crate::api::{ConnId, Departure};
use crate::state::{AbsentNode, Denial, GRACE, Presence, Timer};

/// The grace period at a leaderless server: the life of a certificate.
const LEADERLESS_GRACE: Duration = Duration::from_secs(24 * 60 * 60);

impl Broker {
    /// Sets whether this is a replicated server that is serving without a leader. Absent nodes then
    /// keep their permits, since they may be connected to the other servers.
    #[must_use]
    pub fn with_leaderless(self, is_leaderless: bool) -> Self {
        Self { is_leaderless, ..self }
    }

    /// Sets up the authorization of a session that is starting.
    pub(crate) fn begin_access(&mut self, now: Instant, conn: ConnId, presence: &mut Presence) {
        let attestation = self.conns.get_mut(&conn).and_then(|state| state.attestation.take());
        let attestation = attestation.map(|boxed| *boxed).unwrap_or_default();
        let now_unix_s = self.unix_ms(now) / 1000;
        let Some(cluster) = self.clusters.get_mut(&presence.cluster) else { return };
        let before = cluster
            .access
            .take_absent(presence.node)
            .filter(|absent| absent.instance == presence.identity.instance());
        if attestation.pass.is_some() {
            presence.identity.note_pass();
        }
        presence.access.is_returning = presence.liveness.is_unconfirmed();
        let authorization = &mut presence.access.authorization;
        authorization.subject = Subject::new(presence.name.as_str(), attestation.attributes);
        authorization.pass = attestation.pass;
        if let Some(before) = before.and_then(|absent| absent.authorization) {
            authorization.former_rooms = before.former_rooms;
            authorization.former_rooms.retain(|room| {
                cluster.access.removal(now_unix_s, room, presence.node, authorization.pass.as_ref()).is_none()
            });
            cluster.access.rejoined.insert(presence.node);

            // A node that is back has only the usual time to enter its rooms.
            let timer = Timer::Grace(Box::new((presence.cluster.clone(), presence.node)));
            let until = self.timers.get(&timer).map(|until| until.min(now + GRACE));
            self.timers.set(timer, until);
        }
        authorization.refresh(cluster.access.rules.as_deref());
        cluster.access.add_to_groups(authorization, conn);
    }

    /// Takes a presence that has ended out of rooms and watches, and begins its grace period.
    pub(crate) fn end_access(
        &mut self,
        now: Instant,
        conn: ConnId,
        presence: &mut Presence,
        has_exited: bool,
        is_final: bool,
    ) {
        let mut authorization = std::mem::take(&mut presence.access.authorization);
        let name = &presence.cluster;
        let node = presence.node;
        for room in &authorization.rooms {
            self.delete_room_entry(now, name, room, conn, Departure::Disconnected, is_final);
        }
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        cluster.access.remove_from_groups(&authorization, conn);
        cluster.access.rejoined.remove(&node);
        for peer in presence.access.watched.keys() {
            cluster.access.watches.remove(&(*peer, conn));
        }
        if !cluster.access.needs_permit(&authorization) {
            for watcher in cluster.access.watchers(node) {
                self.unwatch(watcher, node);
            }
            return;
        }
        let timer = Timer::Grace(Box::new((name.clone(), node)));
        let pass_end_ms =
            authorization.pass.as_ref().map_or(u64::MAX, |pass| pass.until_unix_s.saturating_mul(1000));
        let grace = if self.is_leaderless { LEADERLESS_GRACE } else { GRACE };
        let until = now + grace.min(Duration::from_millis(pass_end_ms.saturating_sub(self.unix_ms(now))));
        // Repeated joins must not keep a node in a room unseen.
        let running = self.timers.get(&timer).filter(|_| !authorization.former_rooms.is_empty());
        self.timers.set(timer, Some(running.map_or(until, |running| running.min(until))));
        let rooms = std::mem::take(&mut authorization.rooms).into_iter();
        let rooms = rooms.chain(std::mem::take(&mut authorization.former_rooms));
        authorization.former_rooms = rooms.take(MAX_ROOMS_PER_NODE).collect();
        let absent = AbsentNode {
            authorization: Some(Box::new(authorization)),
            presence: Some(presence.id),
            instance: presence.identity.instance(),
            is_overdue: false,
            is_ephemeral: presence.identity.is_ephemeral(),
            has_exited,
            denial: Denial::Lapsed,
        };
        self.remember(now, name, node, absent);
    }

    /// Remembers an absent node. A full table forgets its oldest one.
    fn remember(&mut self, now: Instant, name: &ClusterName, node: NodeId, absent: AbsentNode) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        cluster.access.absent.insert(node, absent);
        cluster.access.absent_since.set(node, Some(now));
        if cluster.access.absent.len() > self.limits.connections
            && let Some(oldest) = cluster.access.absent_since.pop_due(now)
        {
            self.end_grace(now, name, oldest);
            if let Some(cluster) = self.clusters.get_mut(name) {
                cluster.access.take_absent(oldest);
                for watcher in cluster.access.watchers(oldest) {
                    self.unwatch(watcher, oldest);
                }
            }
        }
    }

    /// Ends a node's grace period, and forgets the oldest ephemeral node if there are too many.
    pub(crate) fn grace_due(&mut self, now: Instant, name: &ClusterName, node: NodeId) {
        self.end_grace(now, name, node);

        let Some(access) = self.clusters.get_mut(name).map(|cluster| &mut cluster.access) else { return };
        if access.absent.get(&node).is_some_and(|absent| absent.is_ephemeral) {
            access.departed.push_back(node);
        }
        if access.departed.len() <= self.limits.departed_nodes {
            return;
        }

        let Some(oldest) = access.departed.pop_front() else { return };
        let Some(absent) = access.absent.get(&oldest) else { return };
        let watchers = access.watchers(oldest);
        // A node that has only lost its control connection may still be using its permits.
        if absent.is_ephemeral && absent.is_overdue && (absent.has_exited || watchers.is_empty()) {
            access.take_absent(oldest);
            for watcher in watchers {
                self.deny(now, watcher, oldest, Denial::Lapsed);
            }
        }
    }

    pub(crate) fn end_grace(&mut self, now: Instant, name: &ClusterName, node: NodeId) {
        self.timers.set(Timer::Grace(Box::new((name.clone(), node))), None);
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        cluster.access.rejoined.remove(&node);
        let authorization = if let Some(&conn) = cluster.members.get(&node) {
            self.presence_mut(conn).map(|presence| &mut presence.access.authorization)
        } else if let Some(absent) = cluster.access.absent.get_mut(&node) {
            absent.is_overdue = true;
            absent.authorization.take_if(|authorization| authorization.pass.is_some());
            absent.authorization.as_deref_mut()
        } else {
            None
        };
        if let Some(authorization) = authorization {
            authorization.former_rooms.clear();
        }
        self.review_permits_of(now, name, node, false);
    }

    /// Withdraws all permits for an absent node, until it joins again.
    pub(crate) fn deny_absent(&mut self, now: Instant, name: &ClusterName, node: NodeId, denial: Denial) {
        if self.clusters.get(name).is_some_and(|cluster| !cluster.members.contains_key(&node)) {
            self.remember(now, name, node, AbsentNode { denial, ..AbsentNode::default() });
            self.end_grace(now, name, node);
        }
    }
}
