//! Determines a member's network class using STUN.
//!
//! After observing a member's address, the broker tests whether the address is publicly reachable.
//! The test is a *dial-back*: a nonce sent to the member from an address it has never contacted.
//!
//! A successful test only applies to the address that was tested, so each nonce is stored with its
//! destination. If the member's address changes, its class is downgraded until the new address
//! passes the test.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::id::DialBackNonce;
use meetpoint_proto::rules::{self, Discovery, Found, StunOutcome};
use meetpoint_proto::wire::{MAX_HOST_CANDIDATES, Refusal, ServerMessage};
use meetpoint_proto::{ClusterName, Code, Evidence, TicketId};

use crate::Broker;
use crate::api::{ConnId, Event, Output};
use crate::state::{DialBackRun, Proof, Timer};

/// Assumed until the round trip is measured: a slow path.
const UNKNOWN_RTT: Duration = Duration::from_millis(400);

impl Broker {
    /// Begins the discovery, or continues it.
    pub(crate) fn discover(&mut self, now: Instant, conn: ConnId, discovery: Discovery, row: &'static str) {
        let Some(presence) = self.presence_mut(conn) else { return };
        if presence.discovery == Some(discovery) {
            return self.go_on(now, conn);
        }
        presence.discovery = Some(discovery);
        presence.dial_back = None;
        let is_new = presence.observed.is_empty();
        if discovery.must_prove {
            self.require_reachability_proof(now, conn);
            if is_new {
                self.settle(conn, Found::new(discovery.answered, Evidence::Observed), row);
            }
        }
        if is_new {
            self.timers.set(Timer::Discovery(conn), Some(now + self.limits.observation_timeout));
        } else {
            self.go_on(now, conn);
        }
    }

    /// Stops classifying this member by STUN.
    pub(crate) fn stop_discovery(&mut self, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.discovery = None;
        presence.claimed = None;
        presence.dial_back = None;
        self.timers.set(Timer::Discovery(conn), None);
    }

    /// Takes the class back if its proof is lost, and sends a dial-back to the next address that had none.
    fn go_on(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence(conn).filter(|presence| !presence.is_dormant) else { return };
        if presence.proven_reachable() && !presence.has_proof() {
            self.conclude(now, conn);
        }
        let Some(presence) = self.presence(conn) else { return };
        let with = |proof| presence.reachable_at().find(|mapping| mapping.proof == proof);
        let review_at = presence.review_at.filter(|_| presence.dial_back.is_none());
        match (with(Proof::Untried), with(Proof::Given).zip(review_at)) {
            (Some(untried), _) => self.dial_back(now, conn, untried.addr),
            (None, Some((proven, at))) if at <= now => self.dial_back(now, conn, proven.addr),
            (None, Some((_, at))) => self.timers.set(Timer::Discovery(conn), Some(at)),
            (None, None) => {}
        }
    }

