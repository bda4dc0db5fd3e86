//! Deprioritizes candidate pairs that drop data or use a less preferred transport.
//!
//! The nodes tell each other which pairs they are avoiding and why, so both move off a pair
//! together.
//!
//! Normally, reaching a relay over UDP is preferred to reaching it over a stream. This changes if a
//! relayed pair turns out to be a black hole, meaning it passes connectivity checks but drops data.
//! The nodes cannot tell whose uplink is dropping the packets, so both prefer streams while the
//! problem lasts.

use meetpoint_proto::explain::BlackHole;
use web_time::Instant;

use super::{Change, Pairs, ValidPair};
use crate::api::{CandidatePair, PathKind};
use crate::stun::Avoidance;

/// How strongly a pair is avoided.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Penalty {
    /// This many sides prefer their other transport.
    Transports(usize),
    BlackHole,
}

impl ValidPair {
    fn avoidances(&self) -> impl Iterator<Item = Avoidance> {
        self.own_avoidance.into_iter().chain(self.peer_avoidance)
    }

    pub(super) fn black_hole(&self) -> Option<BlackHole> {
        self.avoidances().find_map(|avoidance| match avoidance {
            Avoidance::BlackHole(drops) => Some(drops),
            Avoidance::Transport | Avoidance::OtherPairs => None,
        })
    }

    pub(super) fn penalty(&self) -> Penalty {
        match self.black_hole() {
            Some(_) => Penalty::BlackHole,
            None => Penalty::Transports(
                self.avoidances().filter(|avoidance| *avoidance == Avoidance::Transport).count(),
            ),
        }
    }
}

impl Pairs {
    /// Why this side avoids a pair, which need not be valid yet.
    pub(crate) fn avoidance(&self, pair: CandidatePair, is_stream: bool) -> Option<Avoidance> {
        if self.avoids_udp {
            Some(if is_stream { Avoidance::OtherPairs } else { Avoidance::BlackHole(BlackHole::Data) })
        } else if self.is_suspect(pair) || self.valid.get(&pair).is_some_and(|valid| valid.drops_long_packets)
        {
            Some(Avoidance::BlackHole(BlackHole::LongPackets))
        } else {
            (self.kind_of(pair) == PathKind::Relayed && is_stream != self.needs_stream())
                .then_some(Avoidance::Transport)
        }
    }

    /// A black hole that either side has found.
    pub(crate) fn black_hole(&self) -> Option<BlackHole> {
        self.is_udp_avoided()
            .then_some(BlackHole::Data)
            .or_else(|| self.valid.values().find_map(ValidPair::black_hole))
    }

    /// The pairs that have dropped this side's probes.
    pub(crate) fn own_black_holes(&self) -> Vec<CandidatePair> {
        self.valid.iter().filter(|(_, valid)| valid.drops_long_packets).map(|(pair, _)| *pair).collect()
    }

    /// Whether a pair is new and direct beside a black hole. It counts as one too, until a probe has passed.
    pub(crate) fn is_suspect(&self, pair: CandidatePair) -> bool {
        !self.is_valid(pair)
            && self.kind_of(pair) == PathKind::Direct
            && self.valid.values().any(|valid| valid.drops_long_packets)
    }

    /// Whether either side avoids all UDP.
    pub(crate) fn is_udp_avoided(&self) -> bool {
        let peer_avoids = |valid: &ValidPair| {
            matches!(
                valid.peer_avoidance,
                Some(Avoidance::OtherPairs | Avoidance::BlackHole(BlackHole::Data))
            )
        };
        self.avoids_udp || self.valid.values().any(peer_avoids)
    }

    /// Whether UDP to the relay is of no use.
    pub(crate) fn needs_stream(&self) -> bool {
        let is_black_hole = |valid: &ValidPair| {
            valid.drops_long_packets || matches!(valid.peer_avoidance, Some(Avoidance::BlackHole(_)))
        };
        self.is_udp_avoided()
            || self.valid.values().any(|valid| valid.kind == PathKind::Relayed && is_black_hole(valid))
    }

    pub(crate) fn is_selected_avoided(&self) -> bool {
        self.selected.is_some_and(|pair| self.penalty(pair) > Some(Penalty::Transports(0)))
    }

    /// Whether a pair's answer shows that data would pass it, as far as data passes the selected one.
    pub(crate) fn can_replace_selected(&self, pair: CandidatePair) -> bool {
        self.black_hole().is_none()
            || self.penalty(pair) <= self.selected.and_then(|selected| self.penalty(selected))
    }

    fn penalty(&self, pair: CandidatePair) -> Option<Penalty> {
        self.valid.get(&pair).map(ValidPair::penalty)
    }

    /// Notes this side's verdict on a pair. A new one goes to the peer at once.
    pub(crate) fn set_drops_long_packets(
        &mut self,
        now: Instant,
        pair: CandidatePair,
        drops: bool,
    ) -> Change {
        if let Some(valid) = self.valid.get_mut(&pair).filter(|valid| valid.drops_long_packets != drops) {
            valid.drops_long_packets = drops;
            self.consent.set(pair, Some(now));
        }
        self.select()
    }

    pub(crate) fn set_avoids_udp(&mut self, avoids_udp: bool) -> Change {
        self.avoids_udp = avoids_udp;
        self.select()
    }

    pub(crate) fn set_peer_avoidance(&mut self, pair: CandidatePair, avoidance: Option<Avoidance>) -> Change {
        match self.valid.get_mut(&pair).filter(|valid| valid.peer_avoidance != avoidance) {
            Some(valid) => valid.peer_avoidance = avoidance,
            None => return Change::None,
        }
        self.select()
    }

    /// Has all pairs checked now.
    pub(crate) fn check_all(&mut self, now: Instant) {
        for pair in self.valid.keys() {
            self.consent.set(*pair, Some(now));
        }
    }

    pub(super) fn update_avoidance(&mut self) {
        let all: Vec<Option<Avoidance>> =
            self.valid.iter().map(|(pair, valid)| self.avoidance(*pair, valid.is_stream)).collect();
        for (valid, avoidance) in self.valid.values_mut().zip(all) {
            valid.own_avoidance = avoidance;
        }
    }
}
