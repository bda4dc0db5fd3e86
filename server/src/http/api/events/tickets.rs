//! Single-use tickets for authenticating WebSocket connections.
//!
//! Browsers cannot set headers on WebSocket requests, and an API token in a URL could leak into
//! logs or the browser history. A leaked ticket is harmless once it has been used.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::util::random;

/// How long a ticket is valid: enough for a page's round trip on a bad network.
pub(super) const TICKET_LIFETIME: Duration = Duration::from_secs(30);
/// Unused tickets at a time. More than that points to a faulty client.
const MAX_TICKETS: usize = 1024;

/// The unused tickets, by digest, so that the time of a lookup does not reveal how much of a guess is right.
/// Each has its expiry, and the right `R` of the client that has asked for it.
pub(super) struct Tickets<R>(Mutex<BTreeMap<[u8; 32], (Instant, R)>>);

impl<R> Tickets<R> {
    pub(super) fn new() -> Self {
        Self(Mutex::default())
    }

    /// A new ticket, if there is room for one.
    pub(super) fn issue(&self, now: Instant, right: R) -> Result<Option<String>, getrandom::Error> {
        let ticket = random::text()?;
        let mut waiting = self.0.lock();
        waiting.retain(|_, (until, _)| *until > now);
        if waiting.len() >= MAX_TICKETS {
            return Ok(None);
        }
        waiting.insert(digest(&ticket), (now + TICKET_LIFETIME, right));
        Ok(Some(ticket))
    }

    /// Uses a ticket up, and returns its right. `None` if there is no such ticket any more.
    pub(super) fn redeem(&self, now: Instant, ticket: &str) -> Option<R> {
        let (until, right) = self.0.lock().remove(&digest(ticket))?;
        (until > now).then_some(right)
    }
}

fn digest(ticket: &str) -> [u8; 32] {
    Sha256::digest(ticket).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticket_is_single_use_and_expires() {
        let (tickets, now) = (Tickets::new(), Instant::now());
        let issue = |at| tickets.issue(at, ()).unwrap().unwrap();
        let ticket = issue(now);
        assert_eq!(tickets.redeem(now, ""), None);
        assert_eq!(tickets.redeem(now, &ticket[1..]), None);
        assert_eq!(tickets.redeem(now, &ticket), Some(()));
        assert_eq!(tickets.redeem(now, &ticket), None);
        let late = issue(now);
        assert_eq!(tickets.redeem(now + TICKET_LIFETIME, &late), None);
        let in_time = issue(now);
        assert_eq!(tickets.redeem(now + TICKET_LIFETIME - Duration::from_millis(1), &in_time), Some(()));
    }

    #[test]
    fn tickets_are_limited_and_expired_ones_make_room() {
        let (tickets, now) = (Tickets::new(), Instant::now());
        for _ in 0..MAX_TICKETS {
            assert!(tickets.issue(now, ()).unwrap().is_some());
        }
        assert!(tickets.issue(now, ()).unwrap().is_none());
        assert!(tickets.issue(now + TICKET_LIFETIME, ()).unwrap().is_some());
    }
}
