//! IPv4 connectivity for machines on IPv6-only networks with NAT64.
//!
//! Addresses are translated at the socket level, much like the client-side translator (CLAT) in
//! 464XLAT (RFC 6877). To the rest of the code, NAT64 looks like one additional NAT. No translation
//! takes place if the machine has a default IPv4 route, for example because it already runs a CLAT.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

use web_time::{Duration, Instant};

use crate::route;

/// A name with only these IPv4 addresses. Its IPv6 addresses from DNS64 show the prefix (RFC 7050).
pub(crate) const DISCOVERY_NAME: &str = "ipv4only.arpa.";
const DISCOVERY_ADDRS: [Ipv4Addr; 2] = [Ipv4Addr::new(192, 0, 0, 170), Ipv4Addr::new(192, 0, 0, 171)];
/// How long the result of a discovery counts.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(60);
/// The IPv4 address that a translating machine has for itself (RFC 7335).
pub const CLAT_ADDR: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 2);
/// How many private addresses have their route cached.
const MAX_CACHED_ROUTES: usize = 1024;
/// The lengths of prefixes in bytes, and the byte that an embedded address skips (RFC 6052, section 2.2).
const PREFIX_LENS: [usize; 6] = [12, 8, 7, 6, 5, 4];
const RESERVED_BYTE: usize = 8;

/// The IPv6 addresses that stand for IPv4 addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Prefix {
    /// Any address with the prefix.
    base: Ipv6Addr,
    len: usize,
    /// Whether private IPv4 addresses are translated too. RFC 6052, section 3.1, excludes them only
    /// from the well-known prefix.
    covers_private: bool,
}

impl Prefix {
    pub(crate) const WELL_KNOWN: Self =
        Self { base: Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0), len: 12, covers_private: false };

    /// The prefix in an address of [`DISCOVERY_NAME`].
    pub(crate) fn discovered(ip: IpAddr) -> Option<Self> {
        let IpAddr::V6(base) = ip.to_canonical() else { return None };
        let covers_private = Self::WELL_KNOWN.extract(ip).is_none();
        let mut prefixes = PREFIX_LENS.into_iter().map(|len| Self { base, len, covers_private });
        prefixes.find(|prefix| prefix.extract(ip).is_some_and(|inner| DISCOVERY_ADDRS.contains(&inner)))
    }

    fn places(self) -> [usize; 4] {
        std::array::from_fn(|byte| {
            self.len + byte + usize::from((self.len..=self.len + byte).contains(&RESERVED_BYTE))
        })
    }

    /// Returns the translated form of an IPv4 address that the prefix covers, and others unchanged.
    pub(crate) fn translate(self, to: SocketAddr) -> SocketAddr {
        let IpAddr::V4(ip) = to.ip() else { return to };
        if stays_on_link(ip) || (is_private(ip) && !self.covers_private) {
            return to;
        }

        let mut bytes = self.base.octets();
        for (place, byte) in self.places().into_iter().zip(ip.octets()) {
            bytes[place] = byte;
        }
        SocketAddr::from((bytes, to.port()))
    }

    fn extract(self, ip: IpAddr) -> Option<Ipv4Addr> {
        let IpAddr::V6(ip) = ip else { return None };
        let bytes = ip.octets();
        bytes
            .starts_with(&self.base.octets()[..self.len])
            .then(|| self.places().map(|place| bytes[place]).into())
    }
}

/// Whether an address is in the ranges of RFC 1918 or RFC 6598.
fn is_private(ip: Ipv4Addr) -> bool {
    ip.is_private() || matches!(ip.octets(), [100, 64..=127, ..])
}

/// Whether no router forwards packets to an address.
fn stays_on_link(ip: Ipv4Addr) -> bool {
    ip.is_loopback() || ip.is_link_local() || matches!(ip.octets(), [0 | 224.., ..] | [192, 0, 0, _])
}

/// The translation that is currently in use.
#[derive(Debug, Default)]
pub struct Nat64 {
    prefix: RwLock<Option<Prefix>>,
    /// The machine's address at the last discovery, and its time.
    discovery: Mutex<Option<(IpAddr, Instant)>>,
    /// Whether the machine has an IPv4 route to a private address, such as that of a container.
    routes: Mutex<BTreeMap<Ipv4Addr, bool>>,
}

impl Nat64 {
    /// Forgets cached routes, and the prefix if the machine has left its network. `source` is the
    /// machine's address if it has only IPv6. Returns whether a discovery is due.
    pub fn review(&self, now: Instant, source: Option<IpAddr>) -> bool {
        lock(&self.routes).clear();
        let mut discovery = lock(&self.discovery);
        if source.is_none() {
            *discovery = None;
            self.set_prefix(None);
        }
        source.is_some()
            && discovery.is_none_or(|(then, at)| Some(then) != source || now >= at + DISCOVERY_INTERVAL)
    }

