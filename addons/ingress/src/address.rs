//! Public addresses: host names and ports, and the patterns by which an operator allows them.

use std::fmt;
use std::num::NonZeroU16;
use std::str::FromStr;

pub use meetpoint_acme::HostName;
use meetpoint_acme::NameError;
use serde::{Deserialize, Serialize};
use thiserror::Error;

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

/// An error parsing an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant is documented by its error message")]
pub enum AddressError {
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("invalid port: expected a number from 1 to 65535")]
    Port,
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
        let name = text.strip_prefix("https://").map_or(text, |name| name.trim_end_matches('/'));
        Ok(Self::Host(name.parse()?))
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
        let Some((label, parent)) = name.as_str().split_once('.') else { return false };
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
                let mut name = format!("{start}x{end}").parse::<HostName>()?.to_string();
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

try_from_string!(Address, AddressPattern);

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.to_string()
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
            ("203.0.113.1", Err(NameError::Numeric.into())),
            ("example.com:443", Err(NameError::Url.into())),
            ("https://example.com/photos", Err(NameError::Url.into())),
            ("bücher.example", Err(NameError::NotAscii.into())),
            ("a..b", Err(NameError::Label.into())),
            ("*.example.com", Err(NameError::Label.into())),
            ("", Err(NameError::Label.into())),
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
