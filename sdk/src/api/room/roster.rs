//! Tracks the members of a room and queues a bounded number of membership events.

use std::collections::{BTreeMap, VecDeque};

use meetpoint_agent::RoomNews;
use meetpoint_proto::{NatBehavior, NodeId, wire};

use super::{RoomError, RoomEvent, RoomMember};

/// Capacity of the event queue. It is large enough to hold the difference between any two states of
/// a room.
const MAX_EVENTS: usize = 4_096;

#[derive(Debug, Default)]
pub(super) struct Roster {
    pub(super) members: BTreeMap<NodeId, RoomMember>,
    /// The NAT behavior of members, learned from introductions.
    pub(super) behaviors: BTreeMap<NodeId, NatBehavior>,
    pub(super) is_entered: bool,
    pub(super) error: Option<RoomError>,
    /// The reader's view of the members, based on the events it has consumed so far.
    read: BTreeMap<NodeId, RoomMember>,
    events: VecDeque<RoomEvent>,
}

impl Roster {
    pub(super) fn apply(&mut self, news: RoomNews) {
        match news {
            RoomNews::Joined(member) => {
                let wire::RoomMember { id, name, attributes, metadata } = *member;
                let member =
                    RoomMember { id, name, owner: attributes.owner, tags: attributes.tags, metadata };
                self.members.insert(id, member.clone());
                self.events.push_back(RoomEvent::Joined(member));
            }
            RoomNews::Left(id) => {
                self.behaviors.remove(&id);
                self.events.extend(self.members.remove(&id).map(RoomEvent::Left));
            }
            RoomNews::Entered => self.is_entered = true,
            RoomNews::Refused(refusal) => self.error = Some(RoomError::Refused(refusal)),
        }
        if self.events.len() > MAX_EVENTS {
            let left = self.read.values().filter(|member| !self.members.contains_key(&member.id));
            let joined = self.members.values().filter(|member| self.read.get(&member.id) != Some(*member));
            self.events =
                left.cloned().map(RoomEvent::Left).chain(joined.cloned().map(RoomEvent::Joined)).collect();
        }
    }

    /// Removes and returns the next event, along with a flag that is `true` if the member is new to
    /// the reader.
    pub(super) fn pop(&mut self) -> Option<(RoomEvent, bool)> {
        let event = self.events.pop_front()?;
        let former = match &event {
            RoomEvent::Joined(member) => self.read.insert(member.id, member.clone()),
            RoomEvent::Left(member) => self.read.remove(&member.id),
        };
        Some((event, former.is_none()))
    }

    pub(super) fn pop_joined(&mut self) -> Option<RoomMember> {
        loop {
            if let (RoomEvent::Joined(member), true) = self.pop()?
                && let Some(present) = self.members.get(&member.id)
            {
                return Some(present.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::access::Attributes;

    use super::*;

    #[test]
    fn a_slow_reader_gets_the_net_effect() {
        let [gone, new, restless] = [1, 2, 3].map(|n| NodeId::from_bytes([n; 32]));
        let joined = |id| {
            let attributes = Attributes::default();
            RoomNews::Joined(Box::new(wire::RoomMember {
                id,
                name: String::new(),
                attributes,
                metadata: BTreeMap::new(),
            }))
        };
        let mut roster = Roster::default();
        roster.apply(joined(gone));
        let first = roster.pop_joined().unwrap();
        roster.apply(RoomNews::Left(gone));
        roster.apply(joined(new));
        for _ in 0..MAX_EVENTS {
            roster.apply(joined(restless));
            roster.apply(RoomNews::Left(restless));
        }
        assert!(roster.events.len() <= MAX_EVENTS);
        assert_eq!(roster.pop().unwrap().0, RoomEvent::Left(first));
        assert_eq!(roster.pop_joined().unwrap().id, new);
        assert_eq!(roster.pop_joined(), None);
    }
}
