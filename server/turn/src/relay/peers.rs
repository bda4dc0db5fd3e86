//! Decides which addresses clients may use as peers.
//!
//! An unrestricted relay could be used to bypass any firewall that trusts the server's address. By
//! default, the relay therefore blocks this host's own addresses and all addresses that are not
//! globally routable. Addresses are normalized with [`addr::canonical`] first, because known
//! bypasses of such rules work by writing a forbidden address in an alternative notation.
//!
//! The relay's own IP address is a special case. It hosts the relayed addresses of other clients,
//! so clients must be able to create a permission for it. However, other services such as a media
//! server may listen on the same IP address, so ports outside the relay port range are blocked by
//! default, just as the host's other addresses are.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;

use meetpoint_proto::addr::{self, AddressClass};

use crate::holder::Holder;
use crate::listeners::Listeners;
use crate::refusals::PeerRestriction;
use crate::relay::port_pool::PortPool;
use crate::relay::{Addresses, Cidr, Family, RelayConfig, RelayIp};

/// The classification of a peer address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Peer {
    /// Reached through a relay socket.
    Outside,
    /// Another client's relayed address, which is reached inside the server.
    Inside,
    /// No client may send there.
    Forbidden,
}

/// The rules that classify peer addresses.
#[derive(Clone)]
pub(crate) struct PeerRules {
    relays: [Option<RelayIp>; 2],
    /// The previous relay addresses. Existing allocations still use them.
    former_relays: [Option<RelayIp>; 2],
    ports: Arc<PortPool>,
    shared_ports: Option<RangeInclusive<u16>>,
    own_ips: Vec<IpAddr>,
    own_listeners: Vec<SocketAddr>,
    allow: Vec<Cidr>,
    deny: Vec<Cidr>,
}

impl PeerRules {
    pub(crate) fn new(config: &RelayConfig, listeners: &Listeners, ports: Arc<PortPool>) -> Self {
        let relays = [config.ipv4, config.ipv6];
        let listening = listeners.iter().map(|listener| listener.addr);
        let own_listeners: Vec<_> = listening.chain(config.own_listeners.iter().copied()).collect();
        let own_ips = own_ips(&relays, &own_listeners, &config.own_ips);
        let (allow, deny) = (config.allow.clone(), config.deny.clone());
        let shared_ports = config.shared_ports.clone();
        Self { relays, former_relays: [None; 2], ports, shared_ports, own_ips, own_listeners, allow, deny }
    }

    /// The address of new relayed addresses of a family.
    pub(crate) fn relay_ip(&self, family: Family) -> Option<RelayIp> {
        self.relays[family.index()]
    }

    /// Uses these addresses from now on.
    pub(crate) fn set_addresses(&mut self, addresses: &Addresses) {
        for (now, next) in self.own_listeners.iter_mut().zip(&addresses.listeners) {
            *now = *next;
        }
        for family in Family::BOTH.map(Family::index) {
            if let (Some(now), Some(next)) = (self.relays[family], addresses.relays[family])
                && now != next
            {
                (self.relays[family], self.former_relays[family]) = (Some(next), Some(now));
            }
        }
        self.own_ips = own_ips(&self.relays, &self.own_listeners, &addresses.own_ips);
    }

    /// Replaces the operator's lists.
    pub(crate) fn set_lists(&mut self, allow: Vec<Cidr>, deny: Vec<Cidr>) {
        (self.allow, self.deny) = (allow, deny);
    }

    /// Returns `true` if `holder` reaches another client of this server at this address.
    #[inline]
    pub(crate) fn is_relayed(&self, holder: Holder, peer: SocketAddr) -> bool {
        self.is_relay_ip(peer.ip())
            && match (&self.shared_ports, holder) {
                (Some(ports), Holder::Other) => ports.contains(&peer.port()),
                _ => self.ports.is_leased(Family::of(peer.ip()), peer.port()),
            }
    }

    /// True if relayed addresses have this IP address, outside or inside of a 1:1 NAT. It is compared as it stands: in
    /// another notation a packet would leave the machine and come back.
    #[inline]
    pub(crate) fn is_relay_ip(&self, ip: IpAddr) -> bool {
        self.has_relay(ip, |relay| relay.seen == ip || (relay.bind == ip && !ip.is_unspecified()))
    }

    /// True if peers know relayed addresses by this IP address.
    #[inline]
    pub(crate) fn is_seen(&self, ip: IpAddr) -> bool {
        self.has_relay(ip, |relay| relay.seen == ip)
    }

