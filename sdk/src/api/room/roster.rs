//! Tracks the members of a room and queues a bounded number of events for each reader.

use std::collections::VecDeque;
use std::sync::Arc;

use meetpoint_agent::RoomNews;
use meetpoint_proto::{NodeId, SortedMap, wire};

use crate::api::explain::Sighting;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use web_time::Instant;

use super::messages::DELIVERY_TIMEOUT;
use super::{EventDetail, RoomError, RoomEvent, RoomMember};

/// Capacity of an event queue. It is large enough to hold the difference between any two states of
/// a room.
const MAX_EVENTS: usize = 4_096;

type Members = SortedMap<NodeId, RoomMember>;

#[derive(Debug, Default)]
pub(super) struct Roster {
    pub(super) members: Members,
    /// The networks of members, learned from introductions.
    pub(super) sightings: SortedMap<NodeId, Sighting>,
    /// The order of each disconnected member, and when it left.
    away: SortedMap<NodeId, (u64, Instant)>,
    pub(super) order: u64,
    pub(super) is_partial: bool,
    pub(super) is_entered: bool,
    pub(super) error: Option<RoomError>,
    is_closed: bool,
    readers: Vec<Reader>,
}

#[derive(Debug)]
struct Reader {
    /// This lock is only taken while the roster is locked.
    queue: Arc<Mutex<EventQueue>>,
    changed: mpsc::Sender<()>,
}

impl Roster {
    /// Adds a reader and returns its queue, which starts with a join for each current member.
    pub(super) fn subscribe(&mut self, changed: mpsc::Sender<()>) -> Arc<Mutex<EventQueue>> {
        let mut queue = EventQueue::default();
        queue.merge(&self.members);
        let queue = Arc::new(Mutex::new(queue));

        self.readers.retain(|reader| !reader.changed.is_closed());
        if !self.is_closed {
            self.readers.push(Reader { queue: Arc::clone(&queue), changed });
        }
        queue
    }

    /// Updates the room, wakes its readers, and returns the event that they will see.
    pub(super) fn apply(&mut self, now: Instant, news: RoomNews) -> Option<RoomEvent> {
        let event = self.update(now, news);

        self.readers.retain(|reader| !reader.changed.is_closed());
        for reader in &self.readers {
            if let Some(event) = &event {
                reader.queue.lock().push(event.clone(), &self.members);
            }
            // If the channel is full, a wakeup is already pending.
            let _ = reader.changed.try_send(());
        }
        event
    }

    /// Notifies the readers that no more events will follow.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.is_partial = true;
        self.members.clear();
        self.readers.clear();
    }

    fn update(&mut self, now: Instant, news: RoomNews) -> Option<RoomEvent> {
        self.away.retain(|_, (_, since)| now < *since + DELIVERY_TIMEOUT);

        match news {
            RoomNews::Joined(member) => {
                let wire::RoomMember { id, name, attributes, metadata, order, .. } = *member;
                let member = RoomMember {
                    id,
                    name,
                    owner: attributes.owner,
                    tags: attributes.tags,
                    metadata,
                    order,
                    has_returned: EventDetail(false),
                    may_return: EventDetail(false),
                };
                self.members.insert(id, member.clone());

                let has_returned =
                    self.away.remove(&id).is_some_and(|(known, _)| known == order && order > 0);
                return Some(RoomEvent::Joined(RoomMember {
                    has_returned: EventDetail(has_returned),
                    ..member
                }));
            }
            RoomNews::Left(id) => {
                self.sightings.remove(&id);
                let member = self.members.remove(&id)?;
                if self.away.len() < wire::MAX_ROOM_MEMBERS {
                    self.away.insert(id, (member.order, now));
                }
                return Some(RoomEvent::Left(RoomMember { may_return: EventDetail(true), ..member }));
            }
            RoomNews::StayEnded(id) => {
                self.sightings.remove(&id);
                self.away.remove(&id);
                return self.members.remove(&id).map(RoomEvent::Left);
            }
            RoomNews::Listed { order, is_complete } => {
                self.order = order;
                self.is_partial = !is_complete;
            }
            RoomNews::Entered => self.is_entered = true,
            RoomNews::Refused(refusal) => self.error = Some(RoomError::Refused(refusal)),
        }
        None
    }
}

/// The events that one reader has not consumed yet.
#[derive(Debug, Default)]
pub(super) struct EventQueue {
    /// The reader's view of the members, based on the events it has consumed so far.
    read: Members,
    events: VecDeque<RoomEvent>,
}

impl EventQueue {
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

    pub(super) fn pop_joined(&mut self, members: &Members) -> Option<RoomMember> {
        loop {
            if let (RoomEvent::Joined(member), true) = self.pop()?
                && let Some(present) = members.get(&member.id)
            {
                return Some(present.clone());
            }
        }
    }

    fn push(&mut self, event: RoomEvent, members: &Members) {
        self.events.push_back(event);
        if self.events.len() > MAX_EVENTS {
            self.merge(members);
        }
    }

    /// Replaces the events with the difference between the reader's view and `members`.
    fn merge(&mut self, members: &Members) {
        let has_left =
            |member: &&RoomMember| members.get(&member.id).is_none_or(|now| now.order != member.order);
        let left = self.read.values().filter(has_left);
        let joined = members.values().filter(|member| self.read.get(&member.id) != Some(*member));
        self.events =
            left.cloned().map(RoomEvent::Left).chain(joined.cloned().map(RoomEvent::Joined)).collect();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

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
                pass: None,
                order: 1,
            }))
        };
        let now = crate::clock::now();
        let mut roster = Roster::default();
        let (changed, _changes) = mpsc::channel(1);
        let queue = roster.subscribe(changed);
        roster.apply(now, joined(gone));
        let first = queue.lock().pop_joined(&roster.members).unwrap();
        roster.apply(now, RoomNews::Left(gone));
        roster.apply(now, joined(new));
        for _ in 0..MAX_EVENTS {
            roster.apply(now, joined(restless));
            roster.apply(now, RoomNews::Left(restless));
        }
        assert!(queue.lock().events.len() <= MAX_EVENTS);
        assert_eq!(queue.lock().pop().unwrap().0, RoomEvent::Left(first));
        assert_eq!(queue.lock().pop_joined(&roster.members).unwrap().id, new);
        assert_eq!(queue.lock().pop_joined(&roster.members), None);
    }
}
