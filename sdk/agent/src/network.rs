//! Tracks the node's local addresses and decides which ones to advertise to peers. This module also
//! determines which remote addresses the node is allowed to send to.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::addr::{self, AddressClass};
use meetpoint_proto::wire::MAX_HOST_CANDIDATES;

use crate::api::Interface;
use crate::small;

/// Addresses beyond this are ignored: no machine that needs them all has candidates to spare.
const MAX_INTERFACES: usize = 64;

/// The machine's addresses, the main socket's ports, and what the cluster allows there.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Network {
    /// The machine's addresses. The ones that other machines can most likely reach come first.
    interfaces: Vec<Interface>,
    port_v4: Option<u16>,
    port_v6: Option<u16>,
    /// None before the first welcome: nothing is offered and nothing sent.
    reach: Option<Reach>,
}

impl Network {
    pub(crate) fn new(list: Vec<Interface>, port_v4: Option<u16>, port_v6: Option<u16>) -> Self {
        let mut interfaces: Vec<Interface> = Vec::new();
        for interface in list.into_iter().filter(|interface| !is_link_local_v6(interface.ip)) {
            let interface = Interface { ip: interface.ip.to_canonical(), ..interface };
            if interfaces.len() < MAX_INTERFACES && !interfaces.contains(&interface) {
                interfaces.push(interface);
            }
        }
        Self { interfaces, port_v4, port_v6, reach: None }
    }

    pub(crate) fn with_reach(self, reach: Option<Reach>) -> Self {
        Self { reach, ..self }
    }

    pub(crate) fn reach(&self) -> Option<&Reach> {
        self.reach.as_ref()
    }

    pub(crate) fn set_reach(&mut self, reach: Reach) {
        self.reach = Some(reach);
    }

    pub(crate) fn has_family(&self, ipv6: bool) -> bool {
        self.port(ipv6).is_some()
    }

    /// The machine has an address of this family from which other machines might be reached.
    pub(crate) fn has_outbound_ip(&self, ipv6: bool) -> bool {
        let leads_out = |ip: IpAddr| ip.is_ipv6() == ipv6 && !ip.is_loopback() && !is_link_local_v6(ip);
        self.interfaces.iter().any(|interface| leads_out(interface.ip))
    }

    /// The node has an outbound address and a UDP socket of this family. A relay-only node has no socket.
    pub(crate) fn has_uplink(&self, ipv6: bool) -> bool {
        self.has_family(ipv6) && self.has_outbound_ip(ipv6)
    }

    fn port(&self, ipv6: bool) -> Option<u16> {
        if ipv6 { self.port_v6 } else { self.port_v4 }
    }

    pub(crate) fn has_ip(&self, ip: IpAddr) -> bool {
        self.interfaces.iter().any(|interface| interface.ip == ip)
    }

    /// Whether the machine has a private IPv4 address, and no public one.
    pub(crate) fn is_behind_nat(&self) -> bool {
        let has = |class| {
            self.interfaces
                .iter()
                .any(|interface| interface.ip.is_ipv4() && addr::classify(interface.ip) == class)
        };
        has(AddressClass::Private) && !has(AddressClass::Public)
    }

    /// Whether the two networks differ at most in the order of their addresses.
    pub(crate) fn is_reordered(&self, other: &Self) -> bool {
        let ports = |network: &Self| (network.port_v4, network.port_v6, network.interfaces.len());
        ports(self) == ports(other) && self.interfaces.iter().all(|own| other.interfaces.contains(own))
    }

    /// Returns whether a socket has moved to another port since `before`.
    pub(crate) fn has_changed_port(&self, before: &Self) -> bool {
        let differs = |ipv6| self.port(ipv6).zip(before.port(ipv6)).is_some_and(|(new, old)| new != old);
        differs(false) || differs(true)
    }

    /// Whether this network has an address that the other has not.
    pub(crate) fn has_more_than(&self, other: &Self) -> bool {
        self.interfaces.iter().any(|interface| !other.has_ip(interface.ip))
    }

    /// Whether an address has been added since `before`, when the machine's addresses were known already.
    pub(crate) fn has_gained_address(&self, before: &Self) -> bool {
        !before.interfaces.is_empty() && self.has_more_than(before)
    }

    /// Whether an address is private and beyond a router, so that it may belong to another site. A
    /// node on the server's private network trusts such addresses as it does in a private cluster.
    pub(crate) fn is_routed_private(&self, ip: IpAddr) -> bool {
        let is_inside =
            self.reach.as_ref().is_some_and(|reach| reach.private_only || reach.has_private_source);
        let is_on_link = self.interfaces.iter().any(|interface| in_prefix(ip, interface));
        addr::classify(ip) == AddressClass::Private && !is_inside && !is_on_link
    }

