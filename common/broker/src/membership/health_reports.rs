//! Merges the health reports from nodes that run the cluster layer (`meetpoint-cluster`). Each
//! report contains one node's view of the others.
//!
//! The result is only used for display to the operator. A report is discarded when its sender's
//! session ends.
//!
//! Reports identify nodes only by ID and may refer to nodes that are no longer connected, so the
//! broker remembers the names of the members that disconnected most recently.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use meetpoint_proto::wire::MemberReport;
use meetpoint_proto::{ClusterName, NodeId, NodeName};

use crate::Broker;
use crate::api::{ConnId, MemberState, MemberView};
use crate::state::Report;

/// Sides of a partition that are told apart. This bounds the work for reports that contradict each other.
const MAX_SIDES: usize = 8;

/// How many members say each [`MemberState`] of a node.
type Counts = [usize; MemberState::ALL.len()];

/// The reports of a cluster's members at one moment. Taking them is quick, and merging them can be done elsewhere.
#[derive(Debug, Default)]
pub struct MemberReports {
    reports: BTreeMap<NodeId, Arc<Report>>,
    names: BTreeMap<NodeId, NodeName>,
}

impl MemberReports {
    /// The state of each node that reports or is named in a report, in the order of their ids.
    #[must_use]
    pub fn merge(&self) -> Vec<MemberView> {
        let sides = self.sides();
        let mut counts: BTreeMap<NodeId, Counts> =
            self.reports.keys().map(|node| (*node, Counts::default())).collect();
        for (node, state) in self.reports.values().flat_map(|report| &report.others) {
            counts.entry(*node).or_default()[*state as usize] += 1;
        }
        let view = |(node, mut counts): (NodeId, Counts)| {
            let reporters = self.reports.len() - usize::from(self.reports.contains_key(&node));
            counts[MemberState::Alive as usize] = reporters - counts.iter().sum::<usize>();
            let reported = MemberState::ALL.into_iter().filter(|state| counts[*state as usize] > 0);
            // Among states that are reported equally often this is the last one, the worst.
            let state = reported.max_by_key(|state| counts[*state as usize]).unwrap_or(MemberState::Alive);
            let name = self.names.get(&node).cloned();
            let side = sides.get(&node).copied();
            let work = self.reports.get(&node).and_then(|report| report.work.clone());
            MemberView { node, name, state, reported_by: counts[state as usize], reporters, side, work }
        };
        counts.into_iter().map(view).collect()
    }

    /// The side of each member that reports, the largest side being 1; empty without a partition. Two members are on one side if
    /// neither reports the other as parted. Each member is compared with the first one of a side only.
    fn sides(&self) -> BTreeMap<NodeId, usize> {
        let mut members: Vec<_> =
            self.reports.iter().map(|(node, report)| (report.missed(), *node, &**report)).collect();
        // A member that has not noticed the partition yet comes last: then the reports of the others tell its side.
        members.sort_by_key(|(missed, node, _)| (Reverse(*missed), *node));
        if members.first().is_none_or(|(missed, ..)| *missed == 0) {
            return BTreeMap::new();
        }
        let mut sides: Vec<Vec<(NodeId, &Report)>> = Vec::new();
        for (_, node, report) in members {
            let is_with = |side: &Vec<(NodeId, &Report)>| {
                side.first().is_some_and(|(first, its)| !its.misses(&node) && !report.misses(first))
            };
            match sides.iter().position(is_with) {
                Some(at) => sides[at].push((node, report)),
                None if sides.len() < MAX_SIDES => sides.push(vec![(node, report)]),
                None => {}
            }
        }
        sides.sort_by_key(|side| Reverse(side.len()));
        let numbered = sides.into_iter().zip(1..);
        numbered.flat_map(|(side, number)| side.into_iter().map(move |(node, _)| (node, number))).collect()
    }
}

impl Broker {
    /// Stores a member's report on the others. Its word about strangers does not count.
    pub(crate) fn members_reported(&mut self, conn: ConnId, mut reported: MemberReport) {
        if self.has_rules(conn) {
            reported.truncate();
            for nodes in [&mut reported.suspect, &mut reported.parted, &mut reported.dead] {
                nodes.retain(|node| self.may_know(conn, node));
            }
        }
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.report = Some(Arc::new(Report::new(presence.node, reported)));
    }

    /// The newest reports of a cluster's present members about each other.
    #[must_use]
    pub fn member_reports(&self, cluster: &ClusterName) -> MemberReports {
        let Some(cluster) = self.clusters.get(cluster) else { return MemberReports::default() };
        let mut known =
            MemberReports { names: cluster.lost.0.iter().cloned().collect(), ..Default::default() };
        for presence in cluster.members.values().filter_map(|conn| self.presence(*conn)) {
            known.names.insert(presence.node, presence.name.clone());
            if let Some(report) = &presence.report {
                known.reports.insert(presence.node, Arc::clone(report));
            }
        }
        known
    }
}
