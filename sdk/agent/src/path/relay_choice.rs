//! Moves a relayed path to the relays that the server chooses for it.
//!
//! A path is reported only if it is still relayed when its tickets are over, so one that becomes direct costs nothing here. Both
//! nodes allocate at the chosen relays, and a new ticket checks the pairs through them. Data moves when such a pair is valid.
//! A relay that brings no pair is reported as failed, and the server chooses another.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::TicketId;
use meetpoint_proto::wire::{MAX_RELAYS, RELAYS_PER_PAIR};

use super::context::Context;
use super::{Output, PathAgent, Reason, Timer};
use crate::api::{Base, CandidatePair, PathKind};

/// The time between two steps towards a missing relay. The two sides ask for a ticket in turns.
const STEP_INTERVAL: Duration = Duration::from_secs(3);
/// The steps after which a relay has failed. They leave time to fall back from UDP to a stream.
const MAX_STEPS: u32 = 4;
/// How long a failed relay is not tried again.
const FAILURE_HOLD_DOWN: Duration = Duration::from_secs(300);

/// A path's dialogue with the server about relays.
#[derive(Debug, Default)]
pub(super) struct RelayChoice {
    /// The path has outlasted its first tickets as a relayed one.
    stays_relayed: bool,
    is_reported: bool,
    is_report_outdated: bool,
    failed: Vec<IpAddr>,
    steps: u32,
}

impl PathAgent {
    pub(crate) fn chosen_relays(&self) -> &[IpAddr] {
        self.pairs.chosen()
    }

    /// Whether pairs through a chosen relay are being sought. Afterwards an allocation stays only while a pair uses it.
    pub(crate) fn seeks(&self, relay: IpAddr) -> bool {
        let is_checking = !self.tickets.is_empty() && self.pairs.chosen().contains(&relay);
        is_checking || self.pairs.missing_relays().any(|missing| missing == relay)
    }

    /// Whether a ticket checks this relayed pair.
    pub(super) fn may_relay(&self, cx: &Context<'_>, pair: CandidatePair) -> bool {
        let via = cx.allocations.via(pair);
        let is_reserved = matches!(pair.base, Base::Relay(id) if cx.allocations.reserved.contains(&id));
        self.pairs.is_chosen(via) || !(is_reserved || self.pairs.has_left(via))
    }

    /// Whether a newer ticket checks this pair through a chosen relay. Each replaced allocation brings tickets, and together they
    /// would use up the checks that pacing allows.
    pub(super) fn is_left_to_newer(&self, cx: &Context<'_>, ticket: TicketId, pair: CandidatePair) -> bool {
        let checking = self.tickets.iter().filter(|(_, punch)| punch.has_target(&pair));
        self.pairs.is_chosen(cx.allocations.via(pair))
            && checking.max_by_key(|(_, punch)| punch.introduced).is_some_and(|(newest, _)| *newest != ticket)
    }

    pub(super) fn relays_chosen(&mut self, cx: &mut Context<'_>, mut relays: Vec<IpAddr>) {
        relays.truncate(RELAYS_PER_PAIR);
        if self.relay_choice.is_reported && relays != self.pairs.chosen() {
            self.relay_choice.steps = 0;
            self.timers.set(Timer::MissingRelay, None);
            let change = self.pairs.set_chosen(relays);
            self.changed(cx, change);
            self.push(Output::RelayDemand);
        }
    }

    /// Forgets the failures, and reports the path anew.
    pub(super) fn retry_relays(&mut self) {
        self.relay_choice.failed.clear();
        self.relay_choice.is_report_outdated = true;
    }

    /// Keeps the report up to date, and looks for missing relays.
    pub(super) fn review_relays(&mut self, now: Instant, cx: &mut Context<'_>) {
        let is_relayed = self.kind() == Some(PathKind::Relayed);
        self.relay_choice.stays_relayed =
            is_relayed && (self.relay_choice.stays_relayed || self.tickets.is_empty());
        let RelayChoice { is_reported, stays_relayed, is_report_outdated, .. } = self.relay_choice;
        let is_due = if is_reported { is_report_outdated } else { stays_relayed };
        if is_reported && !is_relayed {
            self.relays_chosen(cx, Vec::new());
            self.relay_choice = RelayChoice::default();
            self.push(Output::Relayed { relays: Vec::new(), failed: Vec::new() });
        } else if let Some(relay) = self.pairs.selected_relay().filter(|_| is_due && cx.has_choice) {
            self.relay_choice.is_reported = true;
            self.relay_choice.is_report_outdated = false;
            let chosen = self.pairs.chosen();
            let relays = if chosen.is_empty() { vec![relay] } else { chosen.to_vec() };
            self.push(Output::Relayed { relays, failed: self.relay_choice.failed.clone() });
        }
        if !cx.has_choice
            || self.pairs.missing_relays().all(|relay| self.relay_choice.failed.contains(&relay))
        {
            self.relay_choice.steps = 0;
            self.timers.set(Timer::MissingRelay, None);
        } else if self.timers.get(&Timer::MissingRelay).is_none() {
            self.timers.set(Timer::MissingRelay, Some(now));
        }
    }

    pub(super) fn seek_relays(&mut self, now: Instant) {
        let choice = &mut self.relay_choice;
        choice.steps += 1;
        self.timers.set(Timer::MissingRelay, Some(now + STEP_INTERVAL));
        if choice.steps > MAX_STEPS {
            choice.failed =
                self.pairs.missing_relays().chain(choice.failed.iter().copied()).take(MAX_RELAYS).collect();
            choice.is_report_outdated = true;
            self.timers.set(Timer::FailedRelays, Some(now + FAILURE_HOLD_DOWN));
            return;
        }
        self.push(Output::RelayDemand);
        if self.relay_choice.steps.is_multiple_of(2) != self.is_held {
            self.push(Output::Introduce(Reason::Roam));
        }
    }
}
