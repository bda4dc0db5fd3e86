//! Defines the message that announces a server on the LAN and selects the network interfaces to use
//! for discovery.

use std::io;
use std::net::{IpAddr, Ipv4Addr};

use meetpoint_proto::addr::{AddressClass, classify};
use meetpoint_proto::name::{MAX_NAME_LEN, SeedName};
use meetpoint_proto::{SeedAddr, seed::Host};
use serde::{Deserialize, Serialize};

use super::FoundSeed;
use crate::network::interfaces;

/// Longest announcement, in bytes: it fits into one datagram on any link.
pub(super) const MAX_LEN: usize = 1_200;
/// Capabilities that are told.
const MAX_CAPABILITIES: usize = 16;
/// The version of the format.
const FORMAT_VERSION: u32 = 1;

/// The message that a server sends to advertise itself on the LAN.
///
/// Use an [`Announcer`](super::Announcer) to send it. Announcements are not authenticated, and any
/// machine on the LAN can send one, so nodes still verify the server's identity when they connect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The version of the format.
    meetpoint: u32,
    /// The sender's identifier, which is either a server's fingerprint or a node's ID.
    pub id: String,
    /// The server's name, which becomes the `NAME` in its seed address `NAME@HOST:PORT`.
    pub name: String,
    /// The server's IP address.
    ///
    /// If this is `None` or is not a private address, receivers of a multicast announcement use the
    /// datagram's source address instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The TCP port on which the server accepts control connections.
    pub port: u16,
    /// The capabilities that the server advertises.
    #[serde(default)]
    pub capabilities: Vec<String>,
    /// The Meetpoint version that the server runs.
    #[serde(default)]
    pub version: String,
}

impl Announcement {
    /// Creates an announcement for a server that is reachable on `port` at the address that the
    /// announcement is sent from.
    ///
    /// The version is set to the version of this crate, and the list of capabilities is empty.
    #[must_use]
    pub fn new(id: impl Into<String>, name: impl Into<String>, port: u16) -> Self {
        Self {
            meetpoint: FORMAT_VERSION,
            id: id.into(),
            name: name.into(),
            address: None,
            port,
            capabilities: Vec::new(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }

    /// Sets the capabilities to advertise. Only the first 16 are kept.
    #[must_use]
    pub fn capabilities(mut self, capabilities: impl IntoIterator<Item = String>) -> Self {
        self.capabilities = capabilities.into_iter().take(MAX_CAPABILITIES).collect();
        self
    }

    /// Sets the server's IP address.
    ///
    /// This is only needed if it differs from the address that the announcement is sent from.
    #[must_use]
    pub fn address(mut self, address: IpAddr) -> Self {
        self.address = Some(address);
        self
    }

    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|told: &Self| told.meetpoint == FORMAT_VERSION)
    }

    /// The seed that it leads to, if it came from this address. Another address counts only if it is private, so that no
    /// machine on the LAN can send nodes to a public address.
    pub(super) fn seed(&self, source: IpAddr) -> Option<FoundSeed> {
        let named = self.address.filter(|ip| classify(*ip) == AddressClass::Private);
        hint(&self.name, named.unwrap_or(source), self.port)
    }
}

/// The name of a server whose own has no letter or digit that a seed's name can have.
const FALLBACK_NAME: &str = "server";
/// Servers on the LAN are tried after those that the user named.
const LAN_PRIORITY: u16 = 10;

/// A valid seed name from a name that follows other rules: invalid characters become hyphens, and the excess length is cut off. `None` if
/// nothing is left.
pub(super) fn seed_name(given: &str) -> Option<SeedName> {
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let name: String = given
        .chars()
        .skip_while(|c| !c.is_ascii_alphanumeric())
        .take(MAX_NAME_LEN)
        .map(|c| if fits(c) { c } else { '-' })
        .collect();
    name.parse().ok()
}

/// A server that somebody on the LAN names.
pub(super) fn hint(name: &str, ip: IpAddr, port: u16) -> Option<FoundSeed> {
    let name = seed_name(name).or_else(|| FALLBACK_NAME.parse().ok())?;
    let seed = SeedAddr { name, host: Host::Ip(ip.to_canonical()), port };
    (port != 0).then(|| FoundSeed { priority: LAN_PRIORITY, ..FoundSeed::new(seed.to_string()) })
}

/// The interfaces that are used for the LAN: none with a public address.
pub(super) fn is_local(ip: IpAddr) -> bool {
    matches!(classify(ip), AddressClass::Private | AddressClass::Loopback)
}

/// The addresses of those interfaces.
pub(super) fn local_addrs() -> io::Result<Vec<Ipv4Addr>> {
    let v4 = |ip| match ip {
        IpAddr::V4(v4) if is_local(ip) => Some(v4),
        _ => None,
    };
    Ok(interfaces::list()?.into_iter().filter_map(|interface| v4(interface.ip)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcement_is_turned_into_a_seed() {
        let source: IpAddr = "10.0.1.7".parse().unwrap();
        let told = Announcement::new("id", "main", 8080);
        let at = |ip: &str| Announcement { address: Some(ip.parse().unwrap()), ..told.clone() };
        let named = |name: &str| Announcement { name: name.to_owned(), ..told.clone() };
        for (announcement, expect) in [
            (told.clone(), Some("main@10.0.1.7:8080")),
            (at("10.0.2.9"), Some("main@10.0.2.9:8080")),
            (at("fd00::9"), Some("main@[fd00::9]:8080")),
            // Others' machines, and nobody's.
            (at("20.0.0.1"), Some("main@10.0.1.7:8080")),
            (at("127.0.0.1"), Some("main@10.0.1.7:8080")),
            (at("224.0.0.1"), Some("main@10.0.1.7:8080")),
            (Announcement { port: 0, ..told.clone() }, None),
            (named("<b>"), Some("b-@10.0.1.7:8080")),
            (named("Büro 2.OG 🚀"), Some("B-ro-2.OG--@10.0.1.7:8080")),
            (named("事務所"), Some("server@10.0.1.7:8080")),
        ] {
            let found = announcement.seed(source);
            assert_eq!(found.as_ref().map(|seed| seed.address.as_str()), expect, "{announcement:?}");
            assert!(found.is_none_or(|seed| seed.fingerprint.is_none()));
        }
    }

    #[test]
    fn malformed_announcements_are_rejected() {
        let told = serde_json::to_string(&Announcement::new("id", "main", 8080)).unwrap();
        assert!(Announcement::parse(told.as_bytes()).is_some());
        let other = told.replace("\"meetpoint\":1", "\"meetpoint\":2");
        for bytes in
            [b"".as_slice(), b"{}", b"[]", b"\xff\xff", other.as_bytes(), br#"{"meetpoint":1,"id":1}"#]
        {
            assert_eq!(Announcement::parse(bytes), None, "{}", String::from_utf8_lossy(bytes));
        }
    }
}
