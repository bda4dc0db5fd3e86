//! The membership's effects: what the cluster allows, and the addresses by which the node can be reached.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::wire::{ClientMessage, IGNORES_NEW_TYPES, Refusal, Renewal, Resumption, StunAccess};
use meetpoint_proto::{ClusterNetwork, Code, EffectiveNetwork, addr};

use super::Agent;
use super::sites::{RelayList, Sites};
use crate::api::Event;
use crate::control::Welcomed;
use crate::env::ServerClock;
use crate::network::{Network, Reach};
use crate::requests::Purpose;
use crate::{nat, path};

/// The node's own addresses, the relayed, and the mapped ones.
pub(super) type ToldCandidates = [Vec<SocketAddr>; 3];

impl Agent {
    pub(super) fn joined(&mut self, now: Instant, mut membership: Welcomed) {
        let Welcomed { kind, effective, again, .. } = membership;
        let revoked = std::mem::take(&mut membership.revoked);
        if self.is_at_home() {
            self.set_has_rules(now, membership.has_rules);
        }
        self.env.event(Event::Joined { effective, kind, again });
        self.present.clear();
        self.reported_candidates = None;
        self.relay_list = RelayList::default();
        let keeps_leases = membership.leases;
        let former = self.membership.as_ref().map(|former| &former.certificate.name);
        let is_renamed = former.is_some_and(|former| *former != membership.certificate.name);
        self.settle_in(now, membership);
        self.restore_access(now);
        self.send_member_report();
        self.resend_offers(now);
        self.leases.joined(&mut self.env, now, keeps_leases);
        for text in &revoked {
            self.peer_revoked(now, text);
        }
        // The peer may never have received a ticket that was issued to the previous connection.
        self.requests.detach(|request| matches!(request.purpose, Purpose::Repair(_) | Purpose::Roam(_)));
        for number in self.requests.unanswered() {
            self.send_request(now, number);
        }
        self.replace_relays(now);
        if is_renamed {
            // Peers take names from certificates only, and get those with an introduction.
            for peer in self.reached_peers() {
                self.ask_anew(now, peer);
            }
        }
    }

    pub(super) fn presence_ended(&mut self, now: Instant) {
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

    /// Another server leads, and knows nothing that this node has said so far.
    pub(super) fn resumed(&mut self, now: Instant, resumption: Resumption) {
        let Some(former) = self.membership.clone() else { return };
        let Resumption { effective, now_unix_ms, stun, revoked, leaderless, has_rules, .. } = resumption;
        self.presence_ended(now);
        if !self.may_become(&former, effective) {
            return self.refuse_change(now, &former, effective);
        }
        let stun = stun.filter(|_| effective == EffectiveNetwork::Public);
        let clock = ServerClock { at: now, unix_ms: now_unix_ms };
        self.joined(
            now,
            Welcomed { effective, clock, stun, revoked, leaderless, has_rules, again: true, ..former },
        );
    }

    /// Whether the cluster can have this effective network now. It changes only in a DYNAMIC cluster, and a correct server never tells
    /// a private-only node that it is PUBLIC.
    fn may_become(&self, membership: &Welcomed, effective: EffectiveNetwork) -> bool {
        let is_private_only = self.env.is_private_only() && effective == EffectiveNetwork::Public;
        let is_fixed = membership.kind != ClusterNetwork::Dynamic && membership.effective != effective;
        !is_private_only && !is_fixed
    }

    fn refuse_change(&mut self, now: Instant, membership: &Welcomed, effective: EffectiveNetwork) {
        let detail =
            format!("the server reported that a {} cluster is effectively {effective}", membership.kind);
        let refusal = Refusal::new(Code::ClusterTypeMismatch).detail(detail);
        self.control(now, |control, env| control.quit(env, refusal));
    }

    /// Starts the activities that the cluster's network allows, and stops the others.
    pub(super) fn settle_in(&mut self, now: Instant, mut membership: Welcomed) {
        self.power.stun = membership.stun.take_if(|_| self.env.is_resting);
        self.sites = Sites::new(&membership, &self.network, &self.relay_list);
        self.network.set_reach(Reach {
            private_only: membership.effective == EffectiveNetwork::Private || self.env.is_private_only(),
            loopback: membership.local.is_loopback(),
            local: membership.local,
            alternates: self.sites.alternates(),
        });
        self.choose_relay();
        self.relays.all_mut().for_each(|relays| relays.retry_if_hurried(now));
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
            // Relays have to know that an answer is expected.
            self.drain_nat(now);
        }
        if !self
            .sites
            .endpoints
            .iter()
            .any(|endpoint| self.network.has_uplink(endpoint.server.primary.is_ipv6()))
        {
            // No Binding can be sent, which counts as an unanswered one.
            self.relays.await_udp(now);
        }
    }

    /// Handles a change of the cluster's effective network, or of its STUN servers and relays.
    pub(super) fn cluster_changed(
        &mut self,
        now: Instant,
        effective: EffectiveNetwork,
        stun: Option<StunAccess>,
    ) {
        let Some(mut membership) = self.membership.clone() else { return };
        // The earlier credential is void, and the discovery's results belong to another network.
        self.nat.stop(&mut self.env);
        if !self.may_become(&membership, effective) {
            return self.refuse_change(now, &membership, effective);
        }
        let changed = membership.effective != effective;
        membership.effective = effective;
        membership.stun = stun.filter(|_| effective == EffectiveNetwork::Public);
        let mut again = Vec::new();
        if changed {
            self.env.event(Event::ClusterChanged { effective });
            // Pending introductions name the old addresses. Only a new one can tell where the peer is reachable now.
            again = self.requests.detach(|_| true);
        }
        let is_misplaced = match effective {
            EffectiveNetwork::Public => membership.local.is_loopback(),
            EffectiveNetwork::Private => addr::is_public(membership.observed),
        };
        self.control.set_misplaced(&mut self.env, now, is_misplaced);
        self.settle_in(now, membership);
        for number in again {
            self.send_request(now, number);
        }
        // A seed that was restarted has forgotten its allocations.
        self.relays.renew();
        self.relays.probe_allocations(now, &mut self.env);
        self.replace_relays(now);
    }

