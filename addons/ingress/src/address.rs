//! Public addresses: host names and ports, and the patterns by which an operator allows them.

use std::fmt;
use std::num::NonZeroU16;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// RFC 1035, section 2.3.4.
const MAX_LABEL_LEN: usize = 63;
const MAX_NAME_LEN: usize = 253;

/// A DNS name in lower case, without a dot at its end. A single label stands for that label below the server's public domain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct HostName(String);

/// The name or the TCP port at which visitors reach an offer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Address {
    /// A name, at the ports for HTTPS and HTTP.
    Host(HostName),
    /// A port of the server.
    Port(NonZeroU16),
}

/// An [`Address`] whose first label may have one `*`, which stands for any characters of that label.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct AddressPattern(String);

/// Why a text is no address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant is documented by its error message")]
pub enum AddressError {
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
    #[error("invalid port: expected a number from 1 to 65535")]
    Port,
}

impl HostName {
    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The label that an offer gets if its owner names none: `OFFER-NODE`.
    ///
    /// # Errors
    /// The two names are too long for one label.
    pub fn default_label(offer: &str, node: &str) -> Result<Self, AddressError> {
        format!("{offer}-{node}").replace(['.', '_'], "-").trim_matches('-').parse()
    }

    /// The full name: a single label is put below `domain`. `None` if that needs a domain and there is none.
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
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let text = text.trim();
        let text = text.strip_suffix('.').unwrap_or(text);
        let is_label = |label: &str| {
            (1..=MAX_LABEL_LEN).contains(&label.len())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
                && !label.starts_with('-')
                && !label.ends_with('-')
        };
        if text.contains([':', '/']) {
            Err(AddressError::Url)
        } else if !text.is_ascii() {
            Err(AddressError::NotAscii)
        } else if text.len() > MAX_NAME_LEN {
            Err(AddressError::TooLong)
        } else if !text.split('.').all(is_label) {
            Err(AddressError::Label)
        } else if text.rsplit('.').next().is_some_and(is_number) {
            Err(AddressError::Numeric)
        } else {
            Ok(Self(text.to_ascii_lowercase()))
        }
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

impl FromStr for Address {
    type Err = AddressError;

    /// Also takes a name as it is copied from a browser: `https://www.example.com/`.
    fn from_str(text: &str) -> Result<Self, AddressError> {
        let text = text.trim();
        if is_number(text) {
            return text.parse().map(Self::Port).map_err(|_| AddressError::Port);
        }
        text.strip_prefix("https://").map_or(text, |name| name.trim_end_matches('/')).parse().map(Self::Host)
    }
}

impl Address {
    /// The name, if this is no port.
    #[must_use]
    pub fn host(&self) -> Option<&HostName> {
        match self {
            Self::Host(name) => Some(name),
            Self::Port(_) => None,
        }
    }
}

impl AddressPattern {
    /// Whether a full address fits this pattern. A pattern of one label is meant below `domain`.
    #[must_use]
    pub fn matches(&self, address: &Address, domain: Option<&HostName>) -> bool {
        let Address::Host(name) = address else { return self.0 == address.to_string() };
        let Some((label, parent)) = name.0.split_once('.') else { return false };
        let (pattern, wanted_parent) = match self.0.split_once('.') {
            Some((pattern, parent)) => (pattern, Some(parent)),
            None => (self.0.as_str(), domain.map(HostName::as_str)),
        };
        let fits = match pattern.split_once('*') {
            Some((start, end)) => label.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
            None => label == pattern,
        };
        fits && wanted_parent == Some(parent)
    }
}

impl FromStr for AddressPattern {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let text = text.trim();
        match text.split_once('*').filter(|(start, _)| !start.contains('.')) {
            Some((start, end)) => {
                let mut name = format!("{start}x{end}").parse::<HostName>()?.0;
                name.replace_range(start.len()..=start.len(), "*");
                Ok(Self(name))
            }
            None => Ok(Self(text.parse::<Address>()?.to_string())),
        }
    }
}

macro_rules! try_from_string {
    ($($name:ty),+) => {$(
        impl TryFrom<String> for $name {
            type Error = AddressError;

            fn try_from(text: String) -> Result<Self, AddressError> {
                text.parse()
            }
        }
    )+};
}

try_from_string!(HostName, Address, AddressPattern);

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.to_string()
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host(name) => name.fmt(f),
            Self::Port(port) => port.fmt(f),
        }
    }
}

impl fmt::Display for AddressPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_read_as_people_type_it() {
        for (text, expect) in [
            (" Photos ", Ok("photos")),
            ("WWW.Example.com.", Ok("www.example.com")),
            ("https://www.example.com/", Ok("www.example.com")),
            ("02222", Ok("2222")),
            ("0", Err(AddressError::Port)),
            ("65536", Err(AddressError::Port)),
            ("203.0.113.1", Err(AddressError::Numeric)),
            ("example.com:443", Err(AddressError::Url)),
            ("https://example.com/photos", Err(AddressError::Url)),
            ("bücher.example", Err(AddressError::NotAscii)),
            ("a..b", Err(AddressError::Label)),
            ("*.example.com", Err(AddressError::Label)),
            ("", Err(AddressError::Label)),
        ] {
            assert_eq!(text.parse::<Address>().map(String::from), expect.map(str::to_owned), "{text}");
        }
        assert_eq!(HostName::default_label("Web_UI", "Anna.Laptop").unwrap().as_str(), "web-ui-anna-laptop");
    }

    #[test]
    fn pattern_covers_one_label() {
        let domain = "example.org".parse().unwrap();
        for (pattern, address, expect) in [
            ("photos", "photos.example.org", true),
            ("photos", "photos.example.com", false),
            ("Anna-*", "anna-blog.example.org", true),
            ("anna-*", "bob-anna-blog.example.org", false),
            ("ab*ba", "aba.example.org", false),
            ("*.example.com", "www.example.com", true),
            ("*.example.com", "a.b.example.com", false),
            ("*.example.com", "example.com", false),
            ("example.org", "example.org", true),
            ("2222", "2222", true),
            ("*", "2222", false),
        ] {
            let is_match =
                pattern.parse::<AddressPattern>().unwrap().matches(&address.parse().unwrap(), Some(&domain));
            assert_eq!(is_match, expect, "{pattern} {address}");
        }
        assert!("www.*.com".parse::<AddressPattern>().is_err());
    }
}
