//! An index of a cluster's members by name.
//!
//! Names are case-insensitive, and the registry assigns each name to only one node. However, a
//! registry created by an older Meetpoint version may contain two nodes with names that differ only
//! in case. Both nodes remain members, and each can be looked up using its exact casing.

use std::collections::BTreeMap;

use meetpoint_proto::NodeName;
use meetpoint_proto::name::folded_name;

use crate::api::ConnId;

/// The names of a cluster's present members.
#[derive(Debug, Default)]
pub(crate) struct Names(BTreeMap<String, Vec<(NodeName, ConnId)>>);

impl Names {
    pub(crate) fn insert(&mut self, name: NodeName, conn: ConnId) {
        self.0.entry(folded_name(name.as_str())).or_insert_with(|| Vec::with_capacity(1)).push((name, conn));
    }

    pub(crate) fn remove(&mut self, name: &NodeName, conn: ConnId) {
        let folded = folded_name(name.as_str());
        if let Some(holders) = self.0.get_mut(&folded) {
            holders.retain(|(_, holder)| *holder != conn);
            if holders.is_empty() {
                self.0.remove(&folded);
            }
        }
    }

    /// The member of this name. Of two it is the one whose name is written like this, or else the first.
    pub(crate) fn find(&self, name: &str) -> Option<ConnId> {
        let holders = self.holders(name);
        let exact = holders.iter().find(|(known, _)| known.as_str() == name);
        exact.or(holders.first()).map(|(_, conn)| *conn)
    }

    /// The member whose name is written exactly like this.
    pub(crate) fn holder(&self, name: &NodeName) -> Option<ConnId> {
        let mut holders = self.holders(name.as_str()).iter();
        holders.find(|(known, _)| known == name).map(|(_, conn)| *conn)
    }

    /// All members of this name.
    pub(crate) fn holders(&self, name: &str) -> &[(NodeName, ConnId)] {
        self.0.get(&folded_name(name)).map_or(&[], Vec::as_slice)
    }
}