    #[inline]
    fn has_relay(&self, ip: IpAddr, is_wanted: impl Fn(RelayIp) -> bool) -> bool {
        let family = Family::of(ip).index();
        self.relays[family].is_some_and(&is_wanted) || self.former_relays[family].is_some_and(&is_wanted)
    }

    /// True if a datagram from this address can have come through a socket. Packets between relayed addresses do not, so such a
    /// source is spoofed. And ports of this machine that clients cannot send to cannot send to them either.
    #[inline]
    pub(crate) fn is_outside(&self, peer: SocketAddr) -> bool {
        !self.is_relay_ip(peer.ip()) || self.judge(Holder::Other, peer) == Peer::Outside
    }

    /// True for this machine's addresses, in any notation.
    pub(crate) fn is_here(&self, ip: IpAddr) -> bool {
        let ip = addr::canonical(ip);
        ip.is_loopback() || self.own_ips.binary_search(&ip).is_ok()
    }

    /// Classifies a peer address.
    pub(crate) fn judge(&self, holder: Holder, peer: SocketAddr) -> Peer {
        let ip = addr::canonical(peer.ip());
        if self.is_denied(ip) || self.is_own_listener(ip, peer.port()) {
            Peer::Forbidden
        } else if self.is_relayed(holder, peer) {
            Peer::Inside
        } else if self.is_ip_allowed(ip) {
            Peer::Outside
        } else {
            Peer::Forbidden
        }
    }

    /// Returns the rule that applies to a peer that is [forbidden](Peer::Forbidden).
    pub(crate) fn restriction(&self, peer: SocketAddr) -> PeerRestriction {
        let ip = addr::canonical(peer.ip());
        if self.is_denied(ip) {
            PeerRestriction::Denied
        } else if self.is_own_listener(ip, peer.port()) {
            PeerRestriction::Listener
        } else if self.is_here(ip) {
            PeerRestriction::ThisHost
        } else {
            PeerRestriction::Private
        }
    }

    /// Returns `true` if an allocation may have had this address.
    pub(crate) fn may_have_been_relayed(&self, peer: SocketAddr) -> bool {
        self.is_relay_ip(peer.ip()) && self.ports.includes(Family::of(peer.ip()), peer.port())
    }

    /// True if some port of this IP address may be a peer.
    pub(crate) fn has_peers(&self, ip: IpAddr) -> bool {
        let canonical = addr::canonical(ip);
        !self.is_denied(canonical) && (self.is_relay_ip(ip) || self.is_ip_allowed(canonical))
    }

    fn is_denied(&self, ip: IpAddr) -> bool {
        self.deny.iter().any(|block| block.contains(ip))
    }

    fn is_ip_allowed(&self, ip: IpAddr) -> bool {
        let is_public = || match addr::classify(ip) {
            AddressClass::Public => true,
            AddressClass::Loopback | AddressClass::Private | AddressClass::Special => false,
        };
        self.allow.iter().any(|block| block.contains(ip))
            || (self.own_ips.binary_search(&ip).is_err() && is_public())
    }

    /// The ports where this server listens, which cannot be relayed addresses.
    pub(crate) fn listening_ports(&self) -> impl Iterator<Item = u16> {
        self.own_listeners.iter().map(SocketAddr::port)
    }

    /// A listener on an unspecified address is at each address of this machine.
    fn is_own_listener(&self, ip: IpAddr, port: u16) -> bool {
        let is_here = || ip.is_loopback() || self.own_ips.binary_search(&ip).is_ok();
        self.own_listeners.iter().any(|listener| {
            let listening = addr::canonical(listener.ip());
            listener.port() == port && (listening == ip || (listening.is_unspecified() && is_here()))
        })
    }
}

/// The addresses of this machine, sorted.
fn own_ips(relays: &[Option<RelayIp>; 2], listeners: &[SocketAddr], others: &[IpAddr]) -> Vec<IpAddr> {
    let relay_ips = relays.iter().flatten().flat_map(|ip| [ip.bind, ip.seen]);
    let listener_ips = listeners.iter().map(SocketAddr::ip);
    let mut own_ips: Vec<_> =
        relay_ips.chain(listener_ips).chain(others.iter().copied()).map(addr::canonical).collect();
    own_ips.sort_unstable();
    own_ips.dedup();
    own_ips
}
