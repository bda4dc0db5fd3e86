//! Converts descriptions to and from the SDP that a browser's API requires (RFC 8839, RFC 8841).
//!
//! SDP never crosses the network. A page extracts a few fields from its own browser's SDP, and
//! inserts the peer's validated fields into a fixed template.

use std::net::SocketAddr;

use super::{Description, IceCandidate};

/// The highest priorities of host and server-reflexive candidates (RFC 8445, section 5.1.2).
const LOCAL_PRIORITY: usize = 0x7EFF_FFFF;
const PUBLIC_PRIORITY: usize = 0x64FF_FFFF;

impl Description {
    /// Extracts the credentials and the fingerprint from a browser's local description.
    #[must_use]
    pub fn from_sdp(sdp: &str) -> Option<Self> {
        let field = |prefix: &str| sdp.lines().find_map(|line| line.strip_prefix(prefix));
        let octets = field("a=fingerprint:sha-256 ")?.split(':');
        let fingerprint: Option<Vec<u8>> = octets.map(|hex| u8::from_str_radix(hex, 16).ok()).collect();

        let description = Self {
            ufrag: field("a=ice-ufrag:")?.to_owned(),
            password: field("a=ice-pwd:")?.to_owned(),
            fingerprint: fingerprint?.try_into().ok()?,
            candidates: Vec::new(),
        };
        description.is_valid().then_some(description)
    }

    /// Returns an offer or an answer without candidates, or `None` if a field is invalid.
    #[must_use]
    pub fn to_sdp(&self, is_offer: bool) -> Option<String> {
        if !self.is_valid() {
            return None;
        }

        let Self { ufrag, password, .. } = self;
        let fingerprint = self.fingerprint.map(|byte| format!("{byte:02X}")).join(":");
        let setup = if is_offer { "actpass" } else { "active" };

        Some(format!(
            "v=0\r\n\
             o=- 1 1 IN IP4 0.0.0.0\r\n\
             s=-\r\n\
             t=0 0\r\n\
             a=group:BUNDLE 0\r\n\
             a=ice-options:trickle\r\n\
             m=application 9 UDP/DTLS/SCTP webrtc-datachannel\r\n\
             c=IN IP4 0.0.0.0\r\n\
             a=mid:0\r\n\
             a=ice-ufrag:{ufrag}\r\n\
             a=ice-pwd:{password}\r\n\
             a=fingerprint:sha-256 {fingerprint}\r\n\
             a=setup:{setup}\r\n\
             a=sctp-port:5000\r\n\
             a=max-message-size:16384\r\n"
        ))
    }
}

impl IceCandidate {
    /// Parses a browser's candidate attribute. Returns `None` unless it is a UDP candidate.
    #[must_use]
    pub fn from_sdp(attribute: &str) -> Option<Self> {
        let mut words = attribute.strip_prefix("candidate:")?.split(' ');
        if !words.nth(2)?.eq_ignore_ascii_case("udp") {
            return None;
        }

        let host = words.nth(1)?;
        let port = words.next()?.parse().ok()?;
        let Some(name) = host.strip_suffix(".local") else {
            return Some(Self::Addr(SocketAddr::new(host.parse().ok()?, port)));
        };

        let uuid = u128::from_str_radix(&name.replace('-', ""), 16).ok()?;
        mdns_name(uuid).eq_ignore_ascii_case(host).then_some(Self::Mdns { uuid, port })
    }

    /// Returns the attribute for the peer's candidate at `index`. Local addresses are preferred.
    #[must_use]
    pub fn to_sdp(self, index: usize) -> String {
        let (host, port) = match self {
            Self::Addr(addr) => (addr.ip().to_string(), addr.port()),
            Self::Mdns { uuid, port } => (mdns_name(uuid), port),
        };
        let highest = if self.is_public() { PUBLIC_PRIORITY } else { LOCAL_PRIORITY };
        let priority = highest.saturating_sub(index << 8);

        format!("candidate:{index} 1 udp {priority} {host} {port} typ host")
    }
}

fn mdns_name(uuid: u128) -> String {
    let mut name = format!("{uuid:032x}.local");
    for position in [20, 16, 12, 8] {
        name.insert(position, '-');
    }

    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_udp_candidates_with_an_address_or_a_uuid_are_parsed() {
        let addr = |text: &str| Some(IceCandidate::Addr(text.parse().unwrap()));
        let mdns = Some(IceCandidate::Mdns { uuid: 0x0123_4567_89ab_4def_8123_4567_89ab_cdef, port: 7 });

        for (attribute, expected) in [
            ("candidate:1 1 udp 9 20.0.0.1 7 typ srflx raddr 0.0.0.0 rport 0", addr("20.0.0.1:7")),
            ("candidate:0 1 UDP 9 fd00::1 7 typ host", addr("[fd00::1]:7")),
            ("candidate:0 1 udp 9 01234567-89ab-4def-8123-456789abcdef.local 7 typ host", mdns),
            ("candidate:0 1 TCP 9 10.0.0.1 9 typ host tcptype active", None),
            ("candidate:0 1 udp 9 cafe.local 7 typ host", None),
            ("candidate:0 1 udp 9 example.org 7 typ host", None),
            ("", None),
        ] {
            assert_eq!(IceCandidate::from_sdp(attribute), expected, "{attribute}");
        }
    }

    #[test]
    fn a_field_cannot_add_a_line_to_the_template() {
        let mut description = Description {
            ufrag: "ab+/".to_owned(),
            password: "p".repeat(22),
            fingerprint: [0xA; 32],
            candidates: Vec::new(),
        };
        assert_eq!(Description::from_sdp(&description.to_sdp(true).unwrap()).unwrap(), description);

        description.ufrag.push_str("\r\na=ice-lite");
        assert_eq!(description.to_sdp(true), None);
    }
}
