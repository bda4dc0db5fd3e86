//! Keeps members up to date on their permissions.
//!
//! A *permit* lists the actions that two nodes may perform on each other. The broker tracks
//! (*watches*) each pair of nodes that has a path, and reevaluates only those pairs when something
//! changes.

mod unknown_peers;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Instant;

use meetpoint_proto::access::Permit;
use meetpoint_proto::wire::{PEERS_PER_MESSAGE, Refusal};
use meetpoint_proto::{ClusterName, Code, NodeId, TicketId};

use crate::Broker;
use crate::api::{ConnId, Limit, Output};
use crate::state::{Cluster, Denial, Presence, Timer, Watch};

/// The most peers that one member watches, including those that left during the last minute.
const MAX_WATCHED: usize = 65_536;
/// The watches of a cluster, about 200 bytes each. Those that nodes merely claim may use half.
const MAX_WATCHES: usize = 1 << 20;
/// The watches that a member gets even beyond the cluster's limit.
const RESERVED_WATCHES: usize = 64;

impl Cluster {
    /// Returns whether a member may connect to another. The receiver of a one-way rule may do so
    /// while the caller has a path to it.
    pub(crate) fn may_ask(&self, asker: &Presence, target: &Presence) -> bool {
        let own = &asker.access.authorization;
        let peer = &target.access.authorization;
        let share_room = own.shares_room(peer);
        self.access.reaches(own, peer, share_room)
            || (target.access.watched.contains_key(&asker.node) && self.access.reaches(peer, own, share_room))
    }

    /// The permit in an introduction.
    pub(crate) fn first_permit(&self, own: &Presence, peer: &Presence) -> Option<Box<Permit>> {
        let own = &own.access.authorization;
        let peer = &peer.access.authorization;
        self.access.needs_permit(peer).then(|| Box::new(self.access.permit(own, peer, own.shares_room(peer))))
    }

    /// False if the member would get a permit that could not be withdrawn.
    pub(crate) fn has_watch_for(&self, own: &Presence, peer: &Presence) -> bool {
        self.can_watch(own, &peer.node, MAX_WATCHES) || !self.access.needs_permit(&peer.access.authorization)
    }

    /// Returns why the permits for `peer` deny everything.
    fn cause_of_denial(&self, peer: &NodeId) -> Denial {
        match self.access.absent.get(peer) {
            Some(absent) if absent.is_overdue => absent.denial,
            None if !self.members.contains_key(peer) => Denial::Lapsed,
            _ => Denial::Revoked,
        }
    }

    fn can_watch(&self, own: &Presence, peer: &NodeId, limit: usize) -> bool {
        let most = if self.access.watches.len() < limit { MAX_WATCHED } else { RESERVED_WATCHES };
        own.access.watched.len() < most || own.access.watched.contains_key(peer)
    }
}

