//! Assigns channel numbers to peer addresses.
//!
//! TURN has no request that removes a channel, so the server keeps using a number after the client
//! has released it. A number therefore stays associated with its address until it is reassigned.
//!
//! Normally, a number is not reassigned until every server must have forgotten it. If no other is
//! left, the one that was released first is reassigned early, which current servers allow for
//! nodes.

use std::net::SocketAddr;

use meetpoint_proto::{SortedMap, Timers};
use web_time::{Duration, Instant};

const FIRST_CHANNEL: u16 = 0x4000;
/// The number of channels in RFC 5766, section 11. RFC 8656 allows only a quarter of them, so that
/// the first byte identifies ChannelData. A node identifies it by its source address instead.
pub(super) const MAX_CHANNELS: usize = 16_383;
/// A channel lasts ten minutes, and its number is reserved for five more (RFC 8656, section 12).
const REUSE_DELAY: Duration = Duration::from_secs(900);

/// The channel numbers of one allocation.
#[derive(Debug, Default)]
pub(super) struct Numbers {
    /// The latest address of each number, starting at [`FIRST_CHANNEL`].
    remotes: Vec<SocketAddr>,
    by_remote: SortedMap<SocketAddr, u16>,
    /// When each released number may be reassigned.
    released: Timers<u16>,
    in_use: usize,
    cursor: usize,
}

impl Numbers {
    /// Assigns a number to an address that currently has none. Returns `None` if all are in use.
    pub(super) fn assign(&mut self, now: Instant, remote: SocketAddr) -> Option<u16> {
        let is_exhausted = self.remotes.len() == MAX_CHANNELS;
        let horizon = if is_exhausted { self.released.next()? } else { now };

        let number = if let Some(&number) = self.by_remote.get(&remote) {
            self.released.set(number, None);
            number
        } else if let Some(number) = self.released.pop_due(horizon) {
            let slot = &mut self.remotes[usize::from(number - FIRST_CHANNEL)];
            self.by_remote.remove(&std::mem::replace(slot, remote));
            number
        } else {
            let number = FIRST_CHANNEL + u16::try_from(self.remotes.len()).ok()?;
            self.remotes.push(remote);
            number
        };

        self.by_remote.insert(remote, number);
        self.in_use += 1;
        Some(number)
    }

    pub(super) fn release(&mut self, now: Instant, number: u16) {
        self.released.set(number, Some(now + REUSE_DELAY));
        self.in_use -= 1;
    }

    /// Returns the latest address of a number, even if it has been released.
    pub(super) fn remote(&self, number: u16) -> Option<SocketAddr> {
        self.remotes.get(usize::from(number.checked_sub(FIRST_CHANNEL)?)).copied()
    }

    /// If numbers are scarce, returns the address of each one in turn.
    pub(super) fn next_to_review(&mut self) -> Option<SocketAddr> {
        if self.in_use < MAX_CHANNELS / 2 {
            return None;
        }

        self.cursor = (self.cursor + 1) % self.remotes.len();
        Some(self.remotes[self.cursor])
    }
}
