//! The gossip queue: which members' changes still have to be passed on, and how often.
//!
//! The queue holds member ids, not claims: a message carries the state that is known when it leaves. So a member that restarts a
//! thousand times is still one entry.

use std::collections::{BTreeMap, VecDeque};

use meetpoint_proto::NodeId;

/// A change is sent this many times, and once more for each doubling of the number of members. With 1,000 members that is 12;
/// then each member hears of it 12 times on average, and one in 100,000 never. The comparison of views reaches that one.
const MIN_SENDS: u32 = 3;

/// The queue of members whose changes are being gossiped.
#[derive(Debug, Default)]
pub(crate) struct GossipQueue {
    /// For each member the number of its entry in the queue, and how often its change was sent.
    places: BTreeMap<NodeId, (u64, u32)>,
    /// The newest first; entries that were sent go to the end. An entry whose number is no longer its member's is stale.
    queue: VecDeque<(NodeId, u64)>,
    last: u64,
}

impl GossipQueue {
    /// Queues a change of this member.
    pub(crate) fn add(&mut self, node: NodeId) {
        self.last += 1;
        self.places.insert(node, (self.last, 0));
        self.queue.push_front((node, self.last));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Offers entries until one does not fit into the message (`None`) or all were offered. Each that is taken (`true`) counts as
    /// sent, and is dropped once it was sent often enough for a cluster of `members`.
    pub(crate) fn offer(&mut self, members: usize, mut take: impl FnMut(NodeId) -> Option<bool>) {
        let enough = MIN_SENDS + members.max(1).ilog2();
        for _ in 0..self.queue.len() {
            let Some((node, number)) = self.queue.pop_front() else { return };
            let Some(place) = self.places.get_mut(&node).filter(|place| place.0 == number) else { continue };
            match take(node) {
                Some(is_taken) => place.1 += u32::from(is_taken),
                None => return self.queue.push_front((node, number)),
            }
            if place.1 >= enough {
                self.places.remove(&node);
            } else {
                self.queue.push_back((node, number));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_changes_go_first_and_all_are_sent_often_enough() {
        let node = |n: u8| NodeId::from_bytes([n; 32]);
        let mut news = GossipQueue::default();
        (0..10).for_each(|n| news.add(node(n)));
        news.add(node(5));
        let (mut sent, mut messages) = (Vec::new(), 0);
        while !news.is_empty() {
            let mut room = 4;
            news.offer(16, |node| {
                room -= 1;
                (room >= 0).then(|| sent.push(node)).map(|()| true)
            });
            messages += 1;
        }
        assert_eq!(sent[..4], [node(5), node(9), node(8), node(7)]);
        assert_eq!((sent.len(), messages), (10 * 7, 18));
        assert!((0..10).all(|n| sent.iter().filter(|sent| **sent == node(n)).count() == 7));
    }
}