impl Broker {
    /// Notes an introduction, whose permit replaces any that still waits.
    pub(crate) fn watch_introduced(
        &mut self,
        now: Instant,
        conn: ConnId,
        peer: NodeId,
        permit: Option<&Permit>,
    ) {
        self.may_have_peers(conn);
        let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return };
        if let Some(backlog) = &mut presence.backlog {
            backlog.remove_permit(&peer);
        }
        if permit.is_some() || cluster.can_watch(presence, &peer, MAX_WATCHES) {
            let watch =
                Watch { sent: Some(permit.map_or(0, hash)), introduced_at: Some(now), ..Watch::default() };
            presence.access.watched.insert(peer, watch);
            cluster.access.watches.insert((peer, conn));
        }
    }

    pub(crate) fn watch_permits(&mut self, now: Instant, conn: ConnId, peers: Vec<NodeId>) {
        if peers.len() > PEERS_PER_MESSAGE {
            let detail = format!("too many peers in one message (limit {PEERS_PER_MESSAGE})");
            return self.refuse(now, conn, Refusal::new(Code::BadMessage).detail(detail));
        }
        self.may_have_peers(conn);
        for peer in peers {
            let Some((presence, cluster)) = self.with_cluster_mut(conn) else { return };
            if cluster.config.home.is_some() || peer == presence.node {
                continue;
            }
            presence.access.is_returning = true;
            if cluster.can_watch(presence, &peer, MAX_WATCHES / 2) {
                // The node gets an answer even if the permit is unchanged.
                let watch = presence.access.watched.entry(peer).or_default();
                watch.sent = watch.sent.and(Some(0));
                cluster.access.watches.insert((peer, conn));
                if !cluster.members.contains_key(&peer) {
                    self.plan_peer_lookup(now, conn);
                }
                self.review_permit(now, conn, peer, false);
            } else {
                self.report_limit(conn, Limit::Permits);
                self.deny(now, conn, peer, Denial::Revoked);
            }
        }
    }

    /// Ends the watch for a path that has ended, unless that report may have crossed a new
    /// introduction.
    pub(crate) fn release_watch(&mut self, now: Instant, conn: ConnId, peer: NodeId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let Some(watch) = presence.access.watched.get(&peer) else { return };
        if watch.introduced_at.is_some_and(|at| now < at + self.limits.idle_timeout) {
            return;
        }
        let other = cluster.members.get(&peer);
        let is_last = other.is_some_and(|other| !cluster.access.watches.contains(&(presence.node, *other)));
        if is_last && cluster.access.rules.is_some() {
            // No later change would find this pair.
            self.unpair(conn, peer);
        }
        self.unwatch(conn, peer);
    }

    pub(crate) fn unwatch(&mut self, conn: ConnId, peer: NodeId) -> Option<Watch> {
        let (presence, cluster) = self.with_cluster_mut(conn)?;
        cluster.access.watches.remove(&(peer, conn));
        presence.access.watched.remove(&peer)
    }

    /// Evaluates all watched pairs of a cluster, and ends its recovery.
    pub(crate) fn review_permits(&mut self, now: Instant, name: &ClusterName) {
        let Some(cluster) = self.clusters.get_mut(name) else { return };
        cluster.access.recovery_until = None;
        for (peer, conn) in cluster.access.watches.clone() {
            self.review_permit(now, conn, peer, true);
        }
    }

    /// Evaluates the watched pairs of one node. If `is_strict` is set, the node may have lost a
    /// permission, so no result waits for the recovery.
    pub(crate) fn review_permits_of(
        &mut self,
        now: Instant,
        name: &ClusterName,
        node: NodeId,
        is_strict: bool,
    ) {
        let Some(cluster) = self.clusters.get(name) else { return };
        let mut pairs: Vec<_> = cluster.access.watchers(node).into_iter().map(|conn| (conn, node)).collect();
        if let Some(&conn) = cluster.members.get(&node) {
            pairs.extend(self.watched_by(conn).into_iter().map(|peer| (conn, peer)));
        }
        for (conn, peer) in pairs {
            self.review_permit(now, conn, peer, is_strict);
        }
    }

    pub(crate) fn watched_by(&self, conn: ConnId) -> Vec<NodeId> {
        self.presence(conn).into_iter().flat_map(|presence| presence.access.watched.keys()).copied().collect()
    }

    fn review_permit(&mut self, now: Instant, conn: ConnId, peer: NodeId, is_strict: bool) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let Some(watch) = presence.access.watched.get(&peer) else { return };
        let awaits_peers = self.is_leaderless || cluster.access.is_recovering(now);
        let may_wait = !is_strict
            && watch.sent.is_none()
            && awaits_peers
            && !self.are_separated(now, cluster, presence, peer);
        match self.current_permit(cluster, presence, &peer, may_wait) {
            None if self.is_leaderless => {}
            None => {
                let until = cluster.access.recovery_until.filter(|_| cluster.access.rules.is_some());
                let timer = Timer::Recovery(presence.cluster.clone());
                self.timers.set(timer, until);
            }
            Some(permit) if permit.is_denial() => self.deny(now, conn, peer, cluster.cause_of_denial(&peer)),
            Some(permit) => {
                let sent = hash(&permit);
                let watch =
                    self.presence_mut(conn).and_then(|presence| presence.access.watched.get_mut(&peer));
                if watch.is_some_and(|watch| watch.sent.replace(sent) != Some(sent)) {
                    self.send_permit(now, conn, peer, permit, false);
                }
            }
        }
    }

    /// `None`: the member keeps the permit that it has.
    fn current_permit(
        &self,
        cluster: &Cluster,
        own: &Presence,
        peer: &NodeId,
        may_wait: bool,
    ) -> Option<Permit> {
        let access = &cluster.access;
        let absent = access.absent.get(peer);
        if access.rules.is_some() && absent.is_some_and(|absent| absent.is_overdue) {
            return Some(Permit::default());
        }
        let Some(peer) = self.authorization(cluster, peer) else {
            return (absent.is_some() || (access.rules.is_some() && !may_wait)).then(Permit::default);
        };
        let own = &own.access.authorization;
        let permit = access.permit(own, peer, own.shares_room(peer));
        let awaits_room = may_wait && permit != access.permit(own, peer, true);
        (!awaits_room).then_some(permit)
    }

    /// Withdraws a member's permit for a peer.
    pub(crate) fn deny(&mut self, now: Instant, conn: ConnId, peer: NodeId, denial: Denial) {
        self.send_permit(now, conn, peer, Permit::default(), denial == Denial::Lapsed);
        if self.unwatch(conn, peer).is_some_and(|watch| watch.sent.is_some()) {
            self.unpair(conn, peer);
        }
    }

    /// Ends the tickets and the relayed pair of two members.
    fn unpair(&mut self, conn: ConnId, peer: NodeId) {
        let Some((own, cluster)) = self.with_cluster(conn) else { return };
        let Some(other) = cluster.members.get(&peer).and_then(|other| self.presence(*other)) else { return };
        let asked = own.introductions.tickets_to(&other.introductions);
        let tickets: Vec<TicketId> =
            asked.chain(other.introductions.tickets_to(&own.introductions)).copied().collect();
        let output = Output::Unpair { cluster: own.cluster.clone(), presences: [own.id, other.id] };
        self.outputs.push_back(output);
        for ticket in tickets {
            self.end_ticket(ticket);
        }
        self.path_ended(conn, peer);
    }
}

fn hash(permit: &Permit) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(permit)
}