    /// Records the result of a discovery. A failed one keeps the prefix of the same network.
    pub(crate) fn learn(&self, now: Instant, source: IpAddr, found: Option<Prefix>) {
        let is_same_network =
            lock(&self.discovery).replace((source, now)).is_some_and(|(then, _)| then == source);
        let is_known =
            |found: Prefix| self.prefix().is_some_and(|known| known.extract(found.base.into()).is_some());
        if !is_same_network || found.is_some_and(|found| !is_known(found)) {
            self.set_prefix(found);
        }
    }

    /// Learns from a successful connection to `remote` that the well-known prefix is translated,
    /// and whether that includes private addresses, as it does in some clouds.
    pub(crate) fn note_connection(&self, now: Instant, source: IpAddr, remote: IpAddr) {
        let Some(inner) = Prefix::WELL_KNOWN.extract(remote) else { return };
        if !self.is_active() {
            self.learn(now, source, Some(Prefix::WELL_KNOWN));
        }
        if let Some(prefix) = self.prefix().filter(|prefix| prefix.extract(remote).is_some())
            && is_private(inner)
        {
            self.set_prefix(Some(Prefix { covers_private: true, ..prefix }));
        }
    }

    /// Whether addresses are being translated.
    pub fn is_active(&self) -> bool {
        self.prefix().is_some()
    }

    /// Returns a destination as it appears on the wire.
    pub fn outgoing(&self, to: SocketAddr) -> SocketAddr {
        let Some(prefix) = self.prefix() else { return to };
        match to.ip() {
            IpAddr::V4(ip) if prefix.covers_private && is_private(ip) && self.has_route(ip) => to,
            _ => prefix.translate(to),
        }
    }

    /// Returns the IPv4 address behind a translated source, and other sources unchanged.
    pub fn incoming(&self, source: SocketAddr) -> SocketAddr {
        let inner = self.prefix().and_then(|prefix| prefix.extract(source.ip()));
        inner.map_or(source, |ip| (ip, source.port()).into())
    }

    fn has_route(&self, ip: Ipv4Addr) -> bool {
        let mut routes = lock(&self.routes);
        if routes.len() >= MAX_CACHED_ROUTES {
            routes.clear();
        }
        *routes.entry(ip).or_insert_with(|| route::source_towards((ip, 1).into()).is_some())
    }

    fn prefix(&self) -> Option<Prefix> {
        *self.prefix.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_prefix(&self, prefix: Option<Prefix>) {
        *self.prefix.write().unwrap_or_else(PoisonError::into_inner) = prefix;
    }
}

/// Every change is a single assignment, so the data is valid even after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
            assert_eq!(prefix.translate(to).ip(), translated);
            assert_eq!(prefix.extract(translated).map(IpAddr::V4), Some(to.ip()));
        }
        assert_eq!(Prefix::discovered("::ffff:192.0.0.170".parse().unwrap()), None);
    }

    #[test]
    fn private_addresses_are_translated_only_where_the_translator_takes_them() {
        let now = crate::time::Instant::now().into_std();
        let source = "2001:db8::1".parse().unwrap();
        for (discovered, connected, covers_private) in [
            ("fd64:1::192.0.0.170", "2001:db8::2", true),
            ("64:ff9b:1::192.0.0.170", "2001:db8::2", true),
            ("64:ff9b::192.0.0.170", "64:ff9b::20.0.0.1", false),
            ("64:ff9b::192.0.0.170", "64:ff9b::10.0.0.1", true),
        ] {
            let nat64 = Nat64::default();
            let prefix = Prefix::discovered(discovered.parse().unwrap());
            nat64.learn(now, source, prefix);
            nat64.note_connection(now, source, connected.parse().unwrap());
            nat64.learn(now, source, prefix);
            lock(&nat64.routes).extend([([10, 0, 1, 2].into(), false), ([172, 17, 0, 2].into(), true)]);

            for (to, is_translated) in [
                ("20.0.0.1:7", true),
                ("10.0.1.2:7", covers_private),
                ("172.17.0.2:7", false),
                ("127.0.0.1:7", false),
                ("169.254.0.1:7", false),
                ("224.0.0.251:7", false),
            ] {
                let to = to.parse().unwrap();
                assert_eq!(nat64.outgoing(to).is_ipv6(), is_translated, "{to} with {discovered}");
                assert_eq!(nat64.incoming(nat64.outgoing(to)), to);
            }
        }
    }

    #[test]
    fn the_prefix_outlasts_a_failed_discovery_but_not_its_network() {
        let now = crate::time::Instant::now().into_std();
        let source = "2001:db8::1".parse().unwrap();
        let nat64 = Nat64::default();
        assert!(nat64.review(now, Some(source)));
        nat64.learn(now, source, Some(Prefix::WELL_KNOWN));
        nat64.learn(now, source, None);
        assert!(!nat64.review(now, Some(source)) && nat64.is_active());
        assert!(!nat64.review(now, None) && !nat64.is_active());
    }
}