    /// A node that counts as reachable was not reached: its proof is repeated now.
    pub(crate) fn doubt_proof(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn).filter(|presence| presence.has_proof()) else { return };
        presence.review_at = Some(now);
        self.go_on(now, conn);
    }

    /// There is a new witness: the members that are not proven to be reachable get another dial-back.
    pub(crate) fn repeat_missing_proofs(&mut self, now: Instant, cluster: &ClusterName) {
        let members = self.clusters.get(cluster).into_iter().flat_map(|cluster| cluster.members.values());
        for conn in members.copied().collect::<Vec<ConnId>>() {
            let Some(presence) = self.presence_mut(conn).filter(|presence| !presence.has_proof()) else {
                continue;
            };
            for mapping in presence.observed.iter_mut().chain(&mut presence.mapped) {
                mapping.proof = Proof::Untried;
            }
            self.go_on(now, conn);
        }
    }

    /// Has a dial-back sent, when its turn has come.
    fn dial_back(&mut self, now: Instant, conn: ConnId, to: SocketAddr) {
        let nonce = DialBackNonce::from_bytes(self.random());
        let (interval, timeout) = (self.limits.dial_back_interval, self.limits.dial_back_timeout);
        let Some(presence) = self.presence_mut(conn) else { return };
        if presence.discovery.is_none() || presence.dial_back.is_some() {
            return;
        }
        let next = presence.last_dial_back.map_or(now, |last| last + interval);
        // A router's mapped address becomes known just after the first dial-back, and is more likely to be reachable. So
        // one such address does not wait for the interval.
        let hurries = !presence.has_hurried && presence.mapped().any(|mapping| mapping.addr == to);
        if next > now && !hurries {
            self.timers.set(Timer::Discovery(conn), Some(next));
            return;
        }
        // The dial-back has to reach the node, and the node's message the server.
        let timeout = timeout + presence.ping.rtt.unwrap_or(UNKNOWN_RTT) * 2;
        presence.has_hurried |= next > now;
        presence.last_dial_back = Some(now);
        let run = DialBackRun { nonce, to, is_conclusive: true };
        presence.dial_back = Some(Box::new(run));
        presence.review_at = None;
        if self.send_dial_back(conn, run) {
            self.timers.set(Timer::Discovery(conn), Some(now + timeout));
        } else {
            // Without a second address or a witness the server can prove nothing, so there is nothing to wait for.
            self.dial_back_inconclusive(conn, nonce);
            self.discovery_timeout(now, conn);
        }
    }

    /// A node has received a dial-back. It proves the address to which the dial-back was sent, if the node still has it.
    pub(crate) fn dial_back_seen(&mut self, now: Instant, conn: ConnId, nonce: DialBackNonce) {
        let review_at = now + self.limits.proof_review;
        let Some(presence) = self.presence_mut(conn) else { return };
        let Some(run) = presence.dial_back.take_if(|run| run.nonce == nonce) else { return };
        let is_first =
            presence.reachable_at().any(|known| known.addr == run.to && known.proof != Proof::Given);
        presence.review_at = is_first.then_some(review_at);
        self.timers.set(Timer::Discovery(conn), None);
        self.note_proof(conn, run.to, Proof::Given);
        self.conclude(now, conn);
        self.go_on(now, conn);
    }

    /// Records that the node must not be blamed if this dial-back ends without a proof. Another
    /// witness may still provide one.
    pub(crate) fn dial_back_inconclusive(&mut self, conn: ConnId, nonce: DialBackNonce) {
        let run = self.presence_mut(conn).and_then(|presence| presence.dial_back.as_mut());
        if let Some(run) = run.filter(|run| run.nonce == nonce) {
            run.is_conclusive = false;
        }
    }

    fn note_proof(&mut self, conn: ConnId, to: SocketAddr, proof: Proof) {
        let Some(presence) = self.presence_mut(conn) else { return };
        for mapping in presence.observed.iter_mut().chain(&mut presence.mapped) {
            if mapping.addr == to {
                mapping.proof = proof;
            }
        }
    }

    /// There was no Binding or no dial-back in time, or the next dial-back is due.
    pub(crate) fn discovery_timeout(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.claimed = None;

        match presence.dial_back.take() {
            Some(run) => {
                let proof = if run.is_conclusive { Proof::Missing } else { Proof::Untestable };
                self.note_proof(conn, run.to, proof);
                self.conclude(now, conn);
                self.go_on(now, conn);
            }
            None if presence.observed.is_empty() => self.conclude(now, conn),
            None => self.go_on(now, conn),
        }
    }

    /// The member's class by the current evidence, and the row that decides.
    pub(crate) fn discovered(
        &self,
        conn: ConnId,
        discovery: Discovery,
    ) -> (&'static str, Result<Found, Code>) {
        let Some(presence) = self.presence(conn) else { return ("stun/no-answer", Err(Code::Unreachable)) };
        let outcome = match presence.observed.is_empty() {
            true => StunOutcome::NoAnswer,
            false if presence.has_proof() && presence.is_open => StunOutcome::Unsolicited,
            false if presence.has_proof() => StunOutcome::Proven,
            false if discovery.must_prove && presence.is_untestable() => StunOutcome::Untested,
            false => StunOutcome::Answered,
        };
        let cluster = self.clusters.get(&presence.cluster);
        let admit_relayed = cluster.is_some_and(|cluster| cluster.config.admit_relayed);
        let (row, found) = rules::refine(discovery, outcome, admit_relayed);
        (row.name, found)
    }

    /// Sets the class by the discovery's result. A member that fails is refused, or tried again while it is on probation.
    fn conclude(&mut self, now: Instant, conn: ConnId) {
        let Some(discovery) = self.presence(conn).and_then(|presence| presence.discovery) else { return };
        match self.discovered(conn, discovery) {
            (row, Ok(found)) => {
                self.end_probation(conn);
                self.settle(conn, found, row);
            }
            (row, Err(code)) => self.failed(now, conn, discovery, (code, row)),
        }
        self.review_witness(now, conn);
    }

    fn failed(
        &mut self,
        now: Instant,
        conn: ConnId,
        discovery: Discovery,
        (code, row): (Code, &'static str),
    ) {
        let interval = self.limits.dial_back_interval;
        if discovery.must_prove {
            self.require_reachability_proof(now, conn);
        }
        let Some(presence) = self.presence_mut(conn) else { return };
        if presence.probation.is_none() {
            return self.refuse(now, conn, Refusal::new(code));
        }
        self.report_probation(conn, (code, row));
        let Some(presence) = self.presence_mut(conn) else { return };
        if presence.observed.is_empty() {
            return;
        }
        // Every address is tested once before any is tested again.
        if presence.reachable_at().all(|mapping| mapping.proof != Proof::Untried) {
            for mapping in presence.observed.iter_mut().chain(&mut presence.mapped) {
                mapping.proof = Proof::Untried;
            }
        }
        let known = presence.class;
        self.timers.set(Timer::Discovery(conn), Some(now + interval));
        let answered = Found::new(discovery.answered, Evidence::Observed);
        if known != Some(answered) {
            self.settle(conn, answered, row);
        }
    }

    /// A member says that the first check of a ticket came from an address to which it had sent nothing.
    pub(crate) fn unsolicited(&mut self, now: Instant, conn: ConnId, ticket: TicketId) {
        if let Some(presence) = self.presence_mut(conn) {
            presence.unsolicited = Some(ticket);
            self.review_openness(now, conn);
        }
    }

    /// Makes a reachable member PublicOpen if both sides of a ticket say so: the member, that the first check came
    /// unsolicited, and the peer, that there is a direct path. Either may say it first. Two nodes that agree on a lie get the
    /// class too, and gain nothing by it: PublicOpen grants nothing beyond PublicReachable.
    pub(crate) fn review_openness(&mut self, now: Instant, conn: ConnId) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let is_met = presence.reached_by.is_some() && presence.reached_by == presence.unsolicited;
        if !is_met || presence.is_open {
            return;
        }

        if presence.is_declared_public() {
            presence.is_open = true;
            self.handle_mapping_change(now, conn);
        } else if presence.proven_reachable() && presence.has_proof() {
            presence.is_open = true;
            self.conclude(now, conn);
        }
    }

    /// Sets a member's class, and tells the member and, if it is news, its peers.
    pub(crate) fn settle(&mut self, conn: ConnId, found: Found, row: &'static str) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let former = presence.class.replace(found);
        let is_news = former != Some(found);
        presence.reported_reachability = presence.reachability();
        let observed = presence.mappings().next();
        let Found { class, evidence, relayed } = found;
        let (cluster, node) = (presence.cluster.clone(), presence.node);
        self.class_counts.replace(former, Some(found));
        self.send(conn, ServerMessage::Classified { class, evidence, observed, relayed });
        let event = Event::Classified { cluster, node, class, evidence, observed, relayed, row };
        self.outputs.push_back(Output::Event(event));
        if is_news {
            self.announce(conn);
        }
    }

    /// A node tells its own addresses and those that its router has mapped. Private and loopback ones are accepted; public
    /// ones only if the node is observed at their IP. For mapped ones that may become true later.
    pub(crate) fn candidates(
        &mut self,
        now: Instant,
        conn: ConnId,
        hosts: Vec<SocketAddr>,
        mapped: Vec<SocketAddr>,
    ) {
        let Some(presence) = self.presence_mut(conn) else { return };
        presence.has_ipv6 = hosts.iter().any(|host| host.is_ipv6() && addr::is_public(host.ip()));
        let has_mapped_anew = presence.take_mapped(mapped);
        let fits = |addr: &SocketAddr| {
            addr.port() != 0
                && match addr::classify(addr.ip()) {
                    AddressClass::Loopback | AddressClass::Private => true,
                    AddressClass::Public => presence.has_observed(addr.ip()),
                    AddressClass::Special => false,
                }
        };
        let hosts: Vec<SocketAddr> =
            hosts.into_iter().map(addr::unmap).filter(fits).take(MAX_HOST_CANDIDATES).collect();
        presence.hosts = hosts;
        presence.hosts.shrink_to_fit();
        self.unmute(conn);
        if has_mapped_anew {
            self.handle_mapping_change(now, conn);
        }
        self.retry_own_requests(now, conn);
        self.retry_waiting_for(now, conn);
    }
}
