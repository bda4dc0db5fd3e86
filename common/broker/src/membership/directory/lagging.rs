//! Deferred peer directory updates, for members that do not receive changes immediately.
//!
//! The broker accumulates changes for each member and sends them when the member's next message
//! arrives. On a mobile device, this avoids waking the radio just for an update. Since members send
//! their keepalives at different times, this also spreads out the work. If a member with pending
//! changes is connected through another server, the broker asks that server to report the member's
//! next keepalive.

use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::{ServerMessage, encode};
use meetpoint_proto::{ClusterName, NodeId};

use crate::Broker;
use crate::api::{ConnId, HolderOrder, Output};
use crate::state::{Cluster, DirectoryEntry, DirectoryVersion, Presence, Timer};

/// The pause between two searches for lagging members at other servers.
const SEARCH_INTERVAL: Duration = Duration::from_secs(20);
const MEMBERS_PER_STEP: usize = 500;
const STEP_INTERVAL: Duration = Duration::from_millis(10);

impl Cluster {
    /// The version of an awake member, unless it is the current one.
    fn stale_version<'a>(&self, member: &'a Presence) -> Option<&'a DirectoryVersion> {
        let sent = member.access.sent_directory.as_ref()?;
        (!member.liveness.is_dormant() && !Arc::ptr_eq(sent, &self.versions.current)).then_some(sent)
    }

    /// Whether a peer's entry has changed since the member's version.
    pub(crate) fn is_changed_for(&self, member: &Presence, peer: ConnId) -> bool {
        let entry = |version: &DirectoryVersion| version.get(&peer).map(Arc::as_ptr);
        self.stale_version(member).is_some_and(|sent| entry(sent) != entry(&self.versions.current))
    }
}

impl Broker {
    /// Notes a change of a member, if it is in the directory.
    pub(crate) fn revise_entry(&mut self, conn: ConnId) {
        if let Some((presence, cluster)) = self.with_cluster_mut(conn)
            && presence.announced
        {
            let entry = DirectoryEntry {
                node: presence.node,
                added: encode(&ServerMessage::Peers { peers: vec![presence.peer_info()] }).into(),
                removed: encode(&ServerMessage::PeerLeft { id: presence.node, silent: true }).into(),
            };
            Arc::make_mut(&mut cluster.versions.current).insert(conn, Arc::new(entry));
        }
    }

    /// Notes that a member has the current version.
    pub(crate) fn note_directory_sent(&mut self, conn: ConnId) {
        if let Some((presence, cluster)) = self.with_cluster_mut(conn)
            && !cluster.subscribers.contains(&conn)
        {
            presence.access.sent_directory = Some(Arc::clone(&cluster.versions.current));
        }
    }

    /// Sends a member the changes since its version. The caller reports the departure of `except`.
    pub(crate) fn catch_up(&mut self, conn: ConnId, except: Option<NodeId>) {
        let Some((member, cluster)) = self.with_cluster(conn) else { return };
        let Some(sent) = cluster.stale_version(member) else { return };
        if cluster.access.rules.is_some() {
            return self.update_listing(conn);
        }
        let current = &cluster.versions.current;
        let gone =
            sent.iter().filter(|(peer, entry)| !current.contains_key(*peer) && Some(entry.node) != except);
        let changed =
            current.iter().filter(|(peer, _)| **peer != conn && cluster.is_changed_for(member, **peer));
        let frames = gone.map(|(_, entry)| &entry.removed).chain(changed.map(|(_, entry)| &entry.added));
        let sends: Vec<Output> =
            frames.map(|frame| Output::SendFrame { conn, frame: Arc::clone(frame) }).collect();
        self.outputs.extend(sends);
        self.note_directory_sent(conn);
    }

    /// Plans the next search, while the cluster has members that are no subscribers.
    pub(crate) fn plan_lag_search(&mut self, now: Instant, name: &ClusterName) {
        let Some(cluster) = self.clusters.get(name) else { return };
        let timer = Timer::Lagging(name.clone());
        if cluster.members.len() > cluster.subscribers.len() && self.timers.get(&timer).is_none() {
            self.timers.set(timer, Some(now + SEARCH_INTERVAL));
        }
    }

    pub(crate) fn search_lagging(&mut self, now: Instant, name: &ClusterName) {
        let Some(Cluster { versions, members, .. }) = self.clusters.get_mut(name) else { return };
        if versions.next.is_none() {
            if Arc::ptr_eq(&versions.searched, &versions.current) {
                return self.plan_lag_search(now, name);
            }
            versions.searched = Arc::clone(&versions.current);
        }
        let first = versions.next.map_or(Bound::Unbounded, Bound::Included);
        let mut rest = members.range((first, Bound::Unbounded));
        let step: Vec<ConnId> = rest.by_ref().take(MEMBERS_PER_STEP).map(|(_, conn)| *conn).collect();
        versions.next = rest.next().map(|(node, _)| *node);
        self.timers.set(Timer::Lagging(name.clone()), versions.next.map(|_| now + STEP_INTERVAL));
        self.plan_lag_search(now, name);
        for conn in step {
            if let Some((member, cluster)) = self.with_cluster(conn)
                && member.liveness.is_delegated()
                && cluster.stale_version(member).is_some()
            {
                self.outputs.push_back(Output::Holder { conn, order: HolderOrder::Report });
            }
        }
    }
}
