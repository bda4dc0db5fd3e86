//! The lifecycle of a control connection.
//!
//! This module checks which messages are allowed in each phase of a connection, starts the session
//! of an admitted node, and cleans up when the connection closes.
//!
//! The submodules handle related tasks:
//!
//! * `liveness` pings members, or delegates that to the server that holds the connection.
//! * `dormancy` handles members that are asleep.

mod dormancy;
mod liveness;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_proto::Code;
use meetpoint_proto::wire::{
    ClientMessage, Offer, RETRIES_CHECKS, Refusal, ServerMessage, TAKES_PEER_NOTICE, encode,
};

use crate::admission::rules::AdmissionResult;
use crate::api::{ConnId, Disconnect, Event, Output};
use crate::classification::Trigger;
use crate::state::{Conn, Phase, Presence, Request, Timer};
use crate::{Broker, millis};

/// The retry delay for a node that finds the server full.
const FULL_RETRY_MS: u64 = 5_000;

/// Why a node's control connection closed.
///
/// Peers close their connections to a node that has left or exited. In all other cases the node may
/// still be running, so they wait for it until their path-loss timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Departure {
    /// The node sent `leave`.
    Goodbye,
    /// The node's process exited, or the node was rejected.
    Exited,
    /// The node may be asleep, offline or reconnecting.
    Silent,
    /// A seed, server or proxy in front of the node failed, so the node is expected to reconnect.
    CutOff,
}

impl Broker {
    /// Returns whether the limit on online nodes has been reached.
    pub(crate) fn is_full(&self) -> bool {
        self.presences.len() >= self.limits.nodes
    }

    pub(crate) fn full_refusal(&self) -> Refusal {
        let detail =
            format!("node limit of {} reached; the operator can raise --max-nodes", self.limits.nodes);
        Refusal::new(Code::ServerFull).retry_after_ms(FULL_RETRY_MS).detail(detail)
    }

    pub(crate) fn opened(&mut self, now: Instant, conn: ConnId, source: SocketAddr) {
        if self.conns.len() >= self.limits.connections {
            let refusal = self.full_refusal();
            self.send(conn, ServerMessage::Rejected(refusal));
            self.outputs.push_back(Output::Close { conn });
            return;
        }

        self.conns.insert(conn, Conn::new(source, Phase::Greeting));
        self.timers.set(Timer::Handshake(conn), Some(now + self.limits.handshake_timeout));
    }

    pub(crate) fn message(&mut self, now: Instant, conn: ConnId, message: ClientMessage) {
        self.heard(now, conn);
        let Some(state) = self.conns.get(&conn) else { return };
        match (&state.phase, message) {
            (_, ClientMessage::Origin { origin }) => self.set_origin(conn, &origin),
            (Phase::Greeting, ClientMessage::EarlyChallenge { cluster }) => {
                self.send_early_challenge(now, conn, &cluster);
            }
            (Phase::Greeting, ClientMessage::Hello(hello)) => self.handle_hello(now, conn, *hello, None),
            (Phase::Challenged(_), ClientMessage::Proof(proof)) => self.handle_proof(now, conn, proof),
            (Phase::Resuming(_), ClientMessage::Leave) => self.abandon(now, conn),
            (Phase::Resuming(_), _) => {}
            (Phase::Member(presence), message)
                if presence.liveness.is_unconfirmed() && message != ClientMessage::Leave =>
            {
                self.confirm(conn, &message);
            }
            (Phase::Member(_), message) => self.member_message(now, conn, message),
            (_, ClientMessage::Unknown) => {}
            (Phase::Greeting | Phase::Challenged(_) | Phase::Admitting(_) | Phase::Contending(_), _) => {
                self.refuse(now, conn, Refusal::new(Code::OutOfOrder));
            }
        }
    }

