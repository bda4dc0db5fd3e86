//! Reassembles the page's messages, and decides when to acknowledge them.

use std::time::{Duration, Instant};

use super::MAX_MESSAGE_LEN;
use super::packet::{Chunk, DATA_FIELDS_LEN, FIRST_FRAGMENT, LAST_FRAGMENT, is_after, u32_at};

/// A fragment waits for the rest of its message until one that is this many TSNs newer replaces
/// it. DTLS drops records that are reordered further than this anyway.
const MAX_FRAGMENTS: u32 = 64;
/// Every full QUIC packet is acknowledged immediately, because a browser's window only grows by
/// one packet per SACK.
const MAX_UNACKNOWLEDGED_LEN: usize = 1_200;
/// Less data is acknowledged after this delay, so that not every QUIC ACK causes a SACK.
pub(super) const SACK_DELAY: Duration = Duration::from_millis(25);

#[derive(Clone)]
struct Fragment {
    tsn: u32,
    flags: u8,
    payload: Vec<u8>,
}

pub(super) struct Receiver {
    newest_tsn: u32,
    unacknowledged_len: usize,
    sack_due: Option<Instant>,
    /// A ring that is indexed by [`slot`].
    fragments: Vec<Option<Fragment>>,
}

impl Receiver {
    pub(super) fn new(first_tsn: u32) -> Self {
        Self {
            newest_tsn: first_tsn.wrapping_sub(1),
            unacknowledged_len: 0,
            sack_due: None,
            fragments: vec![None; MAX_FRAGMENTS as usize],
        }
    }

    /// Processes a DATA chunk, and returns the message that it completes.
    pub(super) fn handle_data(&mut self, now: Instant, chunk: Chunk<'_>) -> Option<Vec<u8>> {
        let tsn = u32_at(chunk.value, 0)?;
        let payload = chunk.value.get(DATA_FIELDS_LEN..).filter(|payload| !payload.is_empty())?;

        self.unacknowledged_len += payload.len();
        let is_urgent = self.unacknowledged_len >= MAX_UNACKNOWLEDGED_LEN;
        self.acknowledge(tsn, if is_urgent { now } else { now + SACK_DELAY });

        if chunk.flags & FIRST_FRAGMENT != 0 && chunk.flags & LAST_FRAGMENT != 0 {
            return Some(payload.to_vec());
        }

        self.fragments[slot(tsn)] = Some(Fragment { tsn, flags: chunk.flags, payload: payload.to_vec() });
        self.reassemble(tsn)
    }

    /// Schedules a SACK for everything up to `tsn`, whether it has arrived or not.
    pub(super) fn acknowledge(&mut self, tsn: u32, due: Instant) {
        if is_after(tsn, self.newest_tsn) {
            self.newest_tsn = tsn;
        }
        self.sack_due = Some(self.sack_due.map_or(due, |earlier| earlier.min(due)));
    }

    pub(super) const fn sack_due(&self) -> Option<Instant> {
        self.sack_due
    }

    /// Returns the TSN to acknowledge, if a SACK is due.
    pub(super) fn take_sack(&mut self, now: Instant) -> Option<u32> {
        self.sack_due.take_if(|due| *due <= now)?;
        self.unacknowledged_len = 0;
        Some(self.newest_tsn)
    }

    fn reassemble(&mut self, tsn: u32) -> Option<Vec<u8>> {
        let first = self.find_flag(tsn, -1, FIRST_FRAGMENT)?;
        let last = self.find_flag(tsn, 1, LAST_FRAGMENT)?;

        let mut message = Vec::new();
        for offset in 0..=last.wrapping_sub(first) {
            message.extend(self.fragments[slot(first.wrapping_add(offset))].take()?.payload);
        }
        (message.len() <= MAX_MESSAGE_LEN).then_some(message)
    }

    /// Walks over consecutive fragments until one has `flag`, and returns its TSN.
    fn find_flag(&self, mut tsn: u32, step: i32, flag: u8) -> Option<u32> {
        loop {
            let fragment = self.fragments[slot(tsn)].as_ref().filter(|fragment| fragment.tsn == tsn)?;
            if fragment.flags & flag != 0 {
                return Some(tsn);
            }
            tsn = tsn.wrapping_add_signed(step);
        }
    }
}

const fn slot(tsn: u32) -> usize {
    (tsn % MAX_FRAGMENTS) as usize
}
