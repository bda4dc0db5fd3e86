//! Looks up the members of all rooms that this node is in.
//!
//! Under a `same-room` rule, these nodes are reachable but are not in the list of online peers.
//! Explanations and errors must not describe them as offline.

use std::sync::{Arc, Weak};

use meetpoint_proto::NodeId;
use meetpoint_proto::name::is_same_name;

use crate::api::explain::Sighting;
use parking_lot::Mutex;

use super::roster::Roster;
use crate::api::event::Peer;

/// The rosters of this node's rooms.
#[derive(Debug, Default)]
pub(crate) struct RoomMates(Mutex<Vec<Weak<Mutex<Roster>>>>);

impl RoomMates {
    /// Looks up a member by name or ID.
    pub(crate) fn find(&self, name_or_id: &str) -> Option<Peer> {
        let id = name_or_id.parse::<NodeId>().ok();

        self.rosters().iter().find_map(|roster| {
            let roster = roster.lock();
            let member = match &id {
                Some(id) => roster.members.get(id),
                None => roster.members.values().find(|member| is_same_name(&member.name, name_or_id)),
            }?;
            Some(Peer { id: member.id, name: member.name.clone(), class: None, relayed: false })
        })
    }

    /// Records the network of a node in each room that it is a member of.
    pub(crate) fn set_sighting(&self, id: NodeId, sighting: &Sighting) {
        for roster in self.rosters() {
            let mut roster = roster.lock();
            if roster.members.contains_key(&id) {
                roster.sightings.insert(id, sighting.clone());
            }
        }
    }

    pub(crate) fn sighting(&self, id: &NodeId) -> Option<Sighting> {
        self.rosters().iter().find_map(|roster| roster.lock().sightings.get(id).cloned())
    }

    pub(super) fn add(&self, roster: &Arc<Mutex<Roster>>) {
        let mut rosters = self.0.lock();
        rosters.retain(|roster| roster.strong_count() > 0);
        rosters.push(Arc::downgrade(roster));
    }

    fn rosters(&self) -> Vec<Arc<Mutex<Roster>>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}
