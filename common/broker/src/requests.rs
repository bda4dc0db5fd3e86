//! Connect requests, from a node's `connect` until the two nodes are introduced or the request fails.
//!
//! A request waits for a peer that is not present, if the node wants that, and for a short time until both nodes have an address at
//! which they can be reached. Each event that may help (a join, an observed or relayed address) retries it.
//!
//! If the peer is not present and the node does not want to wait, the registry is asked whether there is a node of this name, so
//! that a typing error is told as such. Under rules it is not asked: absent, forbidden and unknown peers get the same answer.

use std::time::{Duration, Instant};

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::wire::{Refusal, ServerMessage};
use meetpoint_proto::{Code, EffectiveNetwork, NodeId};

use crate::api::{ConnId, Output};
use crate::introduce::Cause;
use crate::state::{Presence, Request, Timer};
use crate::{Broker, millis};

/// The longest name or id of a peer: an id has 52 characters, a name at most 63.
const MAX_PEER_LEN: usize = 64;
/// The round trips until a node without UDP has an allocation, through a proxy and a WebSocket.
const ALLOCATION_TRIPS: u32 = 10;

/// Why a request can't become an introduction now.
enum Obstacle {
    /// The peer is not present.
    Absent,
    /// One of the two nodes has no candidate yet.
    NoCandidates,
    /// The request fails.
    Refused(Code),
}

impl Broker {
    pub(crate) fn connect(&mut self, now: Instant, conn: ConnId, request: u32, asked: Request) {
        let most = self.limits.requests_per_presence;
        let Some(presence) = self.presence_mut(conn) else { return };
        let is_too_long = asked.peer.len() > MAX_PEER_LEN;
        if presence.requests.len() >= most || is_too_long {
            let code = if is_too_long { Code::UnknownPeer } else { Code::TooManyIntroductions };
            return self.fail(conn, request, code);
        }
        presence.requests.insert(request, asked);
        self.attempt(now, conn, request);
    }

    pub(crate) fn cancel(&mut self, conn: ConnId, request: u32) {
        self.take_request(conn, request);
    }

    /// Introduces the two nodes, or lets the request wait or fail.
    fn attempt(&mut self, now: Instant, conn: ConnId, request: u32) {
        let Some(presence) = self.presence(conn) else { return };
        let Some(Request { peer, wait }) = presence.requests.get(&request) else { return };
        let (peer, wait) = (peer.clone(), *wait);
        match self.find_pair(now, conn, &peer) {
            Ok(target) => {
                self.take_request(conn, request);
                self.introduce(now, conn, target, Cause::Asked(request));
            }
            Err(Obstacle::Absent) if wait => self.park(conn, request, &peer),
            Err(Obstacle::Absent) if self.has_rules(conn) => self.conceal(now, conn, request, &peer),
            Err(Obstacle::Absent) => self.search(conn, request, peer),
            Err(Obstacle::Refused(code)) => self.fail(conn, request, code),
            Err(Obstacle::NoCandidates) => {
                if let Some(target) = self.cluster_of(conn).and_then(|cluster| cluster.find(&peer)) {
                    self.wake(now, target);
                }
                self.notify_wanted(now, conn, &peer);
                self.park(conn, request, &peer);
                let timeout = self.candidate_timeout(conn, &peer);
                self.timers.set(Timer::Request(conn, request), Some(now + timeout));
            }
        }
    }

    /// The wait for candidates, which is longer if either node is on a slow line.
    fn candidate_timeout(&self, conn: ConnId, peer: &str) -> Duration {
        let target = self.cluster_of(conn).and_then(|cluster| cluster.find(peer));
        let trips = target.into_iter().chain([conn]).filter_map(|conn| self.presence(conn)?.ping.rtt);
        self.limits.candidate_timeout.max(trips.max().unwrap_or_default() * ALLOCATION_TRIPS)
    }

