//! The addresses at which STUN servers see a member, and which of them counts.
//!
//! A node may be observed by this server at several addresses, and by seeds. One address of each family counts, and a weaker
//! [`Observation`] does not replace a stronger one.
//!
//! A server can't see the public address of a node that is behind the same NAT as itself. It knows the IP, which is its own, and most
//! NATs keep the port.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use meetpoint_proto::{ClusterName, EffectiveNetwork, PresenceId, addr};

use crate::Broker;
use crate::api::ConnId;
use crate::source::same_site;
use crate::state::{Mapping, Observation, Presence, Proof};

impl Broker {
    /// The address of a proxy that rewrites the source of datagrams to the STUN server, if one was seen.
    #[must_use]
    pub fn udp_proxy(&self) -> Option<IpAddr> {
        self.udp_proxy
    }

    /// This server has authenticated a Binding of this presence from this source.
    pub(crate) fn observed(&mut self, now: Instant, presence: PresenceId, source: SocketAddr) {
        let Some(&conn) = self.presences.get(&presence) else { return };
        let mappings = |broker: &Self| broker.presence(conn).map(|member| member.observed.clone());
        let before = mappings(self);
        if addr::is_public(source.ip()) {
            self.take_observation(now, conn, source, Observation::ByServer);
        } else if let Some(public) = self.behind_own_nat(conn, source) {
            self.take_observation(now, conn, public, Observation::Presumed);
        } else {
            self.take_observation(now, conn, source, Observation::Private);
        }
        self.look_for_proxy(conn, source.ip());
        if mappings(self) == before {
            self.mute(conn, source);
        }
    }

    /// A linked seed has authenticated a Binding. The seed is trusted only for its own cluster, and only for public addresses.
    pub(crate) fn observed_by_seed(
        &mut self,
        now: Instant,
        cluster: &ClusterName,
        presence: PresenceId,
        source: SocketAddr,
    ) {
        let Some(&conn) = self.presences.get(&presence) else { return };
        if addr::is_public(source.ip())
            && self.presence(conn).is_some_and(|member| member.cluster == *cluster)
        {
            self.take_observation(now, conn, source, Observation::BySeed);
        }
    }

    /// The presumed public address of a member whose datagrams come from a LAN of this server.
    fn behind_own_nat(&self, conn: ConnId, source: SocketAddr) -> Option<SocketAddr> {
        let IpAddr::V4(private) = source.ip() else { return None };
        let seeds = &self.cluster_of(conn)?.seeds;
        let public = seeds.own.iter().find(|ip| ip.is_ipv4())?;
        let is_in_lan = seeds.lans.iter().any(|lan| lan.contains(&private));
        (is_in_lan && is_near(self.presence(conn)?, source.ip()))
            .then(|| SocketAddr::new(*public, source.port()))
    }

    /// A member that is on the internet, and is seen at a private address far from its own, has come through a proxy.
    fn look_for_proxy(&mut self, conn: ConnId, newest: IpAddr) {
        let Some(presence) = self.presence(conn).filter(|presence| !presence.is_inside) else { return };
        let seen = || presence.mappings().map(|addr| addr.ip()).chain([newest]);
        let Some(private) = seen().find(|ip| !addr::is_public(*ip) && !is_near(presence, *ip)) else {
            return;
        };
        let other_family = seen().filter(|ip| ip.is_ipv4() != private.is_ipv4());
        let control = self.conns.get(&conn).map(|state| state.source.ip());
        if other_family.chain(control).chain([presence.local_ip]).any(addr::is_public) {
            self.udp_proxy = Some(private);
        }
    }

    fn take_observation(&mut self, now: Instant, conn: ConnId, source: SocketAddr, how: Observation) {
        if self.effective_of(conn) != Some(EffectiveNetwork::Public) {
            // The credential is from a time when the cluster was effectively PUBLIC.
            return;
        }
        let Some(presence) = self.presence_mut(conn) else { return };
        let family = usize::from(source.is_ipv6());
        let known = presence.mappings().find(|known| known.is_ipv4() == source.is_ipv4());
        let before = known.map(|_| presence.observations[family]);
        // A node that reaches only a seed now has to be found after its NAT has changed the port.
        let is_new_port = how == Observation::BySeed && known.is_some_and(|known| known.ip() == source.ip());
        if Some(how) < before && !is_new_port {
            return;
        }
        presence.observations[family] = before.map_or(how, |before| before.max(how));
        if known == Some(source) {
            return;
        }
        presence.observed.retain(|known| known.addr.is_ipv4() != source.is_ipv4());
        presence.observed.reserve_exact(1);
        presence.observed.push_front(Mapping { addr: source, proof: Proof::Untried });
        presence.observed.make_contiguous().sort_by_key(|known| !addr::is_public(known.addr.ip()));
        presence.forget_openness();
        presence.forget_elsewhere();
        let is_first = before < Some(how.min(Observation::BySeed));
        if is_first && known.is_some() {
            // The dial-back to a weaker address must not delay the member's upgrade.
            presence.last_dial_back = None;
        }
        self.unmute(conn);
        self.mapping_changed(now, conn);
        if is_first {
            self.first_seen(now, conn, source.is_ipv4());
        } else {
            self.seen_elsewhere(now, conn);
        }
        self.retry_own(now, conn);
        self.retry_waiting_for(now, conn);
    }
}

/// Whether an address is in the same /24 or /64 as one of the member's: its own, or that of a router that hairpins.
fn is_near(presence: &Presence, ip: IpAddr) -> bool {
    let mut own = presence.hosts.iter().map(SocketAddr::ip).chain([presence.local_ip]);
    own.any(|own| match (own, ip) {
        (IpAddr::V4(own), IpAddr::V4(ip)) => own.octets()[..3] == ip.octets()[..3],
        _ => same_site(own, ip),
    })
}