    /// The membership goes on, with a fresh STUN credential: the mappings stay observed.
    pub(super) fn renewed(&mut self, now: Instant, renewal: Renewal) {
        let Some(membership) = &mut self.membership else { return };
        membership.clock = membership.clock.synced(now, renewal.certificate.not_before_unix_s);
        membership.certificate = renewal.certificate;
        if self.power.stun.is_some() && renewal.stun.is_some() {
            self.power.stun = renewal.stun;
        } else if membership.stun.is_some() && renewal.stun.is_some() {
            membership.stun = renewal.stun;
            self.sites = Sites::new(membership, &self.network, &self.relay_list);
            if let Some(servers) = nat_servers(membership, &self.sites) {
                self.nat.renew(&self.network, now, servers);
            }
            self.choose_relay();
            self.relays.renew();
        }
        self.plan_pass(now);
    }

    pub(super) fn set_network(&mut self, now: Instant, network: Network) {
        if network == self.network {
            return;
        }
        if network.is_reordered(&self.network) {
            // Another interface has the default route now.
            self.network = network;
            return self.send_candidates();
        }
        let (has_lost_some, has_gained_some) =
            (self.network.has_more_than(&network), network.has_come_back(&self.network));
        self.network = network;
        if has_gained_some {
            self.review_paths_soon(now);
        }
        if has_lost_some {
            self.rendezvous.moved();
            // Some pair may have led there.
            self.feed_paths(now, || path::Input::Revalidate);
        }
        self.nat.forget(&mut self.env);
        self.nat.review_mapping(&mut self.env, &self.network);
        self.budget.sockets.network_changed();
        self.survey.reset(&mut self.env);
        self.send_candidates();
        self.nat.refresh(now);
        self.relays.probe(now, &mut self.env);
        self.feed_paths(now, || path::Input::NewNetwork);
        self.nat.start(&mut self.env, &self.network, now);
        if has_gained_some {
            self.control(now, |control, env| control.network_gained(env, now));
        }
    }

    /// The machine's addresses or routes have changed: `source` is what it sends to the server from now.
    ///
    /// A node that has moved opens its control connection anew, has its mapping observed, and asks for an introduction to
    /// each peer that it has a path to, all at the same time: if the peer's NAT lets in nothing from the new address, only a
    /// new introduction helps. Keys, paths and the application's connections stay.
    pub(super) fn rerouted(&mut self, now: Instant, source: Option<IpAddr>) {
        let has_moved = source.is_some() && self.source != source;
        self.source = source.or(self.source);
        self.control(now, |control, env| control.rerouted(env, now, has_moved));
        self.nat.refresh(now);
        self.feed_paths(now, || path::Input::Revalidate);
        if has_moved {
            self.survey.reset(&mut self.env);
            for peer in self.reached_peers() {
                self.ask_anew(now, peer);
            }
        }
    }

    /// Handles a new mapping from the NAT.
    pub(super) fn rebound(&mut self, now: Instant) {
        self.follow_with_relays(now);
        for peer in self.reached_peers() {
            self.feed_path(now, peer, path::Input::Rebound);
        }
    }

    /// The node's own addresses for its peers. A tunnel's private address counts only in a private cluster, or if it leads to the server: any
    /// other tunnel may be carried by the very connection that would move into it.
    pub(super) fn host_candidates(&self) -> Vec<SocketAddr> {
        let is_needed =
            |ip: IpAddr| self.network.reach().is_some_and(|reach| reach.private_only || reach.local == ip);
        let mut hosts = self.network.candidates();
        hosts.retain(|host| {
            !self.tunnels.contains(&host.ip()) || addr::is_public(host.ip()) || is_needed(host.ip())
        });
        hosts
    }

    /// Sends this node's candidates to the server, if they have changed.
    pub(super) fn send_candidates(&mut self) {
        let (true, Some(reach)) = (self.control.is_member(), self.network.reach()) else { return };
        let mapped = if reach.private_only { Vec::new() } else { self.nat.mapped().to_vec() };
        let told = [self.host_candidates(), self.relays.candidates(), mapped];
        if self.reported_candidates.as_ref() != Some(&told) {
            let [host, relay, mapped] = told.clone();
            self.env.send(ClientMessage::Candidates { host, relay, mapped });
            self.reported_candidates = Some(told);
        }
    }

    /// Sends the server this node's report on the members of the cluster layer. The server forgets the report when the presence
    /// ends.
    pub(super) fn send_member_report(&mut self) {
        if let (true, Some(report)) = (self.reads_new_types(), &self.member_report) {
            self.env.send(ClientMessage::Members(report.clone()));
        }
    }

    /// Whether the current server accepts message types that the first release does not have.
    pub(super) fn reads_new_types(&self) -> bool {
        let revision = self.membership.as_ref().map(|server| server.revision);
        self.control.is_member() && revision.is_some_and(|revision| revision >= IGNORES_NEW_TYPES)
    }
}

fn nat_servers(membership: &Welcomed, sites: &Sites) -> Option<nat::Servers> {
    membership.stun.is_some().then(|| nat::Servers { list: sites.endpoints.clone(), hint: membership.hint })
}