    /// The peer's connection, if an introduction is possible now.
    fn find_pair(&self, now: Instant, conn: ConnId, peer: &str) -> Result<ConnId, Obstacle> {
        let asker = self.presence(conn).ok_or(Obstacle::Absent)?;
        let cluster = self.clusters.get(&asker.cluster).ok_or(Obstacle::Absent)?;
        let target_conn = cluster.find(peer).ok_or(Obstacle::Absent)?;
        if target_conn == conn {
            return Err(Obstacle::Refused(Code::SelfConnect));
        }
        let target = self.presence(target_conn).ok_or(Obstacle::Absent)?;
        // A node of an earlier release refuses to meet a peer whose name is not written as it has asked for it.
        let is_other_spelling = is_same_name(peer, target.name.as_str()) && peer != target.name.as_str();
        if (asker.instance.is_none() && is_other_spelling) || !cluster.may_ask(asker, target) {
            return Err(Obstacle::Absent);
        }
        let has_watches = cluster.has_watch_for(asker, target) && cluster.has_watch_for(target, asker);
        if !has_watches || !self.has_room(asker, target) {
            return Err(Obstacle::Refused(Code::TooManyIntroductions));
        }
        let effective = cluster.config.effective;
        if self.is_nowhere(now, effective, asker, target) || self.is_nowhere(now, effective, target, asker) {
            return Err(Obstacle::NoCandidates);
        }
        Ok(target_conn)
    }

    /// Tells a member without any candidate that a peer asks for it. Then it makes an allocation over TCP or TLS at once,
    /// instead of waiting until it is sure that no UDP passes.
    fn notify_wanted(&mut self, now: Instant, asker: ConnId, peer: &str) {
        let pause = self.limits.candidate_timeout;
        let Some(asker) = self.presence(asker) else { return };
        let Some(cluster) = self.clusters.get(&asker.cluster) else { return };
        let effective = cluster.config.effective;
        let has_streams = |conn: &ConnId| self.relays(*conn).any(|relay| relay.tcp.or(relay.tls).is_some());
        let Some(conn) = cluster.find(peer).filter(has_streams) else { return };
        let is_lost = |target: &&Presence| {
            self.is_nowhere(now, effective, target, asker)
                && target.wanted_at.is_none_or(|at| at + pause <= now)
        };
        if effective != EffectiveNetwork::Public || self.presence(conn).filter(is_lost).is_none() {
            return;
        }
        if let Some(target) = self.presence_mut(conn) {
            target.wanted_at = Some(now);
        }
        self.send(conn, ServerMessage::Wanted);
        self.ask(now, conn);
    }

    /// Has the registry say whether there is a node of this name. If it comes meanwhile, the two are introduced.
    fn search(&mut self, conn: ConnId, request: u32, peer: String) {
        let Some(presence) = self.presence(conn) else { return };
        let cluster = presence.cluster.clone();
        self.park(conn, request, &peer);
        self.outputs.push_back(Output::Search { conn, request, cluster, peer });
    }

    /// Answers for an absent or forbidden peer. A node that comes from an earlier broker first waits for the others.
    fn conceal(&mut self, now: Instant, conn: ConnId, request: u32, peer: &str) {
        let is_returning = self.presence(conn).is_some_and(|presence| presence.access.is_returning);
        let watched = self.watched_peer(conn, peer);
        let may_wait = is_returning || self.cut_off_until(conn, watched).is_some();

        if may_wait && self.await_return(now, conn, request, watched) {
            self.park(conn, request, peer);
        } else {
            self.fail(conn, request, self.absence_code(conn, peer));
        }
    }

    fn absence_code(&self, conn: ConnId, peer: &str) -> Code {
        let is_known = !self.has_rules(conn) || self.watched_peer(conn, peer).is_some();
        if is_known { Code::PeerOffline } else { Code::UnknownPeer }
    }

    fn watched_peer(&self, conn: ConnId, peer: &str) -> Option<NodeId> {
        let node: NodeId = peer.parse().ok()?;
        self.presence(conn)?.access.watched.contains_key(&node).then_some(node)
    }

    /// There is no such node, or it is away.
    pub(crate) fn absent(&mut self, conn: ConnId, request: u32, refusal: Refusal) {
        if self.take_request(conn, request) {
            // The cluster may have got rules while the registry was asked.
            let refusal = if self.has_rules(conn) { Refusal::new(Code::UnknownPeer) } else { refusal };
            self.send(conn, ServerMessage::ConnectFailed { request, refusal });
        }
    }

    /// Lets a request wait for its peer.
    fn park(&mut self, conn: ConnId, request: u32, peer: &str) {
        let Some(presence) = self.presence(conn) else { return };
        let cluster = presence.cluster.clone();
        if let Some(cluster) = self.clusters.get_mut(&cluster) {
            cluster.wait_for(peer, (conn, request));
        }
    }