    fn member_message(&mut self, now: Instant, conn: ConnId, message: ClientMessage) {
        match message {
            ClientMessage::Hello(_) | ClientMessage::Proof(_) => {
                self.refuse(now, conn, Refusal::new(Code::OutOfOrder));
            }
            ClientMessage::Candidates { host, relay, mapped } => {
                self.relay_candidates(now, conn, relay);
                self.handle_candidates(now, conn, host, mapped);
            }
            ClientMessage::LocalNat => self.handle_local_nat(now, conn),
            ClientMessage::DialBackSeen { nonce } => {
                self.classify(now, conn, Trigger::DialBackArrived(nonce));
            }
            ClientMessage::DialBackInconclusive { nonce } => {
                self.classify(now, conn, Trigger::DialBackInconclusive(nonce));
            }
            ClientMessage::Unsolicited { ticket } => {
                self.classify(now, conn, Trigger::UnsolicitedCheck(ticket));
            }
            ClientMessage::Behavior { behavior } => self.handle_nat_behavior(now, conn, behavior),
            ClientMessage::Connect { request, peer, wait, .. } => {
                self.connect(now, conn, request, Request { peer, wait, place: None, has_waited: false });
            }
            ClientMessage::CancelConnect { request } => self.cancel(conn, request),
            ClientMessage::TicketResult { ticket, outcome, rtt_us } => {
                let rtt = rtt_us.map(|us| Duration::from_micros(u64::from(us)));
                self.handle_ticket_result(now, conn, ticket, (outcome, rtt));
            }
            ClientMessage::Decline { ticket, code } => self.handle_decline(conn, ticket, code),
            ClientMessage::PathEnded { peer } => {
                self.release_watch(now, conn, peer);
                self.path_ended(conn, peer);
            }
            ClientMessage::RelayRtts { rtts } => self.relays_measured(now, conn, rtts),
            ClientMessage::Relayed { peer, relays, failed } => {
                self.pair_relayed(now, conn, peer, &relays, &failed);
            }
            ClientMessage::Pass { pass } => self.next_pass(now, conn, pass),
            ClientMessage::WatchPermits { peers } => self.watch_permits(now, conn, peers),
            ClientMessage::EnterRoom { room, metadata, stay } => {
                self.handle_enter_room(now, conn, &room, metadata, stay);
            }
            ClientMessage::LeaveRoom { room } => self.handle_leave_room(now, conn, &room),
            ClientMessage::BlackHole { peer, drops } => self.note_black_hole(conn, peer, drops),
            ClientMessage::RateLimited { peer, limit } => self.note_rate_limit(now, conn, peer, limit),
            ClientMessage::Ping { seq } => self.send(conn, ServerMessage::Pong { seq }),
            ClientMessage::Pong { seq } => self.pong(now, conn, seq),
            ClientMessage::Renew => self.renew(conn),
            ClientMessage::Dormant { is_dormant } => self.set_dormant(now, conn, is_dormant),
            ClientMessage::Members(report) => self.members_reported(conn, report),
            ClientMessage::Offers { offers } => self.offers_reported(conn, offers),
            ClientMessage::Lease(asked) => self.lease_requested(now, conn, asked),
            ClientMessage::Resumed { .. }
            | ClientMessage::Origin { .. }
            | ClientMessage::EarlyChallenge { .. }
            | ClientMessage::Unknown => {}
            ClientMessage::Leave => {
                self.send(conn, ServerMessage::Left);
                self.outputs.push_back(Output::Close { conn });
                self.drop_conn(now, conn, Departure::Goodbye);
            }
        }
    }

    /// Stores a member's offers. They are only shown to the operator, and affect no decisions.
    fn offers_reported(&mut self, conn: ConnId, mut offers: Vec<Offer>) {
        Offer::limit(&mut offers);
        if let Some(presence) = self.presence_mut(conn) {
            presence.offers = offers.into();
        }
    }

    /// Closes a connection whose node may reconnect.
    pub(crate) fn close(&mut self, now: Instant, conn: ConnId, refusal: Refusal) {
        if !self.conns.contains_key(&conn) {
            return;
        }

        self.send(conn, ServerMessage::Closing(refusal));
        self.outputs.push_back(Output::Close { conn });
        self.drop_conn(now, conn, Departure::Silent);
    }

    /// Rejects a joining node or a member, and closes its connection.
    pub(crate) fn refuse(&mut self, now: Instant, conn: ConnId, refusal: Refusal) {
        if self.is_resuming(conn) {
            return self.abandon(now, conn);
        }

        self.conn_refused(now, conn, &refusal);
        let Some(state) = self.conns.get(&conn) else { return };
        let source = state.source;
        let member = self.presence(conn).map(|presence| (presence.cluster.clone(), presence.node));
        let owner = member.as_ref().and_then(|(cluster, node)| self.owner_of(cluster, node));
        self.outputs.push_back(Output::Event(Event::Rejected { source, code: refusal.code, member, owner }));

        // A member that will retry is not gone, so its peers must keep their connections to it.
        let will_retry = refusal.code.is_network_check()
            && self.presence(conn).is_some_and(|presence| presence.supports(RETRIES_CHECKS));
        let departure = if will_retry { Departure::Silent } else { Departure::Exited };

        self.send(conn, ServerMessage::Rejected(refusal));
        self.outputs.push_back(Output::Close { conn });
        self.drop_conn(now, conn, departure);
    }

    /// Closes a connection that is not resumed.
    pub(crate) fn abandon(&mut self, now: Instant, conn: ConnId) {
        self.outputs.push_back(Output::Close { conn });
        self.drop_conn(now, conn, Departure::Silent);
    }

