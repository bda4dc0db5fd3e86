//! Updates the rest of the agent when the session or the cluster changes.
//!
//! A cluster operates as either PUBLIC or PRIVATE at any given time; this is its *effective
//! network*. After joining, the agent uses the effective network to decide whether to start
//! components such as NAT discovery and relaying.

use std::net::SocketAddr;

use meetpoint_proto::rules::Found;
use meetpoint_proto::wire::{ClientMessage, IGNORES_NEW_TYPES, Refusal, Renewal, Resumption, StunAccess};
use meetpoint_proto::{ClusterNetwork, Code, EffectiveNetwork, Evidence, NetworkClass, addr};
use web_time::Instant;

use super::sites::{RelayList, Sites};
use super::{Agent, Timer};
use crate::api::Event;
use crate::control::WelcomeInfo;
use crate::env::ServerClock;
use crate::network::Reach;
use crate::requests::Purpose;
use crate::stun::{self, Credential, MAX_ECHO_LEN};
use crate::{nat, path};

impl Agent {
    /// Handles the start of a session. The server has no state from earlier sessions, so the node
    /// resends its reports, service list and pending requests.
    pub(super) fn on_joined(&mut self, now: Instant, mut membership: WelcomeInfo) {
        let WelcomeInfo { kind, effective, is_rejoin, .. } = membership;
        let revoked = std::mem::take(&mut membership.revoked);
        if self.is_at_home() {
            self.set_has_rules(now, membership.has_rules);
        }
        self.env.event(Event::Joined { effective, kind, again: is_rejoin });
        self.env.report_network(effective);

        self.env.has_session = true;
        self.await_peer_list(now);
        self.reported_candidates = None;
        self.relay_list = RelayList::default();

        let supports_leases = membership.leases;
        let previous = self.membership.as_ref().map(|previous| &previous.certificate.name);
        let is_renamed = previous.is_some_and(|previous| *previous != membership.certificate.name);
        self.apply_membership(now, membership);
        self.report_local_nat();
        if !is_rejoin {
            self.claim_address(now);
        }

        self.restore_access(now);
        self.send_member_report();
        self.resend_offers(now);
        self.leases.joined(&mut self.env, now, supports_leases);
        for text in &revoked {
            self.on_peer_revoked(now, text);
        }

        // Tickets issued during the previous session may never have reached the peer.
        self.requests.detach(|request| matches!(request.purpose, Purpose::Repair(_) | Purpose::Roam(_)));
        for number in self.requests.unanswered() {
            self.send_request(now, number);
        }
        self.replace_relays(now);

        if is_renamed {
            // Peers only learn a node's name from its certificate, which they receive in an
            // introduction.
            for peer in self.peers_to_reintroduce() {
                self.request_reintroduction(now, peer);
            }
        }
    }

    /// Sends one Binding request with the nonce from `welcome`, which lets the server introduce the
    /// node one round trip before the regular STUN exchange completes. There is no response.
    fn claim_address(&mut self, now: Instant) {
        let Some(WelcomeInfo { stun: Some(access), server, is_early: true, .. }) = &self.membership else {
            return;
        };
        let Some(nonce) = access.stream_nonce.as_deref().filter(|nonce| nonce.len() <= MAX_ECHO_LEN) else {
            return;
        };

        // Only use a STUN server that the node is querying anyway, in the address family of the
        // control connection. Seeds do not accept claims.
        let endpoint = self.sites.endpoints.iter().find(|endpoint| {
            let primary = endpoint.server.primary;
            primary.is_ipv6() == server.is_ipv6()
                && addr::is_public(primary.ip())
                && self.nat.is_responsive(primary).is_some()
        });
        let Some(endpoint) =
            endpoint.filter(|endpoint| access.seed.is_none() && endpoint.password == access.password)
        else {
            return;
        };

        let credential = Credential::unchallenged(&access.username, &access.password, nonce);
        let payload = stun::binding_authenticated(self.env.transaction_id(), &credential);
        self.env.transmit_main(now, endpoint.server.primary, payload);
    }

