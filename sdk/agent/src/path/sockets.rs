//! Tracks the additional sockets opened for port guessing during hole punching.
//!
//! Only one hole punching attempt may guess ports at a time. No matter how many attempts the server
//! starts, port guessing never sends faster or uses more file descriptors than a single attempt
//! would. The other attempts wait for their turn.

use meetpoint_proto::{NodeId, SortedMap, SortedSet, TicketId};
use web_time::{Duration, Instant};

/// How long all sockets stay open once the peer was reached: it checks the one that it selects within that time.
const SOCKET_LINGER_TIME: Duration = Duration::from_secs(7);
/// The time to live of an opener: the node's own NAT passes it on, and the next router drops it. Where there are
/// several NATs in a row the first attempts fail, so each adds a hop; the peer's NAT is farther away than that.
const OPENER_TTL: u8 = 2;
const MAX_OPENER_TTL: u8 = 5;
/// Peers whose failed attempts are remembered.
const MAX_FAILED_PEERS: usize = 1_024;

/// The extra sockets, and the ticket that uses them.
#[derive(Debug, Default)]
pub(crate) struct Sockets {
    guessing: Option<(NodeId, TicketId)>,
    /// The time from which another ticket may take over, although the current one is unfinished.
    pub(super) turn_ends_at: Option<Instant>,
    open: SortedSet<u16>,
    /// The sockets that each path uses. Paths that use none have no entry.
    used: SortedMap<NodeId, SortedSet<u16>>,
    /// Whether `open` or `used` has changed since the unused sockets were last closed.
    has_changed: bool,
    /// Until then the peer may show which socket it selects.
    stay_open: Option<Instant>,
    next: u16,
    /// How often in a row a peer was not reached directly.
    failed: SortedMap<NodeId, u8>,
}

impl Sockets {
    /// The ticket under which ports are guessed now.
    pub(crate) fn guessing(&self) -> Option<(NodeId, TicketId)> {
        self.guessing
    }

    /// A ticket begins to guess, from `count` sockets. Returns the number of the first.
    pub(super) fn begin(&mut self, peer: NodeId, ticket: TicketId, count: u16) -> u16 {
        self.guessing = Some((peer, ticket));
        self.stay_open = None;
        if count > 0 { self.take(count) } else { 0 }
    }

    /// Lets other tickets guess after this one has stopped sending from the main socket.
    pub(super) fn release(&mut self, peer: NodeId, ticket: TicketId) {
        self.guessing.take_if(|guessing| *guessing == (peer, ticket));
    }

    /// A ticket is over, with a direct path or without.
    pub(super) fn end(&mut self, now: Instant, peer: NodeId, ticket: TicketId, is_met: bool) {
        self.note(peer, is_met);
        if self.guessing == Some((peer, ticket)) {
            self.guessing = None;
            self.stay_open = is_met.then_some(now + SOCKET_LINGER_TIME);
        }
    }

    fn note(&mut self, peer: NodeId, is_met: bool) {
        if is_met {
            self.failed.remove(&peer);
        } else {
            if self.failed.len() >= MAX_FAILED_PEERS && !self.failed.contains_key(&peer) {
                self.failed.pop_first();
            }

            let failed = self.failed.get_or_default(peer);
            *failed = failed.saturating_add(1);
        }
    }

    /// The time to live of packets that open this node's NAT for a peer's.
    pub(super) fn opener_ttl(&self, peer: &NodeId) -> u8 {
        let failed = self.failed.get(peer).copied().unwrap_or(0);
        OPENER_TTL.saturating_add(failed).min(MAX_OPENER_TTL)
    }

    /// Forgets failures, which are about the former network only.
    pub(crate) fn network_changed(&mut self) {
        self.failed.clear();
    }

    pub(crate) fn is_open(&self, number: u16) -> bool {
        self.open.contains(&number)
    }

    /// When the sockets of the last guesses may be closed.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.stay_open
    }

    /// True if sockets may be open that nothing needs.
    pub(crate) fn may_close(&self, now: Instant) -> bool {
        let is_needed = self.guessing.is_some() || self.stay_open.is_some_and(|until| now < until);
        !is_needed && self.has_changed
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

    /// Closes the sockets that no path uses, except for `reserved`. Returns the sockets that stay
    /// open, if any were closed.
    pub(crate) fn close_unused(&mut self, reserved: SortedSet<u16>) -> Option<Vec<u16>> {
        self.has_changed = !reserved.is_empty();
        let mut used = reserved;
        used.extend(self.used.values().flat_map(SortedSet::iter).copied());

        self.stay_open = None;
        if self.open.iter().all(|number| used.contains(number)) {
            return None;
        }
        self.open.retain(|number| used.contains(number));
        Some(self.open.iter().copied().collect())
    }

    /// Numbers for `count` sockets, none of which is in use.
    fn take(&mut self, count: u16) -> u16 {
        let is_free = |first: u16| !(0..count).any(|n| self.open.contains(&first.wrapping_add(n)));
        let mut first = self.next;
        // Few are in use at a time, and each is passed once.
        for _ in 0..=self.open.len() {
            if is_free(first) {
                break;
            }
            first = first.wrapping_add(count);
        }
        self.next = first.wrapping_add(count);
        self.open.extend((0..count).map(|n| first.wrapping_add(n)));
        first
    }
}
