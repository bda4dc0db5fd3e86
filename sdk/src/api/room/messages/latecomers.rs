//! Decides what a member gets if it appears after broadcasts that were meant for it.
//!
//! After a server restart, a node can enter a room before the earlier members have returned. Its
//! broadcasts are held until the list is complete, and are then sent to each of those members. Any
//! other member that was already in the room at the time of a broadcast is notified of the gap.

use std::sync::Arc;

use super::Payload;
use super::mailbox::Mailbox;

/// This is less than a queue holds, so that the held broadcasts fit into it.
const MAX_HELD_BYTES: usize = 12 << 20;

#[derive(Debug, Default)]
pub(super) struct Latecomers {
    own_order: u64,
    /// The highest order of any member so far. Those up to it have entered in the past.
    newest_order: u64,
    /// For each channel, the value of `newest_order` at its most recent broadcast.
    horizons: Vec<(Arc<Mailbox>, u64)>,
    /// `None` once the list of members has been complete.
    held: Option<Held>,
    has_entered: bool,
}

#[derive(Debug, Default)]
struct Held {
    broadcasts: Vec<(Arc<Mailbox>, Payload)>,
    bytes: usize,
    /// How many broadcasts of each channel did not fit.
    dropped: Vec<(Arc<Mailbox>, usize)>,
}

/// What a new recipient starts with.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    pub(super) broadcasts: Vec<(Arc<Mailbox>, Payload)>,
    /// The channels on which it has missed broadcasts, with the number to report to the sender.
    pub(super) gaps: Vec<(Arc<Mailbox>, usize)>,
}

impl CatchUp {
    pub(super) fn is_empty(&self) -> bool {
        self.broadcasts.is_empty() && self.gaps.is_empty()
    }
}

impl Latecomers {
    /// Records this node's position, and whether all members are known.
    pub(super) fn on_listed(&mut self, own_order: u64, is_complete: bool) {
        self.own_order = own_order;
        self.newest_order = self.newest_order.max(own_order);

        if is_complete {
            self.stop_holding();
        } else if !self.has_entered {
            self.held = Some(Held::default());
        }
        self.has_entered = true;
    }

    /// Records a reliable broadcast. Returns `true` if it is the first one that is held.
    pub(super) fn on_broadcast(&mut self, mailbox: &Arc<Mailbox>, data: &Payload) -> bool {
        *entry(&mut self.horizons, mailbox) = self.newest_order;
        let Some(held) = &mut self.held else { return false };

        let is_first = held.bytes == 0;
        held.bytes = held.bytes.saturating_add(data.queued_bytes());
        if held.bytes <= MAX_HELD_BYTES {
            held.broadcasts.push((Arc::clone(mailbox), data.clone()));
        } else {
            *entry(&mut held.dropped, mailbox) += 1;
        }
        is_first
    }

    /// Returns what a member needs, unless it already has a recipient. An `order` of 0 is unknown.
    pub(super) fn on_member(&mut self, order: u64) -> CatchUp {
        self.newest_order = self.newest_order.max(order);

        match &self.held {
            _ if order == 0 => CatchUp::default(),
            Some(held) if order < self.own_order => {
                CatchUp { broadcasts: held.broadcasts.clone(), gaps: held.dropped.clone() }
            }
            _ => {
                let missed = self.horizons.iter().filter(|(_, horizon)| order <= *horizon);
                CatchUp {
                    broadcasts: Vec::new(),
                    gaps: missed.map(|(mailbox, _)| (Arc::clone(mailbox), 0)).collect(),
                }
            }
        }
    }

    /// Returns whether any broadcasts are held, or with `Some`, those of one channel.
    pub(super) fn is_holding(&self, channel: Option<&Arc<Mailbox>>) -> bool {
        let has_broadcast =
            |(known, _): &(Arc<Mailbox>, u64)| channel.is_none_or(|it| Arc::ptr_eq(it, known));
        self.held.is_some() && self.horizons.iter().any(has_broadcast)
    }

    pub(super) fn stop_holding(&mut self) {
        self.held = None;
    }
}

fn entry<'a, T: Default>(table: &'a mut Vec<(Arc<Mailbox>, T)>, mailbox: &Arc<Mailbox>) -> &'a mut T {
    let index = table.iter().position(|(known, _)| Arc::ptr_eq(known, mailbox)).unwrap_or_else(|| {
        table.push((Arc::clone(mailbox), T::default()));
        table.len() - 1
    });
    &mut table[index].1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(catch_up: &CatchUp) -> (usize, Vec<usize>) {
        (catch_up.broadcasts.len(), catch_up.gaps.iter().map(|(_, count)| *count).collect())
    }

    #[test]
    fn an_earlier_member_gets_the_broadcasts_or_a_gap() {
        let mailbox = Arc::new(Mailbox::new("chat".into(), Default::default()));
        let mut latecomers = Latecomers::default();
        latecomers.on_listed(10, false);
        assert!(latecomers.on_member(3).is_empty());

        let large = Payload::from(vec![0; 1 << 20]);
        assert!(latecomers.on_broadcast(&mailbox, &large));
        assert_eq!(counts(&latecomers.on_member(4)), (1, vec![]));
        assert!(latecomers.on_member(11).is_empty(), "a newcomer has no history");

        assert!((0..13).all(|_| !latecomers.on_broadcast(&mailbox, &large)));
        assert_eq!(counts(&latecomers.on_member(5)), (11, vec![3]));

        latecomers.on_listed(10, true);
        latecomers.on_listed(10, false);
        assert!(!latecomers.is_holding(None), "a node that has been in the room knows its members");
        assert_eq!(counts(&latecomers.on_member(11)), (0, vec![0]));
        assert!(latecomers.on_member(12).is_empty());
    }
}
