//! Parsing and formatting of seed addresses of the form `name@host:port`.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU16;
use std::str::FromStr;

use thiserror::Error;

use crate::name::{NameError, SeedName};

/// The `code` in the response of a seed's `/readyz` while the seed has no link to its home server.
pub const HOME_OFFLINE: &str = "home_offline";

/// Longest host name (RFC 1035, section 2.3.4).
const MAX_HOST_LEN: usize = 253;

/// The name and address of a seed, which is an endpoint at which nodes reach the server.
///
/// The string form is `name@host:port`, where the host and port refer to the seed's HTTP control
/// endpoint. An IPv6 address must be enclosed in brackets.
///
/// # Examples
///
/// ```
/// use meetpoint_proto::SeedAddr;
///
/// let seed: SeedAddr = "eu@seed.example.com:8080".parse().unwrap();
///
/// assert_eq!(seed.name.as_str(), "eu");
/// assert_eq!(seed.port, 8080);
/// ```
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeedAddr {
    /// The name of the seed, which is unique within its cluster.
    pub name: SeedName,
    /// The IP address or DNS name of the seed.
    pub host: Host,
    /// The TCP port of the seed's control endpoint. Port 0 is not valid.
    pub port: u16,
}

/// The host part of a [`SeedAddr`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    /// An IP address.
    Ip(IpAddr),
    /// A DNS name, in lowercase.
    Dns(String),
}

/// An error returned when parsing a [`SeedAddr`] fails.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseSeedError {
    /// The `name@` prefix is missing.
    #[error("missing seed name; use NAME@{rest}")]
    MissingName {
        /// The input without the name.
        rest: String,
    },
    /// The name is followed by `:` instead of `@`, as in `name:host:port`.
    #[error("missing '@' between the name and the host; use {fixed}")]
    MissingAt {
        /// The suggested correction.
        fixed: String,
    },
    /// The `:port` suffix is missing.
    #[error("missing port; use {given}:PORT")]
    MissingPort {
        /// The input that was parsed.
        given: String,
    },
    /// The host is empty.
    #[error("missing host; use NAME@HOST:PORT")]
    MissingHost,
    /// The port is not a number from 1 to 65535.
    #[error("invalid port '{given}': expected a number from 1 to 65535")]
    BadPort {
        /// The invalid port.
        given: String,
    },
    /// The host is not a valid IP address or DNS name.
    #[error(
        "invalid host '{given}': expected an IP address or DNS name (put IPv6 addresses in brackets, as in \
         NAME@[2001:db8::1]:8080)"
    )]
    BadHost {
        /// The invalid host.
        given: String,
    },
    /// The seed name is invalid.
    #[error("invalid seed name: {0}")]
    BadName(NameError),
}

impl From<NameError> for ParseSeedError {
    fn from(error: NameError) -> Self {
        Self::BadName(error)
    }
}

impl FromStr for SeedAddr {
    type Err = ParseSeedError;

    fn from_str(text: &str) -> Result<Self, ParseSeedError> {
        let Some((name, rest)) = text.split_once('@') else {
            return Err(without_at(text));
        };
        if name.is_empty() {
            return Err(ParseSeedError::MissingName { rest: rest.to_owned() });
        }
        let name = name.parse()?;
        let (host, port) =
            split_port(rest).ok_or_else(|| ParseSeedError::MissingPort { given: text.to_owned() })?;
        let port = match port.parse::<u16>() {
            Ok(port) if port != 0 => port,
            _ => return Err(ParseSeedError::BadPort { given: port.to_owned() }),
        };
        Ok(Self { name, host: host.parse()?, port })
    }
}

/// Splits `host:port`; colons inside brackets belong to the host.
fn split_port(text: &str) -> Option<(&str, &str)> {
    let after_host = text.rfind(']').map_or(0, |at| at + 1);
    let colon = text[after_host..].rfind(':')? + after_host;
    Some((&text[..colon], &text[colon + 1..]))
}

