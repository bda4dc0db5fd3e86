//! Limits the node's peers and tickets (hole punching attempts), and handles overload.
//!
//! An attempt that fails for lack of capacity says nothing about the network. It is retried where
//! that can help, and otherwise fails with an error that identifies the limit.

use std::collections::VecDeque;

use meetpoint_proto::wire::{ClientMessage, Refusal};
use meetpoint_proto::{Code, NodeId, SortedMap, SortedSet, TicketId};
use web_time::Instant;

use super::Agent;
use crate::api::{Limit, Output};
use crate::path;

/// The maximum number of active tickets for one peer. The total may be `max_peers` higher.
const MAX_TICKETS: usize = 256;
/// The number of finished tickets to remember for replay detection.
const MAX_USED_TICKETS: usize = 4_096;
/// The delay before retrying a request for which this node was too busy. It outlasts a starved
/// ticket, which would otherwise keep the peer from guessing ports for the new one.
const BUSY_RETRY_DELAY_MS: u64 = 2_000;

const OVERLOAD_HINT: &str = "the connection attempt timed out because this node is short of CPU time; give \
                             the process more CPU time, or connect to fewer peers concurrently";

/// The active tickets, and the IDs of recently finished ones.
#[derive(Debug, Default)]
pub(super) struct Tickets {
    /// The peer and the start time of each ticket.
    active: SortedMap<TicketId, (NodeId, Instant)>,
    used: SortedSet<TicketId>,
    /// The entries of `used`, oldest first.
    used_order: VecDeque<TicketId>,
}

impl Tickets {
    /// Returns whether any ticket is active.
    pub(super) fn has_active(&self) -> bool {
        !self.active.is_empty()
    }

    pub(super) fn active_count(&self) -> usize {
        self.active.len()
    }

    /// Returns the peer of an active ticket.
    pub(super) fn peer(&self, ticket: &TicketId) -> Option<NodeId> {
        self.active.get(ticket).map(|(peer, _)| *peer)
    }

    /// Returns whether this ticket has been accepted before.
    pub(super) fn is_used(&self, ticket: &TicketId) -> bool {
        self.active.contains_key(ticket) || self.used.contains(ticket)
    }

    /// Marks a ticket as finished, and returns when it had started.
    pub(super) fn finish(&mut self, ticket: &TicketId) -> Option<Instant> {
        let (_, started_at) = self.active.remove(ticket)?;

        if self.used_order.len() >= MAX_USED_TICKETS
            && let Some(oldest) = self.used_order.pop_front()
        {
            self.used.remove(&oldest);
        }
        self.used.insert(*ticket);
        self.used_order.push_back(*ticket);

        Some(started_at)
    }
}

impl Agent {
    pub(super) fn is_full(&self) -> bool {
        self.peers.len() >= self.env.max_peers
    }

    /// Activates a ticket, unless it is a replay or would exceed the peer or ticket limit.
    pub(super) fn take_ticket(
        &mut self,
        now: Instant,
        peer: &NodeId,
        ticket: TicketId,
    ) -> Result<(), Refusal> {
        if self.tickets.is_used(&ticket) {
            return Err(Refusal::new(Code::NoPath)
                .detail("the ticket for this connection attempt has already been used"));
        }

        // A peer that is online takes precedence over one that may never return.
        if self.is_full()
            && !self.peers.contains_key(peer)
            && let Some(&lost) = self.lost.first()
        {
            self.feed_path(now, lost, path::Input::Release);
        }

        let max_peers = self.env.max_peers;
        let known = self.peers.get(peer);
        if known.is_none() && self.is_full() {
            self.env.push(Output::LimitReached(Limit::Peers));
            let hint = format!(
                "this node has reached its limit of {max_peers} peers; close unused connections, or raise \
                 `max_peers`"
            );
            return Err(Refusal { hint, ..Refusal::new(Code::MaxPeers) });
        }

        if self.tickets.active.len() >= MAX_TICKETS.saturating_add(max_peers)
            || known.is_some_and(|peer| peer.path.ticket_count() >= MAX_TICKETS)
        {
            return Err(self.report_busy());
        }

        self.tickets.active.insert(ticket, (*peer, now));
        Ok(())
    }

    /// Notifies the server, and through it the requester, that a ticket will not be used.
    pub(super) fn decline(&mut self, ticket: TicketId, code: Code) {
        if self.server_accepts_new_types() {
            self.env.send(ClientMessage::Decline { ticket, code });
        }
    }

    /// Makes the requester try again, because a ticket has not had its share of port guesses.
    pub(super) fn on_ticket_starved(&mut self, now: Instant, ticket: TicketId) {
        let refusal = self.report_busy();
        self.decline(ticket, refusal.code);

        for number in self.requests.of_ticket(ticket) {
            self.connect_failed(now, number, refusal.clone());
        }
    }

    /// Returns whether a new introduction to an online peer is delayed because either node is busy.
    pub(super) fn is_reintroduction_queued(&self, peer: NodeId) -> bool {
        self.requests.roaming_since(peer).is_some_and(|since| self.control.has_heard_since(since))
            && self.peers.get(&peer).is_some_and(|peer| peer.is_present)
    }

    fn report_busy(&mut self) -> Refusal {
        self.env.push(Output::LimitReached(Limit::ConnectionAttempts));
        Refusal::new(Code::TooManyIntroductions).retry_after_ms(BUSY_RETRY_DELAY_MS)
    }

    /// Reacts to overdue timers. Pages are exempt, because browsers throttle the timers of
    /// background tabs.
    pub(super) fn handle_timer_lag(&mut self, now: Instant) {
        let Some(due) = self.timers.next().filter(|_| !self.env.is_page) else { return };

        if self.env.health.record_timer(now, due) {
            self.feed_paths(now, || path::Input::Continued { since: due });
        }
    }

    /// Repeats a request once if its ticket expired while the node was overloaded.
    pub(super) fn retry_after_overload(&mut self, now: Instant, number: u32) {
        let Some(request) = self.requests.get_mut(number) else { return };
        self.env.push(Output::LimitReached(Limit::Cpu));

        if std::mem::replace(&mut request.was_overloaded, true) {
            let refusal = Refusal { hint: OVERLOAD_HINT.to_owned(), ..Refusal::new(Code::NoPath) };
            self.fail_request(now, number, refusal);
        } else {
            self.requests.take_ticket(number);
            self.send_request(now, number);
        }
    }
}
