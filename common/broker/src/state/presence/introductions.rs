//! A member's pending connect requests and active tickets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use meetpoint_proto::TicketId;

use crate::api::ConnId;
use crate::state::pace::{INITIAL_WINDOW, Pace};

/// The connection attempts in which a member is involved.
#[derive(Debug, Default)]
pub(crate) struct Introductions {
    /// The pending requests, by request number.
    requests: BTreeMap<u32, Request>,
    /// The tickets in which the member is the requester.
    outgoing: BTreeSet<TicketId>,
    /// The tickets in which the member is the target.
    incoming: BTreeSet<TicketId>,
    /// The number of tickets that are starting.
    starting: usize,
    /// Only a node that has had many tickets is measured.
    pace: Option<Box<Pace>>,
}

/// A pending connect request.
#[derive(Debug)]
pub(crate) struct Request {
    /// The peer's name or ID, as the node wrote it.
    pub(crate) peer: String,
    pub(crate) wait: bool,
    /// Set while the request is queued.
    pub(crate) place: Option<Place>,
    /// Whether the request has ever been queued.
    pub(crate) has_waited: bool,
}

/// A position in the queue of a busy node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) busy: ConnId,
    pub(crate) position: u64,
}

impl Introductions {
    pub(crate) fn requests(&self) -> &BTreeMap<u32, Request> {
        &self.requests
    }

    pub(crate) fn add_request(&mut self, number: u32, request: Request) {
        self.requests.insert(number, request);
    }

    pub(crate) fn remove_request(&mut self, number: u32) -> Option<Request> {
        self.requests.remove(&number)
    }

    /// Records that a request is queued at `place`, and returns the request.
    pub(crate) fn enqueue(&mut self, number: u32, place: Place) -> Option<&Request> {
        let request = self.requests.get_mut(&number)?;
        request.place = Some(place);
        request.has_waited = true;
        Some(request)
    }

    pub(crate) fn dequeue(&mut self, number: u32) {
        if let Some(request) = self.requests.get_mut(&number) {
            request.place = None;
        }
    }

    /// Returns the tickets in which the member is the requester.
    pub(crate) fn outgoing(&self) -> &BTreeSet<TicketId> {
        &self.outgoing
    }

    /// Returns the tickets in which the member is the target.
    pub(crate) fn incoming(&self) -> &BTreeSet<TicketId> {
        &self.incoming
    }

    pub(crate) fn tickets(&self) -> impl Iterator<Item = &TicketId> {
        self.outgoing.iter().chain(&self.incoming)
    }

    /// Returns the tickets that this member has requested for `target`.
    pub(crate) fn tickets_to<'a>(&'a self, target: &'a Self) -> impl Iterator<Item = &'a TicketId> {
        self.outgoing.intersection(&target.incoming)
    }

    pub(crate) fn ticket_count(&self) -> usize {
        self.outgoing.len() + self.incoming.len()
    }

    pub(crate) fn add_outgoing(&mut self, ticket: TicketId) {
        self.outgoing.insert(ticket);
    }

    pub(crate) fn add_incoming(&mut self, ticket: TicketId) {
        self.incoming.insert(ticket);
    }

    /// Removes a ticket and frees the tables that are empty. A B-tree keeps its root otherwise.
    pub(crate) fn remove_ticket(&mut self, ticket: TicketId) {
        for tickets in [&mut self.outgoing, &mut self.incoming] {
            tickets.remove(&ticket);
            if tickets.is_empty() {
                tickets.clear();
            }
        }

        if self.requests.is_empty() {
            self.requests.clear();
        }
    }

    pub(crate) fn begin_start(&mut self) {
        self.starting += 1;
    }

    pub(crate) fn end_start(&mut self) {
        self.starting = self.starting.saturating_sub(1);
    }

    /// Returns whether as many tickets are starting as the node's pace or `max_window` allows.
    pub(crate) fn is_window_full(&self, now: Instant, max_window: usize) -> bool {
        let window = self.pace.as_ref().map_or(INITIAL_WINDOW, |pace| pace.window(now));
        self.starting >= window.min(max_window)
    }

    /// Starts measuring the node's pace, unless it is already being measured.
    pub(crate) fn measure_pace(&mut self, now: Instant) {
        self.pace.get_or_insert_with(|| Box::new(Pace::new(now)));
    }

    pub(crate) fn pace_mut(&mut self) -> Option<&mut Pace> {
        self.pace.as_deref_mut()
    }

    /// Returns whether the node has lagged at any time in the last `period`.
    pub(crate) fn has_lagged(&self, now: Instant, period: Duration) -> bool {
        self.pace.as_ref().is_some_and(|pace| pace.has_lagged(now, period))
    }
}