    /// Handles the loss of the session by stopping everything that depends on the server.
    pub(super) fn on_session_ended(&mut self, now: Instant) {
        self.env.has_session = false;
        self.env.quiet = None;
        self.timers.set(Timer::PeerList, None);
        self.reset_power();
        self.nat.stop(&mut self.env);
        self.leases.server_lost();
        self.rooms.set_server(&mut self.env, None);
        self.control.withdraw_pass();
        self.server_lost(now);

        if !self.requests.unanswered().is_empty() {
            self.control.skip_optional_wait(now);
        }
    }

    /// Handles a session that was resumed by a new leader. The new leader has none of the state the
    /// node sent earlier, so this is treated as a disconnect followed by a join.
    pub(super) fn on_resumed(&mut self, now: Instant, resumption: Resumption) {
        let Some(previous) = self.membership.clone() else { return };
        let Resumption { effective, now_unix_ms, stun, revoked, leaderless, has_rules, .. } = resumption;

        self.on_session_ended(now);
        if !self.is_acceptable_network(&previous, effective) {
            return self.reject_network_change(now, &previous, effective);
        }

        let stun = if effective == EffectiveNetwork::Public { stun } else { None };
        let clock = ServerClock { at: now, unix_ms: now_unix_ms };
        self.on_joined(
            now,
            WelcomeInfo {
                effective,
                clock,
                stun,
                revoked,
                leaderless,
                has_rules,
                is_rejoin: true,
                ..previous
            },
        );
    }

    /// Returns whether the node can accept `effective` as the cluster's effective network.
    ///
    /// Only a DYNAMIC cluster can change its effective network, and a well-behaved server never
    /// reports PUBLIC to a node that requires a PRIVATE cluster.
    fn is_acceptable_network(&self, membership: &WelcomeInfo, effective: EffectiveNetwork) -> bool {
        let violates_private_only = self.env.is_private_only() && effective == EffectiveNetwork::Public;
        let changes_fixed_network =
            membership.kind != ClusterNetwork::Dynamic && membership.effective != effective;
        !violates_private_only && !changes_fixed_network
    }

    /// Disconnects because the server has reported an unacceptable effective network.
    fn reject_network_change(&mut self, now: Instant, membership: &WelcomeInfo, effective: EffectiveNetwork) {
        let detail = format!("the server unexpectedly switched a {} cluster to {effective}", membership.kind);
        let refusal = Refusal::new(Code::ClusterTypeMismatch).detail(detail);
        self.control(now, |control, env| control.handle_refusal(env, now, refusal));
    }

    /// Stores the session parameters, then starts or stops each component according to the
    /// cluster's effective network.
    pub(super) fn apply_membership(&mut self, now: Instant, mut membership: WelcomeInfo) {
        // A dormant or suspended node sends no STUN requests. Save the credential for when it
        // wakes.
        self.power.stun = if self.env.is_resting { membership.stun.take() } else { None };

        self.sites = Sites::new(&membership, &self.network, &self.relay_list, self.env.is_page);
        self.network.set_reach(Reach {
            private_only: membership.effective == EffectiveNetwork::Private || self.env.is_private_only(),
            // A page does not know its local address, and only sends through the relay or WebRTC.
            loopback: membership.local.is_loopback() || self.env.is_page,
            local: membership.local,
            has_private_source: !addr::is_public(membership.observed),
            alternates: self.sites.alternates(),
        });
        self.choose_relay();
        for relays in self.relays.all_mut() {
            relays.retry_if_hurried(now);
        }

        let servers = nat_servers(&membership, &self.sites);
        self.membership = Some(membership);
        self.end_introducers();
        if self.network.reach().is_some_and(|reach| reach.private_only) {
            self.end_relays(now);
            self.feed_paths(now, || path::Input::Restrict);
        }

        self.nat.review_mapping(&mut self.env, &self.network);
        self.send_candidates();
        self.report_relays(now);

        if let Some(servers) = servers {
            self.nat.start_with(&mut self.env, &self.network, now, servers);
            // The relay clients need to know that a STUN response is expected.
            self.drain_nat(now);
        }

        let endpoints = &self.sites.endpoints;
        let can_reach_stun =
            endpoints.iter().any(|endpoint| self.network.has_uplink(endpoint.server.primary.is_ipv6()));
        if self.env.is_page {
            self.relays.home.skip_udp();
        } else if !can_reach_stun {
            // Being unable to send a Binding request is treated like getting no response.
            self.relays.await_udp(now);
        }
    }

