//! The table of pending connect requests.
//!
//! The table holds both the application's requests and those the agent issues to repair a lost
//! path. It assigns its own request IDs for use on the wire, so the two kinds cannot collide.
//! Requests survive the loss of the control connection and are resent after the node rejoins.
//!
//! Only a few requests are sent to the server at a time. The others wait in a queue, so that a
//! burst neither exceeds the server's limits nor starts more attempts than the node can complete. The
//! agent's own requests are further limited by the [budget for repairs](crate::health).

use meetpoint_proto::name::{folded_name, means_node};
use meetpoint_proto::wire::ClientMessage;
use meetpoint_proto::{Certificate, NodeId, NodeName, SortedMap, SortedSet, TicketId};
use web_time::{Duration, Instant};

/// The maximum number of open requests, in addition to one for each of `max_peers`.
const MAX_REQUESTS: usize = 1_024;
/// The maximum number of requests in flight. Every server version accepts this many.
pub(crate) const MAX_IN_FLIGHT: usize = 64;
/// How long an unfinished request counts as in flight. Its peer may be offline indefinitely.
const FLIGHT_TIMEOUT: Duration = Duration::from_secs(1);

/// A key by which requests are looked up.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Node(NodeId),
    Name(String),
    Ticket(TicketId),
}

/// The purpose of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The application, under this number.
    Application(u32),
    /// The agent: the path to this peer was lost while the application uses it.
    Repair(NodeId),
    /// The agent: this node has moved, and the path to this peer may not have come along.
    Roam(NodeId),
    /// The agent: the peer is reached by a relay only.
    Upgrade(NodeId),
    /// The agent: the peer should move off an allocation that still works.
    Handover(NodeId),
}

impl Purpose {
    /// Returns the peer, unless the application has made the request.
    pub(crate) const fn peer(self) -> Option<NodeId> {
        match self {
            Self::Application(_) => None,
            Self::Repair(peer) | Self::Roam(peer) | Self::Upgrade(peer) | Self::Handover(peer) => Some(peer),
        }
    }

    /// Returns whether the request only improves a path that works.
    pub(crate) fn is_optional(self) -> bool {
        self.priority() == Priority::Optional
    }

    const fn priority(self) -> Priority {
        match self {
            Self::Application(_) => Priority::Application,
            Self::Repair(_) | Self::Roam(_) => Priority::Repair,
            Self::Upgrade(_) | Self::Handover(_) => Priority::Optional,
        }
    }
}

/// The order in which queued requests are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Application,
    Repair,
    Optional,
}

/// One request.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) purpose: Purpose,
    peer: String,
    wait: bool,
    /// When the application asked, or when the peer that it waited for came.
    pub(crate) since: Instant,
    /// The introduction that answers the request.
    ticket: Option<TicketId>,
    /// How often the server has deferred the request.
    pub(crate) deferrals: u32,
    /// Whether the request was repeated because this node was short of CPU time.
    pub(crate) was_overloaded: bool,
    is_queued: bool,
}

impl Request {
    /// Returns whether the request has been sent, and is waiting for an introduction.
    pub(crate) fn awaits_introduction(&self) -> bool {
        self.ticket.is_none() && !self.is_queued
    }

    fn key(&self) -> Key {
        self.peer.parse().map_or_else(|_| Key::Name(folded_name(&self.peer)), Key::Node)
    }

    fn is_urgent(&self) -> bool {
        match self.purpose.priority() {
            Priority::Application => !self.wait,
            Priority::Repair => true,
            Priority::Optional => false,
        }
    }

    /// True if the request means this peer.
    pub(crate) fn means(&self, node: &NodeId, name: &NodeName) -> bool {
        means_node(&self.peer, node, name.as_str())
    }

    /// The peer's name or id, as the application has it.
    pub(crate) fn peer(&self) -> &str {
        &self.peer
    }

    pub(crate) fn message(&self, number: u32) -> ClientMessage {
        ClientMessage::Connect {
            request: number,
            peer: self.peer.clone(),
            wait: self.wait,
            traceparent: None,
        }
    }
}

/// The open connect requests, by number.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    open: SortedMap<u32, Request>,
    by_application: SortedMap<u32, u32>,
    index: SortedSet<(Key, u32)>,
    urgent: usize,
    /// The requests that wait to be sent.
    queue: SortedSet<(Priority, u32)>,
    /// When each request stops counting toward [`MAX_IN_FLIGHT`].
    in_flight: SortedMap<u32, Instant>,
    /// When a request last received its introduction.
    pub(crate) answered_at: Option<Instant>,
    last: u32,
}

