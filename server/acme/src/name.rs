//! Validated host names.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// RFC 1035, section 2.3.4.
const MAX_LABEL_LEN: usize = 63;
const MAX_NAME_LEN: usize = 253;

/// A lowercase DNS name without a trailing dot.
///
/// A certificate can also be ordered for an IP address. Only [`Self::parse_or_ip`] and the
/// conversion from [`IpAddr`] create such a name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct HostName(String);

/// An error parsing a host name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant is documented by its error message")]
pub enum NameError {
    #[error("expected a host name such as www.example.com, without a scheme, port or path")]
    Url,
    #[error("host name contains non-ASCII characters; use its Punycode form (xn--...)")]
    NotAscii,
    #[error(
        "invalid host name: each label must be 1 to 63 letters, digits or hyphens, and must not start \
         or end with a hyphen"
    )]
    Label,
    #[error("host name is too long (limit 253 characters)")]
    TooLong,
    #[error("expected a host name, not an IP address or a number")]
    Numeric,
}

impl HostName {
    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Parses a DNS name or an IP address.
    ///
    /// # Errors
    /// The text is neither.
    pub fn parse_or_ip(text: &str) -> Result<Self, NameError> {
        text.trim().parse::<IpAddr>().map_or_else(|_| text.parse(), |ip| Ok(ip.into()))
    }

    /// Returns the address if this is an IP address.
    #[must_use]
    pub fn ip(&self) -> Option<IpAddr> {
        self.0.parse().ok()
    }

    /// Returns the server name that a TLS-ALPN-01 validation sends (RFC 8738, section 6).
    pub(crate) fn validation_name(&self) -> String {
        match self.ip() {
            None => self.0.clone(),
            Some(IpAddr::V4(ip)) => {
                let [a, b, c, d] = ip.octets();
                format!("{d}.{c}.{b}.{a}.in-addr.arpa")
            }
            Some(IpAddr::V6(ip)) => {
                let digits = format!("{:032x}", ip.to_bits());
                digits.chars().rev().flat_map(|digit| [digit, '.']).chain("ip6.arpa".chars()).collect()
            }
        }
    }

    /// The label that an offer gets if its owner names none: `OFFER-NODE`.
    ///
    /// # Errors
    /// The two names are too long for one label.
    pub fn default_label(offer: &str, node: &str) -> Result<Self, NameError> {
        format!("{offer}-{node}").replace(['.', '_'], "-").trim_matches('-').parse()
    }

    /// The full name: a single label is put below `domain`. `None` if that needs a domain and there
    /// is none.
    #[must_use]
    pub fn below(&self, domain: Option<&Self>) -> Option<Self> {
        if self.is_label() { format!("{self}.{}", domain?).parse().ok() } else { Some(self.clone()) }
    }

    /// Whether this name is a single label.
    #[must_use]
    pub fn is_label(&self) -> bool {
        !self.0.contains('.')
    }

    /// Whether this name is exactly one label below `domain`.
    #[must_use]
    pub fn is_child_of(&self, domain: &Self) -> bool {
        self.0.split_once('.').is_some_and(|(_, parent)| parent == domain.0)
    }
}

impl FromStr for HostName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let text = text.trim();
        let text = text.strip_suffix('.').unwrap_or(text);
        let is_label = |label: &str| {
            (1..=MAX_LABEL_LEN).contains(&label.len())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
                && !label.starts_with('-')
                && !label.ends_with('-')
        };
        if text.contains([':', '/']) {
            Err(NameError::Url)
        } else if !text.is_ascii() {
            Err(NameError::NotAscii)
        } else if text.len() > MAX_NAME_LEN {
            Err(NameError::TooLong)
        } else if !text.split('.').all(is_label) {
            Err(NameError::Label)
        } else if text.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit())) {
            Err(NameError::Numeric)
        } else {
            Ok(Self(text.to_ascii_lowercase()))
        }
    }
}

impl From<IpAddr> for HostName {
    fn from(ip: IpAddr) -> Self {
        Self(ip.to_canonical().to_string())
    }
}

impl TryFrom<String> for HostName {
    type Error = NameError;

    fn try_from(text: String) -> Result<Self, NameError> {
        text.parse()
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_validated_by_their_reverse_names() {
        let name = |text| HostName::parse_or_ip(text).unwrap().validation_name();

        assert_eq!(name("Turn.example.org"), "turn.example.org");
        assert_eq!(name("203.0.113.10"), "10.113.0.203.in-addr.arpa");
        assert_eq!(name("2001:db8::1"), format!("1.{}8.b.d.0.1.0.0.2.ip6.arpa", "0.".repeat(23)));
        assert!("203.0.113.10".parse::<HostName>().is_err());
    }
}
