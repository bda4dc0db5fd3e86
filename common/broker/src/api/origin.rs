//! Parses the patterns in a cluster's list of allowed origins, and matches `Origin` headers
//! (RFC 6454) against them.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// The maximum length of an origin, which is enough for any DNS name with a scheme and a port.
pub const MAX_ORIGIN_LEN: usize = 300;

/// The supported schemes with their default ports. Browser extensions and the web views of
/// applications have their own schemes. Any other scheme is most likely a typo.
const SCHEMES: &[(&str, Option<u16>)] = &[
    ("https", Some(443)),
    ("http", Some(80)),
    ("app", None),
    ("capacitor", None),
    ("chrome-extension", None),
    ("moz-extension", None),
    ("safari-web-extension", None),
    ("tauri", None),
];
/// Firefox and Safari give each installation of an extension a random host.
const RANDOM_HOST_SCHEMES: [&str; 2] = ["moz-extension", "safari-web-extension"];
/// Development servers use these hosts interchangeably.
const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "[::1]"];

/// An allowed origin such as `https://example.org`, `https://*.example.org`, `http://localhost:*`
/// or `*`. It is displayed in normalized form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OriginPattern(Option<Parts>);

/// The reason why a text is not a valid [`OriginPattern`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OriginError {
    text: String,
    reason: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Parts {
    scheme: &'static str,
    /// Starts with `*.` to match all subdomains, or is `*` to match all extensions.
    host: String,
    port: Port,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Port {
    Default,
    Number(u16),
    Any,
}

impl OriginPattern {
    /// Returns whether the value of an `Origin` header matches this pattern.
    #[must_use]
    pub fn matches(&self, origin: &str) -> bool {
        let Some(allowed) = &self.0 else { return true };
        let Ok(origin) = Parts::parse(origin) else { return false };

        let is_local = |parts: &Parts| LOCAL_HOSTS.contains(&parts.host.as_str());
        let host_matches = match allowed.host.strip_prefix('*') {
            Some(suffix) => origin.host.ends_with(suffix),
            None => origin.host == allowed.host || (is_local(&origin) && is_local(allowed)),
        };

        host_matches && origin.scheme == allowed.scheme && [origin.port, Port::Any].contains(&allowed.port)
    }
}

/// Returns the narrowest pattern that allows this origin for all of its users.
pub(crate) fn suggested_pattern(origin: &str) -> String {
    match origin.split_once("://") {
        Some((scheme, _)) if RANDOM_HOST_SCHEMES.contains(&scheme) => format!("'{scheme}://*'"),
        _ => origin.to_owned(),
    }
}

impl FromStr for OriginPattern {
    type Err = OriginError;

    fn from_str(text: &str) -> Result<Self, OriginError> {
        match text.trim() {
            "*" => Ok(Self(None)),
            text => Parts::parse(text)
                .map(|parts| Self(Some(parts)))
                .map_err(|reason| OriginError { text: text.chars().take(MAX_ORIGIN_LEN).collect(), reason }),
        }
    }
}

impl Parts {
    fn parse(text: &str) -> Result<Self, String> {
        if text.len() > MAX_ORIGIN_LEN {
            return Err(format!("it is longer than {MAX_ORIGIN_LEN} bytes"));
        }

        let text = text.to_ascii_lowercase();
        if text == "null" || text.starts_with("file:") {
            return Err(
                "local files have the origin `null`, which any website can also use; serve the page \
                        from http://localhost instead"
                    .to_owned(),
            );
        }

        let known = SCHEMES.iter().find_map(|&(scheme, default_port)| {
            Some((scheme, default_port, text.strip_prefix(scheme)?.strip_prefix("://")?))
        });
        let (scheme, default_port, rest) =
            known.ok_or("it must start with https:// or http://, like the address of the page")?;

        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !authority.ends_with(']') => (host, parse_port(port, default_port)?),
            _ => (authority, Port::Default),
        };

        let is_any_extension = host == "*" && RANDOM_HOST_SCHEMES.contains(&scheme);
        let host = if is_any_extension { host.to_owned() } else { parse_host(host)? };

        let parts = Self { scheme, host, port };
        match path {
            "" | "/" => Ok(parts),
            _ => Err(format!("an origin cannot contain a path or a query; use {parts}")),
        }
    }
}

fn parse_port(text: &str, default: Option<u16>) -> Result<Port, &'static str> {
    match text.parse() {
        Ok(port) if Some(port) == default => Ok(Port::Default),
        Ok(port @ 1..) => Ok(Port::Number(port)),
        _ if text == "*" => Ok(Port::Any),
        _ => Err("the port must be a number from 1 to 65535, or `*` for any port"),
    }
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    const INVALID: &str = "the host is not a valid domain name or IP address";

    if let Some(literal) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        return literal.parse::<Ipv6Addr>().map(|ip| format!("[{ip}]")).map_err(|_| INVALID);
    }
    if !text.is_ascii() {
        return Err("write an international domain name in its ASCII form, which starts with xn--");
    }

    let domain = text.strip_prefix("*.").unwrap_or(text);
    let covers_top_level = domain != text && !domain.contains('.') && domain != "localhost";
    if domain.contains('*') || covers_top_level {
        return Err("a wildcard can only replace the subdomain, as in https://*.example.org");
    }

    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_numeric = domain.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let is_valid =
        if is_numeric { text.parse::<Ipv4Addr>().is_ok() } else { domain.split('.').all(is_label) };

    if is_valid { Ok(text.to_owned()) } else { Err(INVALID) }
}

impl fmt::Display for OriginPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(parts) => parts.fmt(f),
            None => f.write_str("*"),
        }
    }
}

impl fmt::Display for Parts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, self.host)?;
        match self.port {
            Port::Default => Ok(()),
            Port::Number(port) => write!(f, ":{port}"),
            Port::Any => f.write_str(":*"),
        }
    }
}

impl fmt::Display for OriginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid origin {:?}: {}", self.text, self.reason)
    }
}

impl std::error::Error for OriginError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extensions_with_random_origins_can_be_allowed_without_allowing_websites() {
        for scheme in RANDOM_HOST_SCHEMES {
            let origin = format!("{scheme}://6F9619FF-8B86-4011-B42D-00C04FC964FF");
            let pattern: OriginPattern = suggested_pattern(&origin).trim_matches('\'').parse().unwrap();

            assert_eq!(pattern.to_string(), format!("{scheme}://*"));
            assert!(pattern.matches(&origin));
            assert!(!pattern.matches("https://example.org") && !pattern.matches("null"));
        }
        for pattern in ["https://*", "chrome-extension://*"] {
            pattern.parse::<OriginPattern>().unwrap_err();
        }
    }
}
