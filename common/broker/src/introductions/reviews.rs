//! Schedules the work that a change to a member causes for each of its requests or relayed peers.
//!
//! A small review runs immediately. A large one is delayed in proportion to its size, and covers
//! all changes up to then. The time that a hub costs thus does not depend on its message rate.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::Broker;
use crate::api::ConnId;
use crate::state::{Review, Timer};

/// The largest number of entries that are reviewed immediately.
const MAX_IMMEDIATE: u32 = 256;
const DELAY_PER_ENTRY: Duration = Duration::from_micros(50);

impl Broker {
    /// Retries a member's own requests, for example after its candidates have changed.
    pub(crate) fn retry_own_requests(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        self.plan_review(now, conn, Review::OwnRequests, presence.introductions.requests().len());
    }

    /// Retries the requests that are waiting for a member, after it has joined or its candidates
    /// have changed.
    pub(crate) fn retry_waiting_for(&mut self, now: Instant, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let count = cluster.waiting_for(presence).map(BTreeSet::len).sum();
        self.plan_review(now, conn, Review::WaitingRequests, count);
    }

    pub(crate) fn plan_review(&mut self, now: Instant, conn: ConnId, review: Review, entries: usize) {
        let entries = u32::try_from(entries).unwrap_or(u32::MAX);
        let timer = Timer::Review(conn, review);

        if entries <= MAX_IMMEDIATE {
            self.run_review(now, conn, review);
        } else if self.timers.get(&timer).is_none() {
            self.timers.set(timer, Some(now + DELAY_PER_ENTRY * entries));
        }
    }

    pub(crate) fn run_review(&mut self, now: Instant, conn: ConnId, review: Review) {
        let Some(presence) = self.presence(conn) else { return };
        let requests = match review {
            Review::OwnRequests => {
                presence.introductions.requests().keys().map(|request| (conn, *request)).collect()
            }
            Review::WaitingRequests => self.waiting_for(presence),
            Review::Relays => return self.review_relays(now, conn),
        };

        for (requester, request) in requests {
            self.try_introduce(now, requester, request);
        }
    }
}