    /// The addresses to offer: the one used towards the server, then those that other machines can most likely reach.
    pub(crate) fn candidates(&self) -> Vec<SocketAddr> {
        let Some(reach) = &self.reach else { return Vec::new() };
        let fits = |ip: IpAddr| match addr::classify(ip) {
            AddressClass::Loopback => reach.loopback,
            AddressClass::Private => true,
            AddressClass::Public => !reach.private_only,
            AddressClass::Special => false,
        };
        let with_port = |ip: IpAddr| self.port(ip.is_ipv6()).map(|port| SocketAddr::new(ip, port));
        let mut addrs: Vec<SocketAddr> = Vec::new();
        for ip in self.interfaces.iter().map(|interface| interface.ip).filter(|ip| fits(*ip)) {
            addrs.extend(with_port(ip).filter(|addr| !addrs.contains(addr)));
        }
        small::sort_by_key(&mut addrs, |addr| addr.ip() != reach.local);
        addrs.truncate(MAX_HOST_CANDIDATES);
        addrs
    }

    /// Whether a candidate may be checked. Its address decides, not its claimed kind.
    pub(crate) fn may_probe(&self, to: SocketAddr) -> bool {
        let ip = to.ip();
        let is_own = self.has_ip(ip) && self.port(ip.is_ipv6()) == Some(to.port());
        self.has_family(ip.is_ipv6()) && !is_own && self.may_answer(to)
    }

    /// Whether an authenticated check from this source may be answered, and checked back.
    pub(crate) fn may_answer(&self, source: SocketAddr) -> bool {
        self.reach.as_ref().is_some_and(|reach| reach.allows(source))
    }
}

/// Where this node may send checks, as far as its cluster and its server decide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reach {
    /// The cluster is effectively PRIVATE, or the node is private-only.
    pub(crate) private_only: bool,
    /// The node itself reaches the server over loopback.
    pub(crate) loopback: bool,
    /// The source address towards the server.
    pub(crate) local: IpAddr,
    /// The server sees the node at an address that is not public.
    pub(crate) has_private_source: bool,
    /// The server's alternate addresses: the main socket never sends there, or a dial-back
    /// from there would prove nothing.
    pub(crate) alternates: Vec<IpAddr>,
}

impl Reach {
    fn allows(&self, source: SocketAddr) -> bool {
        let ip = source.ip();
        if source.port() == 0 || is_link_local_v6(ip) || self.alternates.contains(&ip) {
            return false;
        }
        match addr::classify(ip) {
            AddressClass::Loopback => self.loopback,
            AddressClass::Private => true,
            AddressClass::Public => !self.private_only,
            AddressClass::Special => false,
        }
    }
}

