//! Holds requests that cannot be decided yet, so that they can be handled again later.
//!
//! Dropping such a request is not an option, because clients do not retransmit over TCP or TLS.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::five_tuple::FiveTuple;

/// Requests only wait for a fraction of a second, so few of them wait at the same time.
const MAX_REQUESTS: usize = 256;
/// A longer request does not fit in an Ethernet frame.
const MAX_REQUEST_BYTES: usize = 1500;

/// A request's origin and its bytes.
type StoredRequest = (FiveTuple, Box<[u8]>);

#[derive(Default)]
pub(crate) struct PostponedRequests {
    by_deadline: BTreeMap<(Instant, u64), StoredRequest>,
    added: u64,
}

impl PostponedRequests {
    /// Stores a request until `deadline`. Returns `false` if there is no room for it.
    pub(crate) fn push(&mut self, deadline: Instant, tuple: FiveTuple, request: &[u8]) -> bool {
        if self.by_deadline.len() >= MAX_REQUESTS || request.len() > MAX_REQUEST_BYTES {
            return false;
        }

        self.added += 1;
        self.by_deadline.insert((deadline, self.added), (tuple, request.into()));
        true
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.by_deadline.first_key_value().map(|((deadline, _), _)| *deadline)
    }

    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<StoredRequest> {
        let first = self.by_deadline.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }
}
