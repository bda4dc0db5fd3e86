//! Tracks each member's observed addresses, which are the source addresses of its authenticated
//! STUN requests.
//!
//! Addresses are observed by this server's STUN listeners and by linked seeds (`meetpoint seed`
//! processes connected to this server). The broker keeps one address per address family and prefers
//! the most reliable kind of [`Observation`]. When the address changes, the member is reclassified.
//!
//! A server cannot observe the public address of a node that is behind the same NAT. In that case,
//! the broker combines the server's own public IP address with the node's source port, because most
//! NATs preserve the port.
//!
//! An observation takes two STUN exchanges. To let a new member connect one round trip sooner, the
//! broker also accepts a *claim*: the source address of a request that has not passed the STUN
//! challenge. A claim is only used as a candidate. It never affects the member's class.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::{ClusterName, EffectiveNetwork, PresenceId, SeedName, addr};

use super::Trigger;
use crate::Broker;
use crate::api::ConnId;
use crate::state::{Observation, TestResult};

impl Broker {
    /// Handles an authenticated Binding request that this server received from `source`.
    pub(crate) fn handle_observation(&mut self, now: Instant, presence: PresenceId, source: SocketAddr) {
        let Some(&conn) = self.presences.get(&presence) else { return };

        self.note_stun_source(now, conn, None, source.ip());
        let has_changed = if addr::is_public(source.ip()) {
            self.record_observation(now, conn, source, Observation::ByServer)
        } else if let Some(public) = self.presumed_public_addr(conn, source) {
            self.record_observation(now, conn, public, Observation::Presumed)
        } else {
            self.record_observation(now, conn, source, Observation::Private)
        };

        // If nothing has changed, further reports of the same address are redundant.
        if !has_changed {
            self.mute(conn, source);
        }
    }

    /// Handles a claimed address.
    ///
    /// The control connection proves that the member can receive at its source IP address, so a
    /// claim for any other IP address is ignored. An eavesdropper can replay the request from
    /// another port. For this reason, only the first claim counts, and only until the member has
    /// been observed or classified.
    pub(crate) fn handle_claim(&mut self, now: Instant, presence: PresenceId, source: SocketAddr) {
        let Some(&conn) = self.presences.get(&presence) else { return };
        let control_ip = self.conns.get(&conn).map(|state| state.source.ip());
        if control_ip != Some(source.ip()) || !addr::is_public(source.ip()) {
            return;
        }

        let Some(member) = self.presence_mut(conn) else { return };
        let has_tickets = member.introductions.ticket_count() > 0;
        // A configured address is only shared after an observation, so wait for that.
        if !member.classification.awaits_first_class() || has_tickets || member.identity.node_addr().is_some()
        {
            return;
        }

        if member.addresses.claim(source) {
            self.retry_own_requests(now, conn);
        }
    }

    /// Handles a member's report of its own addresses and of those that its router has mapped.
    pub(crate) fn handle_candidates(
        &mut self,
        now: Instant,
        conn: ConnId,
        hosts: Vec<SocketAddr>,
        mapped: Vec<SocketAddr>,
    ) {
        let Some(presence) = self.presence_mut(conn) else { return };
        let was_unlikely = presence.addresses.likely_reachable().is_none();
        presence.addresses.set_hosts(hosts);
        let has_mapped_changed = presence.addresses.set_mapped(mapped);

        // Replicated servers only test a likely address, and STUN can overtake this report.
        let has_missed_test = was_unlikely
            && presence.addresses.likely_reachable().is_some()
            && presence.addresses.first_with(TestResult::Inconclusive).is_some();

        self.unmute(conn);
        if has_mapped_changed {
            self.classify(now, conn, Trigger::AddressChanged { is_more_reliable: false });
        } else if has_missed_test {
            self.classify(now, conn, Trigger::WitnessAvailable);
        }

        self.retry_own_requests(now, conn);
        self.retry_waiting_for(now, conn);
    }

    /// Handles a member's report that a NAT on the server's private network translates its address.
    ///
    /// Without this report, the server cannot tell such a NAT from a proxy in front of itself.
    pub(crate) fn handle_local_nat(&mut self, now: Instant, conn: ConnId) {
        let presence = self.presence_mut(conn).filter(|presence| presence.identity.has_private_source());
        let Some(presence) = presence else { return };
        presence.addresses.note_local_nat();

        // The member's first STUN request may have overtaken this report.
        let id = presence.id;
        let private =
            presence.addresses.observed().find(|addr| addr.is_ipv4() && !addr::is_public(addr.ip()));
        if let Some(source) = private {
            self.handle_observation(now, id, source);
        }
    }

    /// Handles a Binding request that a linked seed has authenticated.
    ///
    /// A seed is only trusted to report public addresses, and only for members of its own cluster.
    pub(crate) fn handle_seed_observation(
        &mut self,
        now: Instant,
        cluster: &ClusterName,
        seed: SeedName,
        presence: PresenceId,
        source: SocketAddr,
    ) {
        let Some(&conn) = self.presences.get(&presence) else { return };

        let is_member = self.presence(conn).is_some_and(|member| member.cluster == *cluster);
        if !is_member {
            return;
        }

        self.note_stun_source(now, conn, Some(seed), source.ip());
        if addr::is_public(source.ip()) {
            self.record_observation(now, conn, source, Observation::BySeed);
        }
    }

    /// Returns the presumed public address of a member that is behind the same NAT as this server,
    /// or `None` if `source` is not on one of the server's LANs.
    fn presumed_public_addr(&self, conn: ConnId, source: SocketAddr) -> Option<SocketAddr> {
        let IpAddr::V4(private) = source.ip() else { return None };
        let seeds = &self.cluster_of(conn)?.seeds;
        let public = seeds.own.iter().find(|ip| ip.is_ipv4())?;

        let is_in_lan = seeds.lans.iter().any(|lan| lan.contains(&private));
        let presence = self.presence(conn)?;
        let is_own = presence.is_neighbor() || presence.is_in_subnet(source.ip());

        (is_in_lan && is_own).then(|| SocketAddr::new(*public, source.port()))
    }

    /// Records `source` as a member's observed address, and returns whether that is a change. Does
    /// nothing if the member already has a more reliable observation in that address family.
    fn record_observation(
        &mut self,
        now: Instant,
        conn: ConnId,
        source: SocketAddr,
        strength: Observation,
    ) -> bool {
        // The node may still be using a credential from when the cluster was effectively public.
        if self.effective_of(conn) != Some(EffectiveNetwork::Public) {
            return false;
        }
        let Some(presence) = self.presence_mut(conn) else { return false };
        let Some(change) = presence.addresses.observe(source, strength) else { return false };

        self.unmute(conn);
        let is_more_reliable = change.is_first && change.is_replacement;
        self.classify(now, conn, Trigger::AddressChanged { is_more_reliable });

        if change.is_first {
            self.handle_first_observation(now, conn, source.is_ipv4(), change.was_claimed);
        } else {
            self.handle_address_change(now, conn);
        }

        // Pending requests to or from this member may be able to proceed now.
        self.retry_own_requests(now, conn);
        self.retry_waiting_for(now, conn);
        true
    }
}
