//! Detects a relay that still works but has much higher latency or loss than the standby relay.
//!
//! Connectivity checks alternate between the suspect relay and the standby, so a congested or lossy
//! uplink affects both measurements equally.

use std::net::IpAddr;

use web_time::{Duration, Instant};

use super::{CheckResponse, Pairs, smooth};

/// The delay that an unanswered check adds to the next answer.
const LOSS_COST: Duration = Duration::from_millis(500);
/// The unanswered checks in a row that count. More are an outage, which the failover handles.
const MAX_LOSSES: u32 = 2;
/// A relay is suspected while its cost exceeds twice the standby's by this much.
const COST_MARGIN: Duration = Duration::from_millis(50);
/// The answers in turns after which a suspected relay is degraded, and their least time.
const MAX_TURNS: usize = 20;
const MIN_SUSPECTED_TIME: Duration = Duration::from_secs(4);

/// The comparison of the chosen relays.
#[derive(Debug, Default)]
pub(super) struct Quality {
    /// The smoothed round trips of the relay and its standby, including the cost of losses.
    costs: [Duration; 2],
    turns: usize,
    suspected_since: Option<Instant>,
}

impl Pairs {
    /// Counts an answer for its relay. The pair must not have been updated yet.
    pub(super) fn rate_relay(&mut self, now: Instant, answer: &CheckResponse) {
        let Some(valid) = self.valid.get(&answer.pair).filter(|valid| self.is_chosen(valid.via)) else {
            return;
        };
        let Some(cost) = self.quality.costs.get_mut(valid.relay_rank) else { return };
        let sample = answer.rtt + LOSS_COST * valid.unanswered.saturating_sub(1).min(MAX_LOSSES);
        *cost = smooth(*cost, sample);
        let [relay, standby] = self.quality.costs;
        if relay <= 2 * standby + COST_MARGIN || !self.is_busy(now) {
            self.quality.turns = 0;
            self.quality.suspected_since = None;
            return;
        }
        self.quality.suspected_since.get_or_insert(now);
        self.quality.turns += usize::from(self.quality.turns % 2 == valid.relay_rank);
        let standby = self
            .valid
            .iter()
            .find(|(_, other)| other.relay_rank == 1 && other.unanswered == 0 && self.is_chosen(other.via));
        if let Some((pair, _)) = standby.filter(|_| valid.relay_rank == 0) {
            self.consent.set(*pair, Some(now));
        }
    }

    pub(crate) fn degraded_relay(&self, now: Instant) -> Option<IpAddr> {
        let has_lasted = now >= self.quality.suspected_since? + MIN_SUSPECTED_TIME;
        self.chosen.first().copied().filter(|_| has_lasted && self.quality.turns >= MAX_TURNS)
    }
}
