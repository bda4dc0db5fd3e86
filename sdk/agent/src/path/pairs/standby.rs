//! Ranks relayed candidate pairs according to the server's relay preferences, and handles failover
//! to the standby relay.
//!
//! The relay forwards connectivity checks just like data, so the checks also catch a relay that
//! responds to its clients but no longer forwards their traffic.

use std::net::IpAddr;

use web_time::{Duration, Instant};

use super::{CONSENT_RETRY_INTERVAL, Change, FAILOVER_THRESHOLD, Pairs, Quality, ValidPair};
use crate::api::{AllocationId, Base, CandidatePair, PathKind};

/// The time between two checks of a relay that carries data while another one is on standby.
const WATCH_INTERVAL: Duration = Duration::from_millis(400);
/// The least time between such checks while one is unanswered.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The keys of the relays that a pair goes through.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Via(pub(crate) [Option<IpAddr>; 2]);

impl Via {
    fn relay(self) -> Option<IpAddr> {
        self.0[0].or(self.0[1])
    }

    /// Keeps the relays that the server no longer lists.
    pub(super) fn or(self, former: Self) -> Self {
        Self([self.0[0].or(former.0[0]), self.0[1].or(former.0[1])])
    }

    /// The place among the chosen relays. Other relays, and pairs through two different ones, come last.
    pub(super) fn relay_rank(self, chosen: &[IpAddr]) -> usize {
        let only = self.relay().filter(|relay| self.0[1].is_none_or(|other| other == *relay));
        chosen.iter().position(|relay| Some(*relay) == only).unwrap_or(chosen.len())
    }
}

impl ValidPair {
    fn works(&self) -> bool {
        self.is_ready && self.unanswered < FAILOVER_THRESHOLD
    }
}

impl Pairs {
    pub(crate) fn chosen(&self) -> &[IpAddr] {
        &self.chosen
    }

    /// A relay that was left may have been restarted since, so its remaining pairs have to answer before they carry data again.
    pub(crate) fn set_chosen(&mut self, now: Instant, chosen: Vec<IpAddr>) -> Change {
        let has_moved = self.is_at_chosen_relay();
        for (pair, valid) in self.valid.iter_mut().filter(|(_, valid)| valid.kind == PathKind::Relayed) {
            let was_left = has_moved && valid.relay_rank == self.chosen.len();
            valid.relay_rank = valid.via.relay_rank(&chosen);
            if was_left && valid.relay_rank < chosen.len() {
                valid.unanswered = FAILOVER_THRESHOLD;
                self.consent.set(*pair, Some(now));
            }
        }
        self.quality = Quality::default();
        self.chosen = chosen;
        self.select()
    }

    pub(crate) fn is_chosen(&self, via: Via) -> bool {
        via.relay_rank(&self.chosen) < self.chosen.len()
    }

    fn selected_valid(&self) -> Option<&ValidPair> {
        self.valid.get(&self.selected?)
    }

    pub(crate) fn selected_relay(&self) -> Option<IpAddr> {
        self.selected_valid()?.via.relay()
    }

    /// Whether pairs through these relays are of no more use, because a chosen relay carries the data.
    pub(crate) fn has_left(&self, via: Via) -> bool {
        !self.is_chosen(via) && self.is_at_chosen_relay()
    }

    fn is_at_chosen_relay(&self) -> bool {
        self.selected_valid().is_some_and(|valid| valid.works() && self.is_chosen(valid.via))
    }

    /// Whether a pair may take over from an allocation that is replaced. At a chosen relay only this node's next allocation there
    /// may, because all others may be replaced at the same moment.
    pub(super) fn can_replace(&self, id: AllocationId, pair: CandidatePair, valid: &ValidPair) -> bool {
        let mut former =
            self.valid.iter().filter(|(old, valid)| old.base == Base::Relay(id) && self.is_chosen(valid.via));
        former.all(|(_, old)| matches!(pair.base, Base::Relay(_)) && old.relay_rank == valid.relay_rank)
    }

    /// The chosen relays through which no pair works.
    pub(crate) fn missing_relays(&self) -> impl Iterator<Item = IpAddr> + '_ {
        let works =
            |relay| self.valid.values().any(|valid| valid.works() && valid.via.relay_rank(&[relay]) == 0);
        self.chosen.iter().copied().filter(move |relay| !works(*relay))
    }

    /// The time that a validation adds for a relay on standby, which may be far away.
    pub(crate) fn standby_trip(&self) -> Duration {
        let slowest = self.valid.values().map(|valid| valid.smoothed).max();
        slowest.filter(|_| !self.chosen.is_empty() || self.is_data_channel_selected()).unwrap_or_default()
    }

    /// Whether the pair carries data that another relay could take over.
    fn is_watched(&self, now: Instant, pair: CandidatePair) -> bool {
        let is_standby = |valid: &ValidPair| valid.works() && valid.via.relay() != self.selected_relay();
        !self.chosen.is_empty()
            && self.selected == Some(pair)
            && self.is_busy(now)
            && self.valid.values().any(is_standby)
    }

    pub(super) fn hasten_consent(&mut self, now: Instant) {
        if let Some(pair) = self.selected.filter(|pair| self.is_watched(now, *pair)) {
            self.consent.set(pair, self.consent.get(&pair).min(Some(now + WATCH_INTERVAL)));
        }
    }

    /// Repeats the check of a watched pair early. If the pair stays silent, all pairs through its relay are doubted with it.
    pub(super) fn on_relay_check_due(&mut self, now: Instant, pair: CandidatePair) {
        let Some(watched) = self.valid.get(&pair).filter(|_| self.is_watched(now, pair)) else { return };
        if watched.works() {
            let wait = (watched.smoothed * 5 / 4).clamp(MIN_RETRY_INTERVAL, CONSENT_RETRY_INTERVAL);
            return self.consent.set(pair, Some(now + wait));
        }
        let Some(relay) = watched.via.relay() else { return };
        for (other, valid) in self.valid.iter_mut() {
            if valid.works() && valid.via.0.contains(&Some(relay)) {
                valid.unanswered = FAILOVER_THRESHOLD;
                self.consent.set(*other, Some(now));
            }
        }
    }
}