impl Requests {
    pub(crate) fn is_full(&self, max_peers: usize) -> bool {
        self.open.len() >= MAX_REQUESTS.saturating_add(max_peers)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Returns the number of unfinished requests that were sent recently.
    pub(crate) fn in_flight_count(&self) -> usize {
        self.in_flight.len()
    }

    /// Opens a request and gives its number on the wire.
    pub(crate) fn open(&mut self, now: Instant, purpose: Purpose, peer: String, wait: bool) -> u32 {
        loop {
            self.last = self.last.wrapping_add(1);
            if !self.open.contains_key(&self.last) {
                break;
            }
        }
        if let Purpose::Application(request) = purpose {
            self.by_application.insert(request, self.last);
        }
        let request = Request {
            purpose,
            peer,
            wait,
            since: now,
            ticket: None,
            deferrals: 0,
            was_overloaded: false,
            is_queued: false,
        };
        self.index.insert((request.key(), self.last));
        self.urgent += usize::from(request.is_urgent());
        self.open.insert(self.last, request);
        self.last
    }

    /// Queues a request for the server.
    pub(crate) fn enqueue(&mut self, number: u32) {
        let Some(request) = self.open.get_mut(&number) else { return };
        request.is_queued = true;
        self.queue.insert((request.purpose.priority(), number));
        self.in_flight.remove(&number);
    }

    /// Returns the next queued request, if it may be sent now.
    ///
    /// The agent's own requests must fit into `budget`. Optional ones also wait for the `attempts`
    /// that are in progress.
    pub(crate) fn poll_message(
        &mut self,
        now: Instant,
        budget: usize,
        attempts: usize,
    ) -> Option<ClientMessage> {
        self.in_flight.retain(|_, until| now < *until);

        let limit = match self.queue.first()?.0 {
            Priority::Application => MAX_IN_FLIGHT,
            Priority::Repair => budget,
            Priority::Optional => budget.saturating_sub(attempts),
        };
        if self.in_flight.len() >= limit {
            return None;
        }

        let (_, number) = self.queue.pop_first()?;
        let request = self.open.get_mut(&number)?;
        request.is_queued = false;
        self.in_flight.insert(number, now + FLIGHT_TIMEOUT);
        Some(request.message(number))
    }

    /// Returns the latest time at which the next queued request may be sent.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        if self.queue.is_empty() { None } else { self.in_flight.values().copied().min() }
    }

    pub(crate) fn has_queued_handovers(&self) -> bool {
        let mut queued = self.queue.iter().filter_map(|(_, number)| self.open.get(number));
        queued.any(|request| matches!(request.purpose, Purpose::Handover(_)))
    }

    /// Empties the queue after the loss of the server. The requests stay open.
    pub(crate) fn clear_queue(&mut self) {
        self.in_flight.clear();
        for (_, number) in std::mem::take(&mut self.queue) {
            if let Some(request) = self.open.get_mut(&number) {
                request.is_queued = false;
            }
        }
    }

    /// Notes that a peer has joined. The time spent waiting for it does not count for the path.
    pub(crate) fn arrived(&mut self, now: Instant, node: &NodeId, name: &NodeName) {
        for number in self.find_peer(node, name, |request| request.wait && request.ticket.is_none()) {
            if let Some(request) = self.open.get_mut(&number) {
                request.since = now;
            }
        }
    }

    pub(crate) fn get(&self, number: u32) -> Option<&Request> {
        self.open.get(&number)
    }

    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut Request> {
        self.open.get_mut(&number)
    }

    pub(crate) fn take(&mut self, number: u32) -> Option<Request> {
        let request = self.open.remove(&number)?;
        self.urgent -= usize::from(request.is_urgent());
        self.queue.remove(&(request.purpose.priority(), number));
        self.in_flight.remove(&number);

        self.index.remove(&(request.key(), number));
        if let Some(ticket) = request.ticket {
            self.index.remove(&(Key::Ticket(ticket), number));
        }
        if let Purpose::Application(application) = request.purpose {
            self.by_application.remove(&application);
        }
        Some(request)
    }

    /// The wire number of an application's request.
    pub(crate) fn of_application(&self, request: u32) -> Option<u32> {
        self.by_application.get(&request).copied()
    }

    /// Numbers of the requests that no introduction has answered.
    pub(crate) fn unanswered(&self) -> Vec<u32> {
        self.numbers(|request| request.ticket.is_none())
    }

