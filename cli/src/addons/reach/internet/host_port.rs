//! The destination of a connection through an exit.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

/// The longest name, with its final dot (RFC 1035, section 2.3.4).
const MAX_NAME_LEN: usize = 254;

/// A host's name or address, and a TCP port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::addons::reach) struct HostPort {
    /// An IPv6 address has no brackets here.
    pub(in crate::addons::reach) host: String,
    pub(in crate::addons::reach) port: u16,
}

impl FromStr for HostPort {
    type Err = String;

    /// Brackets around an IPv6 address are optional, because SOCKS clients send it as a name in both forms.
    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.filter(|(_, port)| *port > 0).ok_or_else(|| {
            format!("invalid address {text:?}: expected HOST:PORT, with a port from 1 to 65535")
        })?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let is_name = (1..=MAX_NAME_LEN).contains(&host.len())
            && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
        if is_name || bare.parse::<Ipv6Addr>().is_ok() {
            return Ok(Self { host: bare.to_owned(), port });
        }
        let remedy = if host.is_ascii() { "" } else { "; use its Punycode form (xn--...)" };
        Err(format!("invalid host {host:?}: expected a host name or IP address{remedy}"))
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destinations_are_names_or_addresses_with_a_port() {
        for (text, expect) in [
            ("Example.ORG.:443", Some("Example.ORG.:443")),
            ("_a.b-c:1", Some("_a.b-c:1")),
            ("20.0.0.1:80", Some("20.0.0.1:80")),
            ("[2a0f::1]:80", Some("[2a0f::1]:80")),
            ("2a0f::1:80", Some("[2a0f::1]:80")),
            ("[fe80::1%1]:80", None),
            ("[example.org]:80", None),
            ("example.org", None),
            ("example.org:0", None),
            ("example.org:65536", None),
            (":80", None),
            ("a b:80", None),
            ("a\0.example.org:80", None),
            ("user@example.org:80", None),
            ("bücher.example:80", None),
            (&format!("{}:80", "a".repeat(MAX_NAME_LEN + 1)), None),
        ] {
            assert_eq!(text.parse::<HostPort>().ok().map(|to| to.to_string()).as_deref(), expect, "{text}");
        }
    }
}
