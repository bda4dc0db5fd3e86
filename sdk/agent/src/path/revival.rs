//! Restores a lost path without a new introduction.
//!
//! Consent expires after a few seconds of silence, for example while the peer or the relay is
//! frozen, or a cable is unplugged. A new introduction requires both nodes to reach a server, which
//! may be down at the same time, and a hub would need one for each of its peers. While a connection
//! is waiting, a node therefore keeps its keys and channels, responds to the peer's checks, and
//! occasionally checks the pairs that it last used. It sends no data until such a check has
//! succeeded.

use meetpoint_proto::NodeId;
use web_time::{Duration, Instant};

use super::{Context, PathAgent, Timer};
use crate::api::{AllocationId, Base, CandidatePair, PathKind};

/// The interval between checks of a lost pair. It exceeds the pause between two introductions,
/// because a check could disturb the NAT mappings that hole punching is about to create.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// The pairs of each kind that most recently worked while they were selected.
///
/// During an outage, a path selects each of its fallbacks in turn before it is lost. Those are
/// worse, and often depend on an allocation that the outage has ended.
#[derive(Debug, Default)]
pub(super) struct LastPairs {
    direct: Option<CandidatePair>,
    relayed: Option<CandidatePair>,
}

impl LastPairs {
    pub(super) fn remember(&mut self, pair: CandidatePair, kind: PathKind) {
        if !matches!(pair.base, Base::Carrier(_) | Base::DataChannel(_)) {
            *self.of_kind(kind) = Some(pair);
        }
    }

    pub(super) fn remember_if_first(&mut self, pair: CandidatePair, kind: PathKind) {
        if self.of_kind(kind).is_none() {
            self.remember(pair, kind);
        }
    }

    fn of_kind(&mut self, kind: PathKind) -> &mut Option<CandidatePair> {
        match kind {
            PathKind::Direct => &mut self.direct,
            PathKind::Relayed => &mut self.relayed,
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(CandidatePair) -> bool) {
        self.direct.take_if(|pair| !keep(*pair));
        self.relayed.take_if(|pair| !keep(*pair));
    }

    fn iter(&self) -> impl Iterator<Item = CandidatePair> + use<> {
        self.direct.into_iter().chain(self.relayed)
    }
}

impl PathAgent {
    /// Returns whether the path could recover without a ticket.
    pub(crate) fn may_revive(&self) -> bool {
        self.last_pairs.iter().next().is_some()
    }

    /// Returns whether the path is lost, but could recover through this allocation.
    pub(crate) fn may_revive_through(&self, id: AllocationId) -> bool {
        !self.is_open() && self.last_pairs.iter().any(|pair| pair.base == Base::Relay(id))
    }

    /// Discards all state of a finished path, except what is needed to revive it.
    pub(crate) fn await_revival(&mut self, now: Instant, own: NodeId) {
        let finished = std::mem::replace(self, Self::new(own, self.peer));

        self.keys = finished.keys;
        self.pairs = finished.pairs.into_lost();
        self.last_pairs = finished.last_pairs;
        self.is_relay_only = finished.is_relay_only;
        self.expects_relay = finished.expects_relay;
        self.is_cheap_to_punch = finished.is_cheap_to_punch;
        self.timers.set(Timer::Revival, Some(now + CHECK_INTERVAL));
    }

    /// Checks the last pairs, or forgets them if nothing is waiting for the path.
    pub(super) fn check_lost_pairs(&mut self, now: Instant, cx: &mut Context<'_>) {
        if !self.is_finished() {
            return;
        }

        self.last_pairs.retain(|pair| cx.is_awaited && cx.network.may_answer(pair.remote));
        let Some(ticket) = self.keys.proven() else { return };

        for pair in self.last_pairs.iter() {
            // A paced check is as good as a lost one.
            let _ = self.send_check(now, cx, ticket, pair);
            self.timers.set(Timer::Revival, Some(now + CHECK_INTERVAL));
        }
    }

    /// Returns the extra socket that must stay open so that the path can be revived.
    pub(super) fn socket_for_revival(&self) -> Option<u16> {
        match self.last_pairs.direct?.base {
            Base::Extra(number) if !self.is_open() => Some(number),
            _ => None,
        }
    }
}