/// Whether a text is `host:port`, with a port that can be reached.
pub(crate) fn is_host_and_port(text: &str) -> bool {
    split_port(text)
        .is_some_and(|(host, port)| host.parse::<Host>().is_ok() && port.parse::<NonZeroU16>().is_ok())
}

fn without_at(text: &str) -> ParseSeedError {
    if let Some((name, rest)) = text.split_once(':')
        && split_port(rest).is_some()
        && name.parse::<SeedName>().is_ok()
        && name.parse::<IpAddr>().is_err()
    {
        return ParseSeedError::MissingAt { fixed: format!("{name}@{rest}") };
    }
    ParseSeedError::MissingName { rest: text.to_owned() }
}

impl FromStr for Host {
    type Err = ParseSeedError;

    fn from_str(text: &str) -> Result<Self, ParseSeedError> {
        if text.is_empty() {
            return Err(ParseSeedError::MissingHost);
        }
        let bad = || ParseSeedError::BadHost { given: text.to_owned() };
        if let Some(inner) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            return inner.parse::<Ipv6Addr>().map(|v6| Self::Ip(v6.into())).map_err(|_| bad());
        }
        if let Ok(ip) = text.parse::<IpAddr>() {
            return if ip.is_ipv4() { Ok(Self::Ip(ip)) } else { Err(bad()) };
        }
        let label = |label: &str| {
            (1..=63).contains(&label.len())
                && !label.starts_with('-')
                && !label.ends_with('-')
                && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
        };
        let name = text.strip_suffix('.').unwrap_or(text);
        // A last label of digits would be a broken IPv4 address, not a name (RFC 1123, section 2.1).
        let numeric_end = name.rsplit('.').next().is_some_and(|l| l.bytes().all(|b| b.is_ascii_digit()));
        if name.len() > MAX_HOST_LEN || numeric_end || !name.split('.').all(label) {
            return Err(bad());
        }
        Ok(Self::Dns(name.to_ascii_lowercase()))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(IpAddr::V4(v4)) => v4.fmt(f),
            Self::Ip(IpAddr::V6(v6)) => write!(f, "[{v6}]"),
            Self::Dns(name) => f.write_str(name),
        }
    }
}

impl fmt::Display for SeedAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}:{}", self.name, self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expect: Result<&str, &str>) {
        let found = text.parse::<SeedAddr>();
        match expect {
            Ok(shown) => assert_eq!(found.map(|seed| seed.to_string()), Ok(shown.to_owned()), "{text}"),
            Err(part) => {
                let error = found.expect_err(text).to_string();
                assert!(error.contains(part), "{text}: {error}");
            }
        }
    }

    #[test]
    fn valid_texts_parse_and_others_are_refused() {
        check("seed1@192.168.1.10:4369", Ok("seed1@192.168.1.10:4369"));
        check("a@Example.ORG:80", Ok("a@example.org:80"));
        check("a@[2001:db8::1]:80", Ok("a@[2001:db8::1]:80"));
        check("seed1@192.168.1.10", Err("missing port; use seed1@192.168.1.10:PORT"));
        check("192.168.1.10:4369", Err("missing seed name; use NAME@192.168.1.10:4369"));
        check("seed1:192.168.1.10:4369", Err("use seed1@192.168.1.10:4369"));
        check("@h:1", Err("missing seed name"));
        check("a@:1", Err("missing host"));
        check("a@h:0", Err("1 to 65535"));
        check("a@h:x", Err("invalid port 'x'"));
        check("a@h:70000", Err("1 to 65535"));
        check("a@2001:db8::1:80", Err("brackets"));
        check("a@[2001:db8::1]", Err("missing port"));
        check("a@256.1.1.1:80", Err("expected an IP address"));
        check("a@-x:80", Err("invalid host"));
        check("a b@h:80", Err("invalid seed name"));
        check("", Err("missing seed name"));
    }
}
