//! The neighbours that each member probes: a few, and the same for as long as the members are the same.
//!
//! Between NATs every pair of members that probes each other needs a punched path that is kept alive; a full mesh of 1,000
//! members would be 500,000 of them. So members stand on [`RINGS`] rings, in an order of its own on each, and the ones before and
//! after a member on any ring are its neighbours. Random rings make an expander (Rapid, section 4.1): no group of members is
//! connected to the rest by a few paths only, and gossip reaches all in a few steps. Everybody computes the rings from the
//! members' ids, so nobody negotiates.

use std::collections::BTreeSet;

use meetpoint_proto::NodeId;

use crate::view::mixed;

/// Rings; a member has at most twice as many neighbours.
pub const RINGS: usize = 8;

/// The members on both sides of this one on one ring, with their distance going forward.
#[derive(Debug, Clone, Copy, Default)]
struct Ring {
    next: Option<(u64, NodeId)>,
    previous: Option<(u64, NodeId)>,
}

/// The neighbours of one member.
#[derive(Debug)]
pub(crate) struct Overlay {
    own: NodeId,
    members: BTreeSet<NodeId>,
    rings: [Ring; RINGS],
    has_changed: bool,
}

impl Overlay {
    pub(crate) fn new(own: NodeId) -> Self {
        Self { own, members: BTreeSet::new(), rings: [Ring::default(); RINGS], has_changed: false }
    }

    pub(crate) fn insert(&mut self, node: NodeId) {
        if node == self.own || !self.members.insert(node) {
            return;
        }
        self.has_changed = true;
        for number in 0..RINGS {
            self.rings[number].place(number, &self.own, node);
        }
    }

    pub(crate) fn remove(&mut self, node: &NodeId) {
        if !self.members.remove(node) {
            return;
        }
        self.has_changed = true;
        for number in 0..RINGS {
            let Ring { next, previous } = self.rings[number];
            if [next, previous].into_iter().flatten().any(|(_, neighbour)| neighbour == *node) {
                self.rings[number] = Ring::default();
                self.place_all(number);
            }
        }
    }

    /// The neighbours, if members have come or gone since the last call.
    pub(crate) fn take_change(&mut self) -> Option<BTreeSet<NodeId>> {
        std::mem::take(&mut self.has_changed).then(|| self.neighbours())
    }

    /// All members as long as they are few, else those beside this one on the rings.
    pub(crate) fn neighbours(&self) -> BTreeSet<NodeId> {
        if self.members.len() <= 2 * RINGS {
            return self.members.clone();
        }
        beside(&self.rings)
    }

    /// The neighbours of another member, computed from this member's view.
    pub(crate) fn neighbours_of(&self, node: &NodeId) -> BTreeSet<NodeId> {
        let mut rings = [Ring::default(); RINGS];
        for member in self.members.iter().chain([&self.own]).filter(|member| *member != node) {
            rings.iter_mut().enumerate().for_each(|(number, ring)| ring.place(number, node, *member));
        }
        beside(&rings)
    }

    fn place_all(&mut self, number: usize) {
        let Self { own, members, rings, .. } = self;
        members.iter().for_each(|node| rings[number].place(number, own, *node));
    }
}

impl Ring {
    /// Makes a member the neighbour on a ring if it is nearer than the current one.
    fn place(&mut self, number: usize, own: &NodeId, node: NodeId) {
        let distance = position(number, &node).wrapping_sub(position(number, own));
        if self.next.is_none_or(|next| (distance, node) < next) {
            self.next = Some((distance, node));
        }
        if self.previous.is_none_or(|previous| (distance, node) > previous) {
            self.previous = Some((distance, node));
        }
    }
}

fn beside(rings: &[Ring; RINGS]) -> BTreeSet<NodeId> {
    rings.iter().flat_map(|ring| [ring.next, ring.previous]).flatten().map(|(_, node)| node).collect()
}

/// Where a member stands on a ring. Ids are public keys, so their first bytes are as good as random.
fn position(ring: usize, node: &NodeId) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = *node.as_bytes();
    mixed(u64::from_be_bytes([a, b, c, d, e, f, g, h]) ^ mixed(ring as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(n: u32) -> NodeId {
        let mut bytes = [0; 32];
        // Spread over all values, like real ids.
        bytes[..8].copy_from_slice(&u64::from(n).wrapping_mul(0x2545_f491_4f6c_dd1d).to_be_bytes());
        NodeId::from_bytes(bytes)
    }

    #[test]
    fn neighbours_are_mutual_few_and_connected() {
        let all: Vec<NodeId> = (1..=300).map(node).collect();
        let neighbours = |own: &NodeId| {
            let mut overlay = Overlay::new(*own);
            all.iter().for_each(|node| overlay.insert(*node));
            overlay.neighbours()
        };
        for own in &all {
            let theirs = neighbours(own);
            assert!((RINGS..=2 * RINGS).contains(&theirs.len()), "{}", theirs.len());
            assert!(theirs.iter().all(|other| neighbours(other).contains(own)));
        }
        let (mut reached, mut steps) = (BTreeSet::from([all[0]]), 0);
        while reached.len() < all.len() {
            let next: BTreeSet<NodeId> = reached.iter().flat_map(neighbours).collect();
            reached.extend(next);
            steps += 1;
            assert!(steps <= 4, "an expander of 300 members is crossed in few steps");
        }
    }

    #[test]
    fn rings_close_when_a_member_leaves() {
        let mut overlay = Overlay::new(node(0));
        (1..=100).for_each(|n| overlay.insert(node(n)));
        for n in 1..=70 {
            overlay.remove(&node(n));
            let mut fresh = Overlay::new(node(0));
            (n + 1..=100).for_each(|n| fresh.insert(node(n)));
            assert_eq!(overlay.neighbours(), fresh.neighbours(), "after {n}");
        }
    }
}
