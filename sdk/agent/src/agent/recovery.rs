//! Restores paths to peers after an outage, and looks for better paths when the node gets a new IP
//! address.

use meetpoint_proto::NodeId;
use web_time::{Duration, Instant};

use super::{Agent, Timer};
use crate::control::Urgency;

/// The delay between gaining an address and checking it, so that its routes are in place.
const NEW_ADDRESS_DELAY: Duration = Duration::from_secs(1);
/// With this many peers, a node does not abandon a slow server quickly. Some of its paths are always
/// in doubt, and rejoining causes an introduction for every peer that uses the relay.
const MANY_PEERS: usize = 32;

impl Agent {
    /// Records whether a connection to `peer` is waiting for a path.
    ///
    /// The side that opened the connection repairs the path. The other side requests one
    /// introduction too, because it may be the only one that has noticed the loss.
    pub(super) fn set_stranded(&mut self, now: Instant, peer: NodeId, is_stranded: bool) {
        if !is_stranded {
            self.stranded.remove(&peer);
        } else if self.stranded.len() < self.env.max_peers
            && self.stranded.insert(peer)
            && !self.repairs.contains_key(&peer)
        {
            self.request_reintroduction(now, peer);
            self.ensure_relay(now);
        }
    }

    /// Leaves it to the control connection to find out when an overdue server is back, and then
    /// repeats the STUN requests.
    pub(super) fn review_server_delay(&mut self, now: Instant) {
        let was_overdue = std::mem::replace(&mut self.env.is_server_overdue, self.control.is_overdue());

        if was_overdue && !self.env.is_server_overdue {
            self.nat.suspect(now);
        }

        let server = self.membership.as_ref().map(|membership| membership.server);
        self.relays.home.set_probed_host(if self.control.is_repeating_trials() { server } else { None });
    }

    /// Tells the control machine how much the node needs its server.
    pub(super) fn review_urgency(&mut self, now: Instant) {
        let is_waiting =
            !self.stranded.is_empty() || !self.repairs.is_empty() || self.requests.is_any_urgent();
        let is_patient = self.control.is_member() && self.peers.len() >= MANY_PEERS + self.lost.len();

        let urgency = if is_waiting && !is_patient {
            Urgency::Urgent
        } else if !self.peers.is_empty() || !self.requests.is_empty() {
            Urgency::Active
        } else {
            Urgency::Idle
        };

        // The server cannot introduce the node until it has been observed again, so the pause between
        // two STUN requests would prolong an outage of UDP.
        if urgency == Urgency::Urgent && self.nat.is_udp_blocked() {
            self.nat.suspect(now);
        }

        self.control.set_urgency(&mut self.env, now, urgency);
    }

    /// Repeats the requests for a peer that has left the server during an introduction.
    /// The peer may never have received the ticket, and may return with other addresses.
    pub(super) fn repeat_requests_for(&mut self, now: Instant, id: NodeId) {
        let Some(peer) = self.peers.get(&id) else { return };
        // A request for a path that is still open is complete as soon as its ticket arrives.
        let was_renewing_path = peer.path.is_open() && peer.path.ticket_count() > 0;

        for number in self.requests.find_peer(&id, &peer.name, |_| true) {
            if self.requests.take_ticket(number).is_some() {
                self.send_request(now, number);
            }
        }
        if was_renewing_path {
            self.request_reintroduction(now, id);
        }
    }

    /// Schedules a search for better paths, such as a cable that now connects two peers.
    pub(super) fn review_paths_soon(&mut self, now: Instant) {
        if self.peers.values().any(|peer| peer.is_direct()) {
            self.timers.set(Timer::NewAddress, Some(now + NEW_ADDRESS_DELAY));
        }
    }

    /// Requests new introductions for the direct paths. Relayed paths schedule their own upgrades.
    pub(super) fn review_paths(&mut self, now: Instant) {
        for id in self.peers_to_reintroduce() {
            if self.peers.get(&id).is_some_and(|peer| peer.is_direct()) {
                self.request_reintroduction(now, id);
            }
        }
    }
}
