//! Storage for the health reports that members send about each other.
//!
//! Reports identify nodes only by ID, so this module also stores the names of recently disconnected
//! members.

use std::collections::{BTreeMap, VecDeque};

use meetpoint_proto::wire::{MAX_REPORTED_NODES, MemberReport, MemberWork};
use meetpoint_proto::{NodeId, NodeName};

use crate::api::MemberState;

/// Lost members of a cluster whose names are remembered: as many as a report can name. Some 25 KB.
const MAX_LOST_MEMBERS: usize = MAX_REPORTED_NODES;

/// One member's report on the other nodes. Nodes that it does not name are alive.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) others: BTreeMap<NodeId, MemberState>,
    /// The member's own work for the others.
    pub(crate) work: Option<MemberWork>,
}

impl Report {
    pub(crate) fn new(own: NodeId, mut reported: MemberReport) -> Self {
        reported.truncate();
        // If a node is in several lists the last one counts.
        let lists = [
            (MemberState::Suspect, reported.suspect),
            (MemberState::Parted, reported.parted),
            (MemberState::Dead, reported.dead),
        ];
        let named =
            lists.into_iter().flat_map(|(state, list)| list.into_iter().map(move |node| (node, state)));
        Self { others: named.filter(|(node, _)| *node != own).collect(), work: reported.work }
    }

    /// The node is on the other side of a partition.
    pub(crate) fn misses(&self, node: &NodeId) -> bool {
        self.others.get(node) == Some(&MemberState::Parted)
    }

    pub(crate) fn missed(&self) -> usize {
        self.others.values().filter(|state| **state == MemberState::Parted).count()
    }
}

/// The names of members that were lost, the last one at the end.
#[derive(Debug, Default)]
pub(crate) struct LostMembers(pub(crate) VecDeque<(NodeId, NodeName)>);

impl LostMembers {
    pub(crate) fn add(&mut self, node: NodeId, name: NodeName) {
        self.0.retain(|(known, _)| *known != node);
        if self.0.len() >= MAX_LOST_MEMBERS {
            self.0.pop_front();
        }
        self.0.push_back((node, name));
    }
}