    /// Notifies the members that this server will shut down, except those connected to other
    /// servers.
    pub(crate) fn drain(&mut self, now: Instant, until: Instant) {
        // Members that move to another server would miss a later choice of relays.
        self.drain_own_relay(now);
        let message = ServerMessage::Draining { in_ms: millis(until.saturating_duration_since(now)) };
        let frame: Arc<str> = encode(&message).into();
        let members: Vec<ConnId> =
            self.presences.values().copied().filter(|conn| self.site(*conn).is_none()).collect();
        let sends = members.into_iter().map(|conn| Output::SendFrame { conn, frame: Arc::clone(&frame) });
        self.outputs.extend(sends);
    }

    pub(crate) fn shutdown(&mut self, now: Instant) {
        let all: Vec<ConnId> = self.conns.keys().copied().collect();
        for cluster in self.clusters.values_mut() {
            // The members rejoin their rooms on the next server, so no departures are reported.
            cluster.access.rooms.clear();
        }
        for conn in all {
            self.close(now, conn, Refusal::new(Code::Shutdown));
        }
    }

    /// Handles a connection that has closed without a `leave` message.
    pub(crate) fn closed(&mut self, now: Instant, conn: ConnId, cause: Disconnect) {
        // A proxy or a firewall that fails closes the connection just as an exiting process does.
        // Peers notice the difference by probing their paths, but only if those paths use UDP.
        let may_lack_udp =
            self.presence(conn).is_some_and(|presence| match presence.classification.found() {
                Some(found) => found.relayed,
                None => !presence.addresses.is_observed(),
            });

        // A member that has been asked to move closes its connection before it opens the next one.
        let may_be_moving = self.is_draining && self.site(conn).is_none();

        let departure = match cause {
            _ if may_be_moving => Departure::CutOff,
            Disconnect::Exited if !may_lack_udp => Departure::Exited,
            Disconnect::Exited | Disconnect::Unknown => Departure::Silent,
            Disconnect::CutOff => Departure::CutOff,
        };
        self.drop_conn(now, conn, departure);
    }

    /// Starts a session by adding the node to the cluster, setting its timers and announcing it to
    /// its peers.
    pub(crate) fn start_session(
        &mut self,
        now: Instant,
        conn: ConnId,
        mut presence: Presence,
        result: &AdmissionResult,
    ) {
        self.begin_access(now, conn, &mut presence);
        let name = presence.cluster.clone();
        let node = presence.node;
        self.end_announced_presence(&presence.cluster, &presence.node, true);
        self.timers.set(Timer::Forget(Box::new((presence.cluster.clone(), presence.node))), None);

        let Some(cluster) = self.clusters.get_mut(&presence.cluster) else { return };
        presence.announced = cluster.announced.len() < self.limits.announced_peers;
        if presence.announced {
            cluster.announced.insert(conn);
        }
        if cluster.subscribers.len() < self.limits.subscribers {
            cluster.subscribers.insert(conn);
        } else if !presence.supports(TAKES_PEER_NOTICE) {
            // Older nodes do not report whether they still have peers from an earlier session, so
            // assume that they do.
            cluster.removals.with_peers.insert(conn);
        }

        cluster.members.insert(presence.node, conn);
        cluster.refused.remove(&presence.node, &presence.name);
        cluster.names.insert(presence.name.clone(), conn);
        if let Some(at) = cluster.access.room_returns.note_join(now, presence.node) {
            self.timers.set(Timer::RoomsComplete(presence.cluster.clone()), Some(at));
        }

        self.presences.insert(presence.id, conn);
        self.outputs.push_back(Output::Event(Event::Joined {
            presence: presence.id,
            cluster: presence.cluster.clone(),
            node: presence.node,
            name: presence.name.clone(),
        }));

        let until_unix_s = presence.certificate.not_after_unix_s();
        if let Some(state) = self.conns.get_mut(&conn) {
            state.phase = Phase::Member(Box::new(presence));
            self.sources.enter(state.source.ip());
        }

        self.set_membership_timer(now, conn, until_unix_s);
        self.timers.set(Timer::Handshake(conn), None);
        self.keepalive_changed(now, conn);

        self.note_return(now, node);
        self.record(conn);
        self.review_permits_of(now, &name, node, false);
        self.send_directory(conn);
        self.end_first_directory(now, conn);
        self.plan_lag_search(now, &name);

        // If the class is already known, the classification announces the node along with it.
        if result.class().is_none() {
            self.announce(conn);
        }
        self.send_ping(now, conn);
        self.classify(now, conn, Trigger::Joined(*result));
        self.refresh_member_relay(now, conn);
        self.retry_waiting_for(now, conn);
    }

