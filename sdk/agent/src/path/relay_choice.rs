//! Migrates a relayed path to the relays that the server selects.
//!
//! The node waits one second before reporting a relayed path, so paths that quickly become direct
//! put no load on the server. Once the server has chosen relays, both nodes create allocations on
//! them, get a new introduction, and check the resulting candidate pairs. Traffic moves over once
//! one of these pairs is valid.
//!
//! The node reports a relay as failed if none of its candidate pairs work or if it performs much
//! worse than the backup relay and the server chooses another. The node also reports a path that
//! has no working pairs at all, because the initial relay might be granting allocations but
//! dropping traffic.

use std::net::IpAddr;

use meetpoint_proto::TicketId;
use meetpoint_proto::wire::{MAX_RELAYS, RELAYS_PER_PAIR};
use web_time::{Duration, Instant};

use super::context::Context;
use super::punch::Punch;
use super::{Output, PathAgent, Reason, Timer};
use crate::api::{Base, CandidatePair, PathKind};

/// The time that a relayed path gets to become direct before it is reported.
const REPORT_DELAY: Duration = Duration::from_secs(1);
/// The time that a ticket gets to bring the first pair before its path is reported.
const STALL_DELAY: Duration = Duration::from_secs(3);
/// The time between two steps towards a missing relay. The two sides ask for a ticket in turns.
const STEP_INTERVAL: Duration = Duration::from_secs(3);
/// The steps after which a relay has failed. They leave time to fall back from UDP to a stream.
const MAX_STEPS: u32 = 4;
/// How long a failed relay is not tried again.
const FAILURE_HOLD_DOWN: Duration = Duration::from_secs(300);

/// A path's dialogue with the server about relays.
#[derive(Debug, Default)]
pub(super) struct RelayChoice {
    /// Set while the path is relayed.
    report_at: Option<Instant>,
    /// Set while the path waits for its first pair.
    stalls_at: Option<Instant>,
    is_reported: bool,
    is_report_outdated: bool,
    failed: Vec<IpAddr>,
    steps: u32,
}

impl RelayChoice {
    pub(super) fn await_pair(&mut self, now: Instant) {
        self.stalls_at.get_or_insert(now + STALL_DELAY);
    }
}

impl PathAgent {
    pub(crate) fn chosen_relays(&self) -> &[IpAddr] {
        self.pairs.chosen()
    }

    /// Whether pairs through a chosen relay are being sought. Afterwards an allocation stays only while a pair uses it.
    pub(crate) fn seeks(&self, relay: IpAddr) -> bool {
        let is_checking = !self.tickets.is_empty() && self.pairs.chosen().contains(&relay);
        is_checking || self.sought_relays().any(|sought| sought == relay)
    }

    pub(crate) fn sought_relays(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.pairs.missing_relays().filter(|relay| !self.relay_choice.failed.contains(relay))
    }

    /// Whether a ticket checks this relayed pair.
    pub(super) fn may_relay(&self, cx: &Context<'_>, pair: CandidatePair) -> bool {
        let via = cx.allocations.via(pair);
        let is_reserved = matches!(pair.base, Base::Relay(id) if cx.allocations.reserved.contains(&id));
        self.pairs.is_chosen(via) || !(is_reserved || self.pairs.has_left(via))
    }

    /// Returns whether a newer ticket checks this relayed pair. Each replaced allocation and each
    /// pause brings several tickets, which together would use up the allowance for checks.
    pub(super) fn is_checked_by_newer_ticket(&self, ticket: TicketId, pair: CandidatePair) -> bool {
        let checking = self.tickets.iter().filter(|(_, punch)| punch.has_target(&pair));
        self.pairs.kind_of(pair) == PathKind::Relayed
            && checking.max_by_key(|(_, punch)| punch.introduced).is_some_and(|(newest, _)| *newest != ticket)
    }

    pub(super) fn relays_chosen(&mut self, now: Instant, cx: &mut Context<'_>, mut relays: Vec<IpAddr>) {
        relays.truncate(RELAYS_PER_PAIR);
        if self.relay_choice.is_reported && relays != self.pairs.chosen() {
            self.relay_choice.steps = 0;
            self.timers.set(Timer::MissingRelay, None);
            let change = self.pairs.set_chosen(now, relays);
            self.report_change(cx, change);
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
        if let Some(relay) = self.pairs.degraded_relay(now) {
            self.fail_relay(now, relay);
        }
        self.report_relays(now, cx);
        if !cx.has_choice || self.sought_relays().next().is_none() {
            self.relay_choice.steps = 0;
            self.timers.set(Timer::MissingRelay, None);
        } else if self.timers.get(&Timer::MissingRelay).is_none() {
            self.timers.set(Timer::MissingRelay, Some(now));
        }
    }

    fn report_relays(&mut self, now: Instant, cx: &mut Context<'_>) {
        let stalls_at = self.relay_choice.stalls_at.filter(|_| !self.is_open() && !self.is_finished());
        self.relay_choice.stalls_at = stalls_at;
        let is_stalled = stalls_at.is_some_and(|at| at <= now);
        let is_relayed = self.kind() == Some(PathKind::Relayed);
        let report_at = is_relayed.then(|| self.relay_choice.report_at.unwrap_or(now + REPORT_DELAY));
        self.relay_choice.report_at = report_at;
        self.timers.set(Timer::RelayReport, report_at.or(stalls_at).filter(|at| cx.has_choice && now < *at));
        // New allocations would spoil a prediction of ports.
        let stays_relayed =
            report_at.is_some_and(|at| at <= now) && !self.tickets.values().any(Punch::is_guessing);
        let RelayChoice { is_reported, is_report_outdated, .. } = self.relay_choice;
        let is_due = if is_reported { is_report_outdated } else { stays_relayed || is_stalled };
        let relay = if is_stalled { cx.allocations.home } else { self.pairs.selected_relay() };
        if is_reported && !is_relayed && !is_stalled {
            self.relays_chosen(now, cx, Vec::new());
            self.relay_choice = RelayChoice::default();
            self.push(Output::Relayed { relays: Vec::new(), failed: Vec::new() });
        } else if let Some(relay) = relay.filter(|_| is_due && cx.has_choice) {
            self.relay_choice.is_reported = true;
            self.relay_choice.is_report_outdated = false;
            let chosen = self.pairs.chosen();
            let relays = if chosen.is_empty() { vec![relay] } else { chosen.to_vec() };
            self.push(Output::Relayed { relays, failed: self.relay_choice.failed.clone() });
        }
    }

    fn fail_relay(&mut self, now: Instant, relay: IpAddr) {
        let choice = &mut self.relay_choice;
        if !choice.failed.contains(&relay) {
            choice.failed.insert(0, relay);
            choice.failed.truncate(MAX_RELAYS);
            choice.is_report_outdated = true;
            self.timers.set(Timer::FailedRelays, Some(now + FAILURE_HOLD_DOWN));
        }
    }

    pub(super) fn seek_relays(&mut self, now: Instant) {
        self.relay_choice.steps += 1;
        self.timers.set(Timer::MissingRelay, Some(now + STEP_INTERVAL));
        if self.relay_choice.steps > MAX_STEPS {
            for relay in self.pairs.missing_relays().collect::<Vec<IpAddr>>() {
                self.fail_relay(now, relay);
            }
            return;
        }
        self.push(Output::RelayDemand);
        // A stalled path has to end with its ticket, to which the server adds the chosen relays.
        if self.is_open() && self.relay_choice.steps.is_multiple_of(2) != self.is_held {
            self.push(Output::Introduce(Reason::Roam));
        }
    }
}