/// An IPv6 link-local address means nothing without a zone, which no message carries.
fn is_link_local_v6(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

fn in_prefix(ip: IpAddr, interface: &Interface) -> bool {
    let len = u32::from(interface.prefix_len);
    match (ip, interface.ip) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= len.min(32),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros() >= len.min(128),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network() -> Network {
        let list = [
            ("127.0.0.1", 8),
            ("::1", 128),
            ("10.0.1.2", 24),
            ("192.168.7.9", 16),
            ("20.0.0.5", 24),
            ("fe80::1", 64),
            ("fd00::5", 64),
            ("2606:4700::5", 64),
        ];
        let list = list.map(|(ip, prefix_len)| Interface { ip: ip.parse().unwrap(), prefix_len });
        Network::new(list.to_vec(), Some(4000), Some(6000))
    }

    fn reach(private_only: bool, local: &str) -> Option<Reach> {
        let local: IpAddr = local.parse().unwrap();
        let alternates = vec!["20.0.0.2".parse().unwrap()];
        Some(Reach {
            has_private_source: false,
            private_only,
            loopback: local.is_loopback(),
            local,
            alternates,
        })
    }

    #[test]
    fn candidates_table() {
        let public = "20.0.0.5:4000 10.0.1.2:4000 192.168.7.9:4000 [2606:4700::5]:6000 [fd00::5]:6000";
        let private = "10.0.1.2:4000 192.168.7.9:4000 [fd00::5]:6000";
        let loopback = "127.0.0.1:4000 10.0.1.2:4000 192.168.7.9:4000 [::1]:6000 [fd00::5]:6000";
        let cases = [(false, "20.0.0.5", public), (true, "10.0.1.2", private), (true, "127.0.0.1", loopback)];
        for (private_only, local, expect) in cases {
            let found = network().with_reach(reach(private_only, local)).candidates();
            let mut found: Vec<String> = found.iter().map(ToString::to_string).collect();
            let mut expect: Vec<String> = expect.split(' ').map(ToString::to_string).collect();
            assert_eq!(found[0], expect[0], "the source towards the server comes first");
            found.sort();
            expect.sort();
            assert_eq!(found, expect, "{private_only} {local}");
        }
    }

    /// A machine with many Docker networks, whose server runs on it too.
    #[test]
    fn the_first_addresses_are_offered() {
        let lan = "192.168.77.10".parse().unwrap();
        let loopback = IpAddr::from([127, 0, 0, 1]);
        let bridges = (17..29).map(|n| IpAddr::from([172, n, 0, 1]));
        let list = [lan, loopback].into_iter().chain(bridges).map(|ip| Interface { ip, prefix_len: 16 });
        let network = Network::new(list.collect(), Some(4000), None).with_reach(reach(true, "127.0.0.1"));
        let offered = network.candidates();
        assert_eq!(offered.len(), MAX_HOST_CANDIDATES);
        assert_eq!([offered[0].ip(), offered[1].ip()], [loopback, lan]);
    }

    /// Every machine has loopback addresses, and most a link-local one: a STUN server is asked by a family that leads
    /// out.
    #[test]
    fn uplink_table() {
        let cases = [
            ("10.0.1.2", true, false),
            ("2606:4700::5", false, true),
            ("127.0.0.1", false, false),
            ("::1", false, false),
            ("fe80::1", false, false),
        ];
        for (ip, v4, v6) in cases {
            let list = vec![Interface { ip: ip.parse().unwrap(), prefix_len: 64 }];
            let network = Network::new(list, Some(4000), Some(6000));
            assert_eq!((network.has_uplink(false), network.has_uplink(true)), (v4, v6), "{ip}");
            let portless = Network { port_v4: None, port_v6: None, ..network };
            assert!(!portless.has_uplink(false) && !portless.has_uplink(true), "{ip}");
        }
    }

    #[test]
    fn probe_table() {
        let cases = [
            // In a PUBLIC cluster: public and private anywhere, loopback never.
            (false, "10.0.1.2", "20.0.9.9:1", true),
            (false, "10.0.1.2", "10.0.1.77:1", true),
            (false, "10.0.1.2", "10.0.2.77:1", true),
            (false, "10.0.1.2", "192.168.200.1:1", true),
            (false, "10.0.1.2", "100.64.0.1:1", true),
            (false, "10.0.1.2", "127.0.0.1:1", false),
            (false, "10.0.1.2", "[::ffff:127.0.0.1]:1", false),
            (false, "10.0.1.2", "[2606:4700::9]:1", true),
            (false, "10.0.1.2", "[fe80::9]:1", false),
            (false, "10.0.1.2", "[fd00::9]:1", true),
            (false, "10.0.1.2", "[fd01::9]:1", true),
            // In a PRIVATE one: private anywhere, public never.
            (true, "10.0.1.2", "20.0.9.9:1", false),
            (true, "10.0.1.2", "10.0.2.77:1", true),
            (true, "10.0.1.2", "127.0.0.1:1", false),
            (true, "127.0.0.1", "127.0.0.1:1", true),
            (true, "10.0.1.2", "[2606:4700::9]:1", false),
            // Never: special purpose, port 0, itself, the server's alternate address.
            (false, "10.0.1.2", "0.0.0.0:1", false),
            (false, "10.0.1.2", "224.0.0.1:1", false),
            (false, "10.0.1.2", "255.255.255.255:1", false),
            (false, "10.0.1.2", "203.0.113.1:1", false),
            (false, "10.0.1.2", "20.0.9.9:0", false),
            (false, "10.0.1.2", "10.0.1.2:4000", false),
            (false, "10.0.1.2", "10.0.1.2:4001", true),
            (false, "10.0.1.2", "20.0.0.2:1", false),
        ];
        for (private_only, local, to, expect) in cases {
            let network = network().with_reach(reach(private_only, local));
            let found = network.may_probe(to.parse().unwrap());
            assert_eq!(found, expect, "{private_only} {local} {to}");
        }
    }

    #[test]
    fn a_family_without_a_socket_is_not_probed() {
        let network = Network::new(Vec::new(), Some(4000), None).with_reach(reach(false, "10.0.1.2"));
        assert!(!network.may_probe("[2606:4700::9]:1".parse().unwrap()));
        assert!(network.may_probe("20.0.9.9:1".parse().unwrap()));
    }

    #[test]
    fn nobody_is_sent_to_before_the_first_welcome() {
        assert!(network().candidates().is_empty());
        assert!(!network().may_probe("20.0.9.9:1".parse().unwrap()));
    }
}
