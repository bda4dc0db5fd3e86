//! The table of pending connect requests.
//!
//! The table holds both the application's requests and those the agent issues to repair a lost
//! path. It assigns its own request IDs for use on the wire, so the two kinds cannot collide.
//! Requests survive the loss of the control connection and are resent after the node rejoins.

use std::collections::BTreeMap;

use meetpoint_proto::name::means_node;
use meetpoint_proto::wire::ClientMessage;
use meetpoint_proto::{Certificate, NodeId, NodeName, TicketId};
use web_time::Instant;

/// Requests at once: more than any application waits for, and a bound on what it can pile up.
pub(crate) const MAX_REQUESTS: usize = 1_024;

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
    pub(crate) ticket: Option<TicketId>,
    /// How often the server has deferred the request.
    pub(crate) deferrals: u32,
}

impl Request {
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
    open: BTreeMap<u32, Request>,
    by_application: BTreeMap<u32, u32>,
    last: u32,
}

impl Requests {
    pub(crate) fn is_full(&self) -> bool {
        self.open.len() >= MAX_REQUESTS
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty()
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
        let request = Request { purpose, peer, wait, since: now, ticket: None, deferrals: 0 };
        self.open.insert(self.last, request);
        self.last
    }

    /// Notes that a peer has joined. The time spent waiting for it does not count for the path.
    pub(crate) fn arrived(&mut self, now: Instant, node: &NodeId, name: &NodeName) {
        let waits =
            |request: &&mut Request| request.wait && request.ticket.is_none() && request.means(node, name);
        for request in self.open.values_mut().filter(waits) {
            request.since = now;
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
            self.open.entry(*number).and_modify(|request| request.ticket = None);
        }
        numbers
    }

    /// Returns whether a connect call or a broken path depends on the server now.
    pub(crate) fn is_any_urgent(&self) -> bool {
        self.open.values().any(|request| match request.purpose {
            Purpose::Application(_) => !request.wait,
            Purpose::Repair(_) | Purpose::Roam(_) => true,
            Purpose::Upgrade(_) => false,
        })
    }

    pub(crate) fn of_ticket(&self, ticket: TicketId) -> Vec<u32> {
        self.numbers(|request| request.ticket == Some(ticket))
    }

    /// The requests that a path to this peer fulfils. A relayed path does not fulfil an upgrade that still waits for its ticket.
    pub(crate) fn for_peer(&self, node: &NodeId, name: &NodeName, is_direct: bool) -> Vec<u32> {
        let is_open = |request: &Request| {
            matches!(request.purpose, Purpose::Upgrade(_)) && request.ticket.is_none() && !is_direct
        };
        self.numbers(|request| request.means(node, name) && !is_open(request))
    }

    /// The numbers of the agent's own requests for this peer.
    pub(crate) fn of_agent(&self, peer: NodeId) -> Vec<u32> {
        let own = [Purpose::Repair(peer), Purpose::Roam(peer), Purpose::Upgrade(peer)];
        self.numbers(|request| own.contains(&request.purpose))
    }

    pub(crate) fn unanswered_upgrade(&self, peer: NodeId) -> Option<u32> {
        self.numbers(|request| request.purpose == Purpose::Upgrade(peer) && request.ticket.is_none()).pop()
    }

    pub(crate) fn of_roaming(&self, peer: NodeId) -> Vec<u32> {
        self.numbers(|request| request.purpose == Purpose::Roam(peer))
    }

    fn numbers(&self, fits: impl Fn(&Request) -> bool) -> Vec<u32> {
        self.open.iter().filter(|(_, request)| fits(request)).map(|(number, _)| *number).collect()
    }

    /// Binds those of `numbers` that mean the introduced peer to its ticket, and gives the time of
    /// the oldest.
    pub(crate) fn answer(
        &mut self,
        numbers: &[u32],
        ticket: TicketId,
        peer: &Certificate,
    ) -> Option<Instant> {
        let mut since = None;
        for number in numbers {
            let Some(request) = self.open.get_mut(number) else { continue };
            if request.ticket.is_none() && request.means(&peer.node, &peer.name) {
                request.ticket = Some(ticket);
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