    /// Removes a connection. If it belonged to a member, this cancels the member's requests and
    /// tickets, and notifies its peers.
    pub(crate) fn drop_conn(&mut self, now: Instant, conn: ConnId, departure: Departure) {
        let Some(state) = self.conns.remove(&conn) else { return };
        for timer in
            [Timer::Handshake, Timer::Challenge, Timer::Keepalive, Timer::Discovery, Timer::Probation]
        {
            self.timers.set(timer(conn), None);
        }
        for timer in [Timer::Certificate, Timer::Liveness, Timer::Backlog, Timer::UnknownPeers, Timer::Retest]
        {
            self.timers.set(timer(conn), None);
        }
        self.take_deferred(conn);

        let Phase::Member(mut presence) = state.phase else { return };
        self.sources.leave(state.source.ip());
        self.presences.remove(&presence.id);
        self.class_counts.replace(presence.classification.found(), None);
        self.report_budget += presence.path_allowance.0 + presence.relays.used_budget();
        self.turns.freed.push(conn);
        for (request, pending) in presence.introductions.requests() {
            self.release_request(&presence.cluster, conn, *request, pending);
        }

        let Some(cluster) = self.clusters.get_mut(&presence.cluster) else { return };
        if cluster.announced.remove(&conn) {
            Arc::make_mut(&mut cluster.versions.current).remove(&conn);
        }
        cluster.subscribers.remove(&conn);
        cluster.removals.with_peers.remove(&conn);
        cluster.witnesses.remove(&conn);
        cluster.members.remove(&presence.node);
        cluster.names.remove(&presence.name, conn);

        let has_rules = cluster.access.rules.is_some();
        let is_graceful = departure == Departure::Goodbye;
        if presence.report.is_some() && !is_graceful {
            cluster.lost.add(presence.node, presence.name.clone());
        }
        for (request, name) in &presence.lease_requests {
            cluster.leases.withdraw(name, conn, *request);
        }

        let involved = self.involved_with(&presence);
        for ticket in presence.introductions.tickets() {
            self.end_ticket(*ticket);
        }

        let silent = match departure {
            Departure::Goodbye => false,
            Departure::Exited => presence.liveness.is_dormant(),
            Departure::Silent | Departure::CutOff => true,
        };
        let message = ServerMessage::PeerLeft { id: presence.node, silent };
        if has_rules {
            self.unlist(conn, &presence, involved, &message);
        } else {
            if presence.announced {
                self.broadcast(&presence.cluster, conn, &message);
            }
            self.notify_involved(&presence, involved, &message);
        }

        self.end_access(now, conn, &mut presence, !silent, matches!(departure, Departure::Goodbye));

        // A node on a congested link replaces a control connection that has stalled.
        let has_lagged = presence.introductions.has_lagged(now, self.limits.idle_timeout);
        let is_expected = departure == Departure::CutOff || (silent && has_lagged);
        self.expect_return(now, &presence, is_expected);
        if is_expected {
            self.retry_waiting_for_absent(now, &presence);
        }

        let contenders = presence.liveness.take_contenders();
        self.farewell(now, *presence, is_graceful);
        self.contended_gone(now, contenders);
    }

    /// Returns the members that have a path to this member, or a connection attempt with it.
    fn involved_with(&self, presence: &Presence) -> BTreeSet<ConnId> {
        let Some(cluster) = self.clusters.get(&presence.cluster) else { return BTreeSet::new() };
        let connected = presence.paths.peers().filter_map(|peer| cluster.members.get(peer).copied());
        let connecting = presence
            .introductions
            .incoming()
            .iter()
            .filter_map(|ticket| Some(self.tickets.get(ticket)?.asker));
        let dialed = presence
            .introductions
            .outgoing()
            .iter()
            .filter_map(|ticket| Some(self.tickets.get(ticket)?.target));

        connected.chain(connecting).chain(dialed).collect()
    }

    /// Sends `message` to those of the `involved` members that the directory does not notify.
    fn notify_involved(
        &mut self,
        presence: &Presence,
        mut involved: BTreeSet<ConnId>,
        message: &ServerMessage,
    ) {
        if let Some(cluster) = self.clusters.get(&presence.cluster).filter(|_| presence.announced) {
            involved.retain(|conn| !cluster.subscribers.contains(conn));
        }

        for conn in involved {
            self.catch_up(conn, Some(presence.node));
            self.send(conn, message.clone());
        }
    }

    fn farewell(&mut self, now: Instant, presence: Presence, graceful: bool) {
        let ephemeral = presence.identity.is_ephemeral();
        let Presence { id: presence, cluster, node, .. } = presence;

        self.note_departure(now, &cluster, node);
        if ephemeral && graceful {
            self.outputs.push_back(Output::Forget { cluster: cluster.clone(), node });
        } else if ephemeral {
            self.timers.set(
                Timer::Forget(Box::new((cluster.clone(), node))),
                Some(now + self.limits.ephemeral_grace),
            );
        }

        let owner = self.owner_of(&cluster, &node);
        self.outputs.push_back(Output::Event(Event::Left { presence, cluster, node, owner, graceful }));
    }
}