    /// Detaches the matching requests from their tickets, and returns their numbers. The tickets
    /// continue without them.
    pub(crate) fn detach(&mut self, matches: impl Fn(&Request) -> bool) -> Vec<u32> {
        let numbers = self.numbers(|request| request.ticket.is_some() && matches(request));
        for number in &numbers {
            self.take_ticket(*number);
        }
        numbers
    }

    /// Detaches one request from its ticket, and returns the ticket.
    pub(crate) fn take_ticket(&mut self, number: u32) -> Option<TicketId> {
        let ticket = self.open.get_mut(&number)?.ticket.take()?;
        self.index.remove(&(Key::Ticket(ticket), number));
        Some(ticket)
    }

    /// Returns whether a connect call or a broken path depends on the server now.
    pub(crate) fn is_any_urgent(&self) -> bool {
        self.urgent > 0
    }

    pub(crate) fn of_ticket(&self, ticket: TicketId) -> Vec<u32> {
        self.find(Key::Ticket(ticket), |_| true)
    }

    /// Returns the requests that a path to this peer fulfills. A relayed path does not fulfill an
    /// optional request that is still waiting for its ticket.
    pub(crate) fn for_peer(&self, node: &NodeId, name: &NodeName, is_direct: bool) -> Vec<u32> {
        let is_open =
            |request: &Request| request.purpose.is_optional() && request.ticket.is_none() && !is_direct;
        self.find_peer(node, name, |request| !is_open(request))
    }

    /// The numbers of the agent's own requests for this peer.
    pub(crate) fn of_agent(&self, peer: NodeId) -> Vec<u32> {
        self.find(Key::Node(peer), |request| request.purpose.peer() == Some(peer))
    }

    pub(crate) fn unanswered_optional(&self, peer: NodeId) -> Option<u32> {
        self.find(Key::Node(peer), |request| request.purpose.is_optional() && request.ticket.is_none()).pop()
    }

    /// Returns when a new introduction for an open path was requested, if it has not arrived yet.
    pub(crate) fn roaming_since(&self, peer: NodeId) -> Option<Instant> {
        let request = self.get(self.of_purposes(peer, &[Purpose::Roam(peer)]).pop()?)?;
        request.ticket.is_none().then_some(request.since)
    }

    pub(crate) fn of_purposes(&self, peer: NodeId, purposes: &[Purpose]) -> Vec<u32> {
        self.find(Key::Node(peer), |request| purposes.contains(&request.purpose))
    }

    /// Returns the matching requests that refer to a peer by its ID or name.
    pub(crate) fn find_peer(
        &self,
        node: &NodeId,
        name: &NodeName,
        fits: impl Fn(&Request) -> bool,
    ) -> Vec<u32> {
        if self.is_empty() {
            return Vec::new();
        }

        let mut numbers = self.find(Key::Node(*node), &fits);
        numbers.extend(self.find(Key::Name(folded_name(name.as_str())), &fits));
        numbers
    }

    fn find(&self, key: Key, fits: impl Fn(&Request) -> bool) -> Vec<u32> {
        let numbers = self.index.range((key.clone(), 0)..=(key, u32::MAX)).map(|(_, number)| *number);
        numbers.filter(|number| self.open.get(number).is_some_and(&fits)).collect()
    }

    fn numbers(&self, fits: impl Fn(&Request) -> bool) -> Vec<u32> {
        self.open.iter().filter(|(_, request)| fits(request)).map(|(number, _)| *number).collect()
    }

    /// Binds those of `numbers` that mean the introduced peer to its ticket, and gives the time of
    /// the oldest.
    pub(crate) fn answer(
        &mut self,
        now: Instant,
        numbers: &[u32],
        ticket: TicketId,
        peer: &Certificate,
    ) -> Option<Instant> {
        let mut since = None;
        for number in numbers {
            let Some(request) = self.open.get_mut(number) else { continue };
            if request.ticket.is_none() && request.means(&peer.node, &peer.name) {
                request.ticket = Some(ticket);
                self.index.insert((Key::Ticket(ticket), *number));
                self.answered_at = Some(now);
                since = Some(since.map_or(request.since, |since: Instant| since.min(request.since)));
            }
        }
        since
    }

    /// The requests among `numbers` that mean another node.
    pub(crate) fn mismatched(&self, numbers: &[u32], peer: &Certificate) -> Vec<u32> {
        let is_stray = |number: &&u32| {
            self.open.get(number).is_some_and(|request| !request.means(&peer.node, &peer.name))
        };
        numbers.iter().filter(is_stray).copied().collect()
    }
}
