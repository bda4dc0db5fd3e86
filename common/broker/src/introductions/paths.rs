//! Tracks the paths that online members report, for the cluster graph that is shown to operators.
//!
//! A member reports its path to a peer after each introduction, and again when it stops using the
//! path. Changes in between are not reported, so the graph can be out of date until the next
//! introduction. A report is no longer shown once either node's session has ended.
//!
//! The reports are purely informational.

use std::ops::Bound;
use std::time::{Duration, Instant};

use meetpoint_proto::wire::TicketOutcome;
use meetpoint_proto::{ClusterName, NodeId, TicketId};

use crate::Broker;
use crate::api::{ConnId, Event, Limit, Output, PathView};
use crate::state::{PathReport, Phase};

impl Broker {
    /// One side of a ticket says how the two are connected.
    pub(crate) fn note_path(
        &mut self,
        now: Instant,
        both: [ConnId; 2],
        ticket: TicketId,
        (outcome, rtt): (TicketOutcome, Option<Duration>),
    ) {
        let [Some(a), Some(b)] = both.map(|conn| self.presence(conn).map(|presence| presence.node)) else {
            return;
        };
        let report = PathReport { at: now, ticket, outcome, rtt };
        let mut has_changed = false;
        for (conn, peer) in both.into_iter().zip([b, a]) {
            self.make_room_for_reports(now, conn, &peer);
            let Some(presence) = self.presence_mut(conn) else { return };
            has_changed |= presence.paths.note(peer, report);
        }
        let Some(cluster) = self.presence(both[0]).map(|presence| presence.cluster.clone()) else { return };
        if has_changed {
            let event = Event::Path { cluster, path: report.view(now, a, b) };
            self.outputs.push_back(Output::Event(event));
        }
    }

    /// Makes room for a peer in a member's tables of paths and relayed pairs.
    pub(crate) fn make_room_for_reports(&mut self, now: Instant, conn: ConnId, peer: &NodeId) {
        let Some(Phase::Member(presence)) = self.conns.get_mut(&conn).map(|state| &mut state.phase) else {
            return;
        };
        let Some(cluster) = self.clusters.get(&presence.cluster) else { return };

        let is_needed = |peer: &NodeId| cluster.may_be_online(now, peer);
        let budget = &mut self.report_budget;
        let has_all_pairs = presence.relays.make_room(peer, budget, is_needed);
        let has_all_paths = presence.path_allowance.make_room(&mut presence.paths.0, peer, budget, is_needed);

        if !has_all_pairs || !has_all_paths {
            self.report_limit(conn, Limit::PathReports);
        }
    }

    /// A member has given up its path to a peer.
    pub(crate) fn path_ended(&mut self, conn: ConnId, peer: NodeId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let cluster = presence.cluster.clone();
        let node = presence.node;
        if !presence.paths.end(&peer) {
            return;
        }
        let other = self.clusters.get(&cluster).and_then(|cluster| cluster.members.get(&peer).copied());
        // The paths of a node that has left ended with its presence.
        let Some(other) = other.and_then(|conn| self.presence_mut(conn)) else { return };
        other.paths.end(&node);
        let nodes = [node.min(peer), node.max(peer)];
        self.outputs.push_back(Output::Event(Event::PathEnded { cluster, nodes }));
    }

    /// How the present members of a cluster are connected, in the order of both ids, the lower one
    /// first: at most `limit` pairs after the pair `after`.
    #[must_use]
    pub fn paths(
        &self,
        now: Instant,
        cluster: &ClusterName,
        after: Option<[NodeId; 2]>,
        limit: usize,
    ) -> Vec<PathView> {
        let Some(cluster) = self.clusters.get(cluster) else { return Vec::new() };
        let first = after.map_or(Bound::Unbounded, |[first, _]| Bound::Included(first));
        let members = cluster.members.range((first, Bound::Unbounded));
        let pairs =
            members.filter_map(|(a, conn)| Some((*a, self.presence(*conn)?))).flat_map(|(a, presence)| {
                let behind = match after {
                    Some([first, second]) if first == a => second.max(a),
                    _ => a,
                };
                let peers = presence.paths.0.range((Bound::Excluded(behind), Bound::Unbounded));
                peers.map(move |(b, report)| (a, *b, report))
            });
        // A report that is older than either presence is about an earlier one.
        let stands = |(_, b, report): &(NodeId, NodeId, &PathReport)| {
            let other = cluster.members.get(b).and_then(|conn| self.presence(*conn));
            other.is_some_and(|other| other.since <= report.at)
        };
        pairs.filter(stands).take(limit).map(|(a, b, report)| report.view(now, a, b)).collect()
    }
}
