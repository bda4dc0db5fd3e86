//! Starts and stops the port guesses of a path's tickets.
//!
//! A path can have several tickets, for example if both nodes dial. Only one of them guesses at a
//! time, and its result counts for all of them.

use meetpoint_proto::TicketId;
use web_time::{Duration, Instant};

use super::context::Context;
use super::guesses::Guesses;
use super::plan::{GUESSED_PORTS, Plan};
use super::punch::Punch;
use super::sockets::Sharing;
use super::{Output, PathAgent, Timer, UPGRADE_BACKOFF, UPGRADE_DELAY};
use crate::api::PathKind;

/// How often a ticket checks whether its guesses can start.
const QUEUE_INTERVAL: Duration = Duration::from_millis(50);

impl PathAgent {
    /// Starts a ticket's queued guesses as soon as it can have the sockets that it needs.
    pub(super) fn start_guesses(&mut self, now: Instant, cx: &mut Context<'_>, ticket: TicketId) {
        let Some(punch) = self.tickets.get_mut(&ticket) else { return };
        let Some((due, mut guesses)) = punch.queued_guesses.take() else { return };
        let has_waited = due > punch.introduced;
        let is_alike = |other: &Punch| other.schedule().is_some_and(|schedule| schedule.is_like(&guesses));

        // A second ticket for the same job only steps in if the first one expires unfinished.
        let alike = || self.tickets.values().filter(|other| is_alike(other));
        if alike().any(Punch::is_guessing) {
            return self.queue(now, ticket, guesses);
        }
        if has_waited && alike().any(|other| other.queued_guesses.is_none()) {
            return;
        }

        // A different job reflects newer information.
        for (id, other) in self.tickets.iter_mut().filter(|(_, other)| !is_alike(other) && !other.is_direct())
        {
            other.stop_guessing();
            cx.budget.sockets.release(now, *id, false);
        }

        let Some(punch) = self.tickets.get_mut(&ticket) else { return };
        if matches!(punch.plan, Plan::Guess { ports: GUESSED_PORTS } | Plan::Spread { .. }) {
            guesses.resume(cx.budget.history.flows(&self.peer));
        }

        let count = guesses.sockets();
        if count == 0 {
            return punch.guess(guesses);
        }

        let Some(lease) = cx.budget.sockets.acquire(self.peer, ticket, count, sharing(punch)) else {
            return self.queue(now, ticket, guesses);
        };
        guesses.set_sockets(lease.first, lease.count);
        punch.guess(guesses);

        if lease.is_new {
            self.push(Output::OpenSockets { first: lease.first, count, ipv6: false });
        }
    }

    fn queue(&mut self, now: Instant, ticket: TicketId, guesses: Guesses) {
        if let Some(punch) = self.tickets.get_mut(&ticket) {
            punch.queued_guesses = Some((now + QUEUE_INTERVAL, guesses));
        }
    }

    /// Cancels the guesses of all tickets, because a direct pair works.
    pub(super) fn stop_guesses(&mut self) {
        for (ticket, punch) in self.tickets.iter_mut() {
            punch.stop_guessing();
            self.timers.set(Timer::Ticket(*ticket), Some(punch.deadline()));
        }
    }

    /// Returns whether the attempt has not had its share of guesses, because the node is short of
    /// sockets or is busy with other peers. Its failure would then say nothing about the NATs.
    pub(super) fn is_starved(&self, cx: &Context<'_>) -> bool {
        let created: u32 = self.tickets.values().map(Punch::created_flows).sum();
        let flows = created.saturating_add(cx.budget.history.flows(&self.peer));

        !self.is_open() && self.tickets.values().any(|punch| flows < punch.planned_flows())
    }

    /// Releases the sockets of a ticket that has been removed, and records what it has achieved.
    pub(super) fn record_attempt(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        ticket: TicketId,
        punch: &Punch,
    ) {
        let is_met = punch.is_direct() || self.kind() == Some(PathKind::Direct);
        cx.budget.sockets.release(now, ticket, is_met);

        let history = &mut cx.budget.history;
        if is_met {
            return history.record_success(&self.peer);
        }

        history.record_progress(self.peer, punch.created_flows());
        if !self.tickets.is_empty() || !punch.is_finished(now) {
            return;
        }

        if history.flows(&self.peer) >= punch.planned_flows() {
            history.record_failure(self.peer);
        } else {
            self.resume_upgrade(now, cx);
        }
    }

    /// Schedules another attempt for a relayed path as soon as the remaining guesses can be sent.
    /// The regular backoff is meant for NATs that have resisted a complete attempt.
    fn resume_upgrade(&mut self, now: Instant, cx: &mut Context<'_>) {
        if self.kind() == Some(PathKind::Relayed)
            && let Some(at) = cx.budget.guesses.reserve_retry(now + UPGRADE_DELAY, now + UPGRADE_BACKOFF.max)
        {
            self.upgrade_by(at);
        }
    }
}

fn sharing(punch: &Punch) -> Sharing {
    match punch.plan {
        Plan::Cross { .. } | Plan::Grid { .. } => Sharing::Exclusive,
        _ if punch.has_sequential_ports => Sharing::Fresh,
        _ => Sharing::Shared,
    }
}