    /// Ends the wait for candidates, or for a peer's return.
    pub(crate) fn request_timeout(&mut self, now: Instant, conn: ConnId, request: u32) {
        let asked = self.presence(conn).and_then(|presence| presence.requests.get(&request));
        let Some(Request { peer, wait }) = asked else { return };

        match self.find_pair(now, conn, peer) {
            Err(Obstacle::Absent) if !wait => {
                let code = self.absence_code(conn, peer);
                self.fail(conn, request, code);
            }
            // The peer may be recovering from an outage. It responds, or its keepalive closes it.
            Err(Obstacle::NoCandidates) if self.is_unresponsive(conn, peer) => {
                let timeout = self.candidate_timeout(conn, peer);
                self.timers.set(Timer::Request(conn, request), Some(now + timeout));
            }
            _ => {
                let refusal = self.no_candidates(now, conn, peer);
                self.reject(conn, request, refusal);
            }
        }
    }

    /// Builds a `no_candidates` error. If only one node lacks an address, the hint identifies it.
    fn no_candidates(&self, now: Instant, conn: ConnId, peer: &str) -> Refusal {
        let refusal = Refusal::new(Code::NoCandidates);
        let Some(node) = self.only_node_without_address(now, conn, peer) else { return refusal };

        let has_relay = self.relays(conn).any(|relay| !relay.ips.is_empty());
        let alternative = if has_relay { "allow it to reach the relay" } else { "start a relay" };
        let hint = format!(
            "the server has not observed an address for {}; allow UDP from that node to the server's STUN \
             port, or {alternative}",
            node.name
        );
        Refusal { hint, ..refusal }
    }

    fn only_node_without_address(&self, now: Instant, conn: ConnId, peer: &str) -> Option<&Presence> {
        let cluster = self.cluster_of(conn)?;
        let asker = self.presence(conn)?;
        let target = self.presence(cluster.find(peer)?).filter(|target| cluster.may_ask(asker, target))?;

        let has_address = |of, to| !self.is_nowhere(now, cluster.config.effective, of, to);
        match (has_address(asker, target), has_address(target, asker)) {
            (true, false) => Some(target),
            (false, true) => Some(asker),
            _ => None,
        }
    }

    /// Whether a peer was sent `wanted`, and has not responded to the ping that came with it.
    fn is_unresponsive(&self, asker: ConnId, peer: &str) -> bool {
        let target = self.cluster_of(asker).and_then(|cluster| self.presence(cluster.find(peer)?));
        target.is_some_and(|target| target.wanted_at.is_some() && target.ping.is_unanswered)
    }

    fn fail(&mut self, conn: ConnId, request: u32, code: Code) {
        let mut refusal = Refusal::new(code);
        if code == Code::TooManyIntroductions {
            refusal = refusal.retry_after_ms(millis(self.limits.ticket_lifetime));
        }
        self.reject(conn, request, refusal);
    }

    fn reject(&mut self, conn: ConnId, request: u32, refusal: Refusal) {
        self.take_request(conn, request);
        self.send(conn, ServerMessage::ConnectFailed { request, refusal });
    }

    /// Forgets a request. False if there is none of this number.
    fn take_request(&mut self, conn: ConnId, request: u32) -> bool {
        self.timers.set(Timer::Request(conn, request), None);
        let Some(presence) = self.presence_mut(conn) else { return false };
        let Some(Request { peer, .. }) = presence.requests.remove(&request) else { return false };
        let cluster = presence.cluster.clone();
        if let Some(cluster) = self.clusters.get_mut(&cluster) {
            cluster.stop_waiting(&peer, (conn, request));
        }
        true
    }

    /// A member has joined or has new candidates: tries the requests that wait for it.
    pub(crate) fn retry_waiting_for(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn) else { return };
        for (waiter, request) in self.waiting_for(presence) {
            self.attempt(now, waiter, request);
        }
    }

    /// A member was cut off: the requests that wait for its candidates now wait for its return.
    pub(crate) fn retry_waiting_for_absent(&mut self, now: Instant, presence: &Presence) {
        for (waiter, request) in self.waiting_for(presence) {
            self.timers.set(Timer::Request(waiter, request), None);
            self.attempt(now, waiter, request);
        }
    }

    fn waiting_for(&self, presence: &Presence) -> Vec<(ConnId, u32)> {
        let Some(cluster) = self.clusters.get(&presence.cluster) else { return Vec::new() };
        cluster.waiting_for([presence.name.as_str(), &presence.node.to_string()])
    }

    /// A member has new candidates: tries its own requests.
    pub(crate) fn retry_own(&mut self, now: Instant, conn: ConnId) {
        let requests: Vec<u32> = self
            .presence(conn)
            .map(|presence| presence.requests.keys().copied().collect())
            .unwrap_or_default();
        for request in requests {
            self.attempt(now, conn, request);
        }
    }
}