    /// Handles a change to the cluster's effective network, STUN servers or relays.
    pub(super) fn on_cluster_changed(
        &mut self,
        now: Instant,
        effective: EffectiveNetwork,
        stun: Option<StunAccess>,
    ) {
        let Some(mut membership) = self.membership.clone() else { return };

        // The previous credential is no longer valid, and the results of NAT discovery no longer
        // apply.
        self.nat.stop(&mut self.env);
        if !self.is_acceptable_network(&membership, effective) {
            return self.reject_network_change(now, &membership, effective);
        }

        let changed = membership.effective != effective;
        membership.effective = effective;
        membership.stun = if effective == EffectiveNetwork::Public { stun } else { None };

        let mut requests_to_resend = Vec::new();
        if changed {
            self.env.report_network(effective);
            // Pending introductions contain the old addresses, so they must be requested again.
            requests_to_resend = self.requests.detach(|_| true);
        }

        let needs_new_address = match effective {
            EffectiveNetwork::Public => membership.local.is_loopback(),
            EffectiveNetwork::Private => addr::is_public(membership.observed),
        };
        self.control.set_needs_new_address(&mut self.env, now, needs_new_address);

        self.apply_membership(now, membership);
        for number in requests_to_resend {
            self.send_request(now, number);
        }

        // A seed (server endpoint) loses its relay allocations when it restarts, so verify that
        // they still exist.
        self.relays.renew();
        self.relays.probe_allocations(now, &mut self.env);
        self.replace_relays(now);
    }

    /// Handles the class that the server has assigned to the node.
    pub(super) fn on_classified(
        &mut self,
        now: Instant,
        found: Found,
        observed: Option<SocketAddr>,
        is_on_probation: bool,
    ) {
        let Found { class, evidence, relayed } = found;
        if !is_on_probation && let Some(membership) = &self.membership {
            self.control.note_admission(membership.effective);
        }
        if class == NetworkClass::Unreachable {
            // The report that caused this may have been delayed by an outage that is now over.
            self.nat.suspect(now);
        }

        // If a test has gained or lost the proof, a firewall has changed since it was measured.
        let is_proven = evidence == Evidence::Proven;
        let has_flipped = self.is_proven.replace(is_proven).is_some_and(|was| was != is_proven);
        if has_flipped && self.nat.contradicts_proof(is_proven) {
            self.nat.start(&mut self.env, &self.network, now);
        }

        self.rendezvous.classified(class, observed);
        self.env.event(Event::Classified { class, evidence, observed, relayed });
    }

    /// Handles a renewed certificate. The new STUN credential allows the node to keep refreshing
    /// its observed addresses.
    pub(super) fn on_renewed(&mut self, now: Instant, renewal: Renewal) {
        let Some(membership) = &mut self.membership else { return };
        membership.clock = membership.clock.synced(now, renewal.certificate.not_before_unix_s);
        membership.certificate = renewal.certificate;

        if self.power.stun.is_some() && renewal.stun.is_some() {
            self.power.stun = renewal.stun;
        } else if membership.stun.is_some() && renewal.stun.is_some() {
            membership.stun = renewal.stun;
            self.sites = Sites::new(membership, &self.network, &self.relay_list, self.env.is_page);
            if let Some(servers) = nat_servers(membership, &self.sites) {
                self.nat.renew(&self.network, now, servers);
            }
            self.choose_relay();
            self.relays.renew();
        }

        self.plan_pass(now);
    }

    /// Reports this node's view of the member list (from the cluster layer add-on) to the server.
    /// The server discards the report when the session ends.
    pub(super) fn send_member_report(&mut self) {
        if self.server_accepts_new_types()
            && let Some(report) = &self.member_report
        {
            self.env.send(ClientMessage::Members(report.clone()));
        }
    }

    /// Returns whether the current server tolerates message types that were added after revision 0.
    pub(super) fn server_accepts_new_types(&self) -> bool {
        let revision = self.membership.as_ref().map(|server| server.revision);
        self.control.is_member() && revision.is_some_and(|revision| revision >= IGNORES_NEW_TYPES)
    }
}

/// Returns the servers to use for NAT discovery, or `None` if the node has no STUN credential.
fn nat_servers(membership: &WelcomeInfo, sites: &Sites) -> Option<nat::Servers> {
    membership.stun.is_some().then(|| nat::Servers { list: sites.endpoints.clone(), hint: membership.hint })
}
