//! Tracks the additional sockets that are opened for port guessing.
//!
//! Sockets are opened in blocks. A symmetric NAT gives a socket another port for each destination,
//! so concurrent tickets usually share one block. No matter how many attempts the server starts,
//! the blocks together never have more sockets than the largest plan needs.

use meetpoint_proto::{NodeId, SortedMap, SortedSet, TicketId};
use web_time::{Duration, Instant};

use super::plan::SOCKETS_RANDOM;

/// How long a block stays open after a peer was reached. The peer checks the socket that it has
/// selected within this time.
const LINGER_TIME: Duration = Duration::from_secs(7);
/// The number of sockets in all blocks together.
const MAX_SOCKETS: u16 = SOCKETS_RANDOM;

/// How a ticket uses its sockets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sharing {
    /// Any sockets will do.
    Shared,
    /// The sockets must be new, because the peer predicts the ports that they will get.
    Fresh,
    /// The plan also needs most of the node's guesses, so only one such ticket runs at a time.
    Exclusive,
}

/// The sockets that a ticket has been given.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lease {
    pub(super) first: u16,
    pub(super) count: u16,
    /// Whether the driver has yet to open the sockets.
    pub(super) is_new: bool,
}

/// The extra sockets, and the tickets and paths that use them.
#[derive(Debug, Default)]
pub(crate) struct Sockets {
    blocks: Vec<Block>,
    open: SortedSet<u16>,
    /// The sockets that each path uses. Paths that use none have no entry.
    used: SortedMap<NodeId, SortedSet<u16>>,
    /// Whether a socket may have become unused since [`Self::close_unused`] last ran.
    has_changed: bool,
    next: u16,
}

/// Sockets with consecutive numbers.
#[derive(Debug)]
struct Block {
    first: u16,
    requested: u16,
    /// The number of sockets that the driver could open.
    opened: u16,
    sharing: Sharing,
    tickets: SortedMap<TicketId, NodeId>,
    lingers_until: Option<Instant>,
}

impl Block {
    fn numbers(&self) -> impl Iterator<Item = u16> {
        numbers(self.first, self.requested)
    }

    fn is_in_use(&self) -> bool {
        !self.tickets.is_empty()
    }
}

impl Sockets {
    /// Returns whether a ticket holds sockets.
    pub(super) fn is_in_use(&self) -> bool {
        self.blocks.iter().any(Block::is_in_use)
    }

    /// Gives a ticket `count` sockets. Returns `None` if it has to wait for other tickets.
    pub(super) fn acquire(
        &mut self,
        peer: NodeId,
        ticket: TicketId,
        count: u16,
        sharing: Sharing,
    ) -> Option<Lease> {
        let fits = |block: &&mut Block| block.sharing == Sharing::Shared && block.requested == count;
        if sharing == Sharing::Shared
            && let Some(block) = self.blocks.iter_mut().find(fits)
        {
            block.tickets.insert(ticket, peer);
            return Some(Lease { first: block.first, count: block.opened, is_new: false });
        }

        let in_use = || self.blocks.iter().filter(|block| block.is_in_use());
        let has_rival = sharing == Sharing::Exclusive && in_use().any(|block| block.sharing == sharing);
        if has_rival || socket_count(in_use()) + count > MAX_SOCKETS {
            return None;
        }

        if socket_count(self.blocks.iter()) + count > MAX_SOCKETS {
            self.blocks.retain(Block::is_in_use);
            self.has_changed = true;
        }

        let first = self.take_numbers(count);
        let tickets = SortedMap::from_iter([(ticket, peer)]);
        self.blocks.push(Block {
            first,
            requested: count,
            opened: count,
            sharing,
            tickets,
            lingers_until: None,
        });
        Some(Lease { first, count, is_new: true })
    }

    /// Records how many sockets of a block the driver has opened, and returns the block's tickets.
    pub(crate) fn on_opened(&mut self, first: u16, count: u16) -> Vec<(TicketId, NodeId)> {
        let Some(block) = self.blocks.iter_mut().find(|block| block.first == first) else {
            return Vec::new();
        };

        block.opened = block.opened.min(count);
        block.tickets.iter().map(|(ticket, peer)| (*ticket, *peer)).collect()
    }

    /// Takes back a ticket's sockets. `is_met` means that the peer was reached directly.
    pub(super) fn release(&mut self, now: Instant, ticket: TicketId, is_met: bool) {
        for block in &mut self.blocks {
            if block.tickets.remove(&ticket).is_some() && is_met {
                block.lingers_until = Some(now + LINGER_TIME);
            }
        }

        self.drop_expired_blocks(now);
    }

    pub(crate) fn is_open(&self, number: u16) -> bool {
        self.open.contains(&number)
    }

    /// Returns when [`Self::close_unused`] can next close a block.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.blocks.iter().filter(|block| !block.is_in_use()).filter_map(|block| block.lingers_until).min()
    }

    /// Records the sockets that the path to `peer` uses.
    pub(crate) fn set_used(&mut self, peer: NodeId, sockets: SortedSet<u16>) {
        if sockets.is_empty() {
            self.has_changed |= self.used.remove(&peer).is_some();
        } else if self.used.get(&peer) != Some(&sockets) {
            self.used.insert(peer, sockets);
            self.has_changed = true;
        }
    }

    /// Closes the sockets that no block or path needs. Returns the sockets that stay open, if any
    /// were closed.
    pub(crate) fn close_unused(&mut self, now: Instant) -> Option<Vec<u16>> {
        self.drop_expired_blocks(now);
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }

        let mut needed: SortedSet<u16> = self.blocks.iter().flat_map(Block::numbers).collect();
        needed.extend(self.used.values().flat_map(SortedSet::iter).copied());

        let before = self.open.len();
        self.open.retain(|number| needed.contains(number));
        (self.open.len() < before).then(|| self.open.iter().copied().collect())
    }

    fn drop_expired_blocks(&mut self, now: Instant) {
        let before = self.blocks.len();
        self.blocks.retain(|block| block.is_in_use() || block.lingers_until.is_some_and(|until| now < until));
        self.has_changed |= self.blocks.len() < before;
    }

    /// Returns the first of `count` consecutive numbers that are not in use.
    fn take_numbers(&mut self, count: u16) -> u16 {
        let mut first = self.next;
        // Few numbers are in use at a time, and each is passed only once.
        for _ in 0..=self.open.len() {
            if !numbers(first, count).any(|number| self.open.contains(&number)) {
                break;
            }
            first = first.wrapping_add(count);
        }

        self.next = first.wrapping_add(count);
        self.open.extend(numbers(first, count));
        first
    }
}

fn numbers(first: u16, count: u16) -> impl Iterator<Item = u16> {
    (0..count).map(move |offset| first.wrapping_add(offset))
}

fn socket_count<'a>(blocks: impl Iterator<Item = &'a Block>) -> u16 {
    blocks.map(|block| block.requested).sum()
}
