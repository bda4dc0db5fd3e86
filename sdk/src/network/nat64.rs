//! IPv4 for a node in a network that has only IPv6 and NAT64: the sockets translate addresses, as a CLAT does (RFC 6877), and the agent sees
//! a node behind one more NAT. A machine with a route for IPv4, such as one with a CLAT of its own, translates nothing.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant};

use meetpoint_agent::Interface;
use meetpoint_proto::addr;
use parking_lot::{Mutex, RwLock};

/// A name with only these IPv4 addresses. Its IPv6 addresses from DNS64 show the prefix (RFC 7050).
pub(super) const DISCOVERY_NAME: &str = "ipv4only.arpa.";
const DISCOVERY_ADDRS: [Ipv4Addr; 2] = [Ipv4Addr::new(192, 0, 0, 170), Ipv4Addr::new(192, 0, 0, 171)];
/// How long the result of a discovery counts.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(60);
/// The IPv4 address that a translating node has for itself (RFC 7335). It is never offered to peers.
const CLAT_ADDR: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 2);
/// The lengths of prefixes in bytes, and the byte that an embedded address skips (RFC 6052, section 2.2).
const PREFIX_LENS: [usize; 6] = [12, 8, 7, 6, 5, 4];
const RESERVED_BYTE: usize = 8;

/// The IPv6 addresses that stand for IPv4 addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Prefix {
    /// Any address with the prefix.
    base: Ipv6Addr,
    len: usize,
}

impl Prefix {
    pub(crate) const WELL_KNOWN: Self = Self { base: Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0), len: 12 };

    /// The prefix in an address of [`DISCOVERY_NAME`].
    pub(super) fn discovered(ip: IpAddr) -> Option<Self> {
        let IpAddr::V6(base) = ip.to_canonical() else { return None };
        let mut prefixes = PREFIX_LENS.into_iter().map(|len| Self { base, len });
        prefixes.find(|prefix| prefix.extract(ip).is_some_and(|inner| DISCOVERY_ADDRS.contains(&inner)))
    }

    fn places(self) -> [usize; 4] {
        std::array::from_fn(|byte| {
            self.len + byte + usize::from((self.len..=self.len + byte).contains(&RESERVED_BYTE))
        })
    }

    /// The translated form of a public IPv4 address. Other addresses stay.
    pub(crate) fn embed(self, to: SocketAddr) -> SocketAddr {
        let (IpAddr::V4(ip), true) = (to.ip(), addr::is_public(to.ip())) else { return to };
        let mut bytes = self.base.octets();
        for (place, byte) in self.places().into_iter().zip(ip.octets()) {
            bytes[place] = byte;
        }
        SocketAddr::from((bytes, to.port()))
    }

    pub(crate) fn extract(self, ip: IpAddr) -> Option<Ipv4Addr> {
        let IpAddr::V6(ip) = ip else { return None };
        let bytes = ip.octets();
        bytes
            .starts_with(&self.base.octets()[..self.len])
            .then(|| self.places().map(|place| bytes[place]).into())
    }
}

/// The translation that a node uses at present.
#[derive(Debug, Default)]
pub(crate) struct Nat64 {
    prefix: RwLock<Option<Prefix>>,
    /// The machine's address at the last discovery, and its time.
    discovery: Mutex<Option<(IpAddr, Instant)>>,
}

// Each change is a single assignment, so a panic leaves no half of one.
impl std::panic::RefUnwindSafe for Nat64 {}

impl Nat64 {
    /// Forgets the prefix if the machine has left its network. `source` is its address if it has only IPv6. Returns whether a discovery is due.
    pub(crate) fn review(&self, now: Instant, source: Option<IpAddr>) -> bool {
        let mut discovery = self.discovery.lock();
        if source.is_none() {
            *discovery = None;
            *self.prefix.write() = None;
        }
        source.is_some()
            && discovery.is_none_or(|(then, at)| Some(then) != source || now >= at + DISCOVERY_INTERVAL)
    }

    /// Notes the result of a discovery. A failed one does not remove the prefix of the same network.
    pub(crate) fn learn(&self, now: Instant, source: IpAddr, found: Option<Prefix>) {
        let is_same_network =
            self.discovery.lock().replace((source, now)).is_some_and(|(then, _)| then == source);
        if found.is_some() || !is_same_network {
            *self.prefix.write() = found;
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.prefix.read().is_some()
    }

    /// The interface by which the agent knows that it has IPv4.
    pub(crate) fn interface(&self) -> Option<Interface> {
        self.is_active().then_some(Interface { ip: CLAT_ADDR.into(), prefix_len: 32 })
    }

    /// A destination as it is on the wire.
    pub(crate) fn outgoing(&self, to: SocketAddr) -> SocketAddr {
        self.prefix.read().map_or(to, |prefix| prefix.embed(to))
    }

    /// A source as the node knows it.
    pub(crate) fn incoming(&self, source: SocketAddr) -> SocketAddr {
        let inner = self.prefix.read().and_then(|prefix| prefix.extract(source.ip()));
        inner.map_or(source, |ip| (ip, source.port()).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_of_all_lengths_are_discovered_and_used() {
        let to: SocketAddr = "20.1.2.3:7".parse().unwrap();
        for (discovered, translated) in [
            ("2001:db8:c000:aa::", "2001:db8:1401:203::"),
            ("2001:db8:1c0:0:aa::", "2001:db8:114:102:3::"),
            ("2001:db8:122:c000:0:ab00::", "2001:db8:122:1401:2:300::"),
            ("2001:db8:122:3c0:0:aa::", "2001:db8:122:314:1:203::"),
            ("2001:db8:122:344:c0:0:aa00:0", "2001:db8:122:344:14:102:300:0"),
            ("64:ff9b::192.0.0.170", "64:ff9b::20.1.2.3"),
        ] {
            let prefix = Prefix::discovered(discovered.parse().unwrap()).expect(discovered);
            let translated: IpAddr = translated.parse().unwrap();
            assert_eq!(prefix.embed(to).ip(), translated);
            assert_eq!(prefix.extract(translated).map(IpAddr::V4), Some(to.ip()));
        }
        assert_eq!(Prefix::discovered("::ffff:192.0.0.170".parse().unwrap()), None);
    }

    #[test]
    fn the_prefix_outlasts_a_failed_discovery_but_not_its_network() {
        let now = Instant::now();
        let source = "2001:db8::1".parse().unwrap();
        let nat64 = Nat64::default();
        assert!(nat64.review(now, Some(source)));
        nat64.learn(now, source, Some(Prefix::WELL_KNOWN));
        nat64.learn(now, source, None);
        assert!(!nat64.review(now, Some(source)) && nat64.is_active());
        assert!(!nat64.review(now, None) && !nat64.is_active());
    }
}
