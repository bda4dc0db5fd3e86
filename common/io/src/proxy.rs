//! Support for outbound connections through a proxy.
//!
//! This module selects a proxy based on the conventional environment variables, and opens a tunnel
//! through that proxy.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::OnceLock;
use std::{fmt, io};

use data_encoding::HEXLOWER_PERMISSIVE;

#[cfg(not(target_family = "wasm"))]
mod connect;
#[cfg(test)]
mod tests;
#[cfg(not(target_family = "wasm"))]
mod tunnel;

const VARIABLES: [&str; 8] = [
    "https_proxy",
    "HTTPS_PROXY",
    "http_proxy",
    "HTTP_PROXY",
    "all_proxy",
    "ALL_PROXY",
    "no_proxy",
    "NO_PROXY",
];
/// The port of a proxy whose URL has none, as in curl.
const DEFAULT_PORT: u16 = 1080;
const DEFAULT_HTTPS_PORT: u16 = 443;

static STORED: OnceLock<Variables> = OnceLock::new();

/// The environment variables about proxies. They may contain passwords.
#[derive(Clone, Default)]
pub struct Variables(pub BTreeMap<String, String>);

impl Variables {
    /// The variables of this process, or the [stored](Self::use_by_default) ones if it has none.
    #[must_use]
    pub fn of_process() -> Self {
        let own = Self::read(|name| std::env::var(name).ok());
        match STORED.get() {
            Some(stored) if own.0.is_empty() => stored.clone(),
            _ => own,
        }
    }

    fn read(environment: impl Fn(&str) -> Option<String>) -> Self {
        // In a CGI program, `HTTP_PROXY` holds the `Proxy` header of an untrusted request. Variable
        // names are case-insensitive on Windows, so `http_proxy` does too.
        let is_cgi = environment("REQUEST_METHOD").is_some();
        let is_header = |name| is_cgi && (name == "HTTP_PROXY" || (cfg!(windows) && name == "http_proxy"));

        let mut set = BTreeMap::new();
        for name in VARIABLES {
            if let Some(value) = environment(name)
                && !value.is_empty()
                && !is_header(name)
            {
                set.insert(name.to_owned(), value);
            }
        }
        Self(set)
    }

    /// Sets these variables as the default for a process that has none, such as a service. Only the first
    /// call has an effect.
    pub fn use_by_default(self) {
        let _ = STORED.set(self);
    }

    /// The proxy for a host. This machine is always reached directly.
    ///
    /// # Errors
    /// The variable has no proxy's URL.
    pub fn proxy_for(&self, host: &str, is_tls: bool) -> io::Result<Option<Proxy>> {
        let first = |names: &[&str]| names.iter().find_map(|name| self.0.get_key_value(*name));
        let exceptions = first(&["no_proxy", "NO_PROXY"]).map_or("", |(_, list)| list);
        if is_listed("localhost 127.0.0.0/8 ::1", host) || is_listed(exceptions, host) {
            return Ok(None);
        }
        let of_scheme = if is_tls {
            first(&["https_proxy", "HTTPS_PROXY"])
        } else {
            first(&["http_proxy", "HTTP_PROXY"])
        };
        let Some((name, url)) = of_scheme.or_else(|| first(&["all_proxy", "ALL_PROXY"])) else {
            return Ok(None);
        };
        url.parse()
            .map(Some)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, format!("{name}: {error}")))
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Whether a list of domains, addresses and networks contains a host.
fn is_listed(list: &str, host: &str) -> bool {
    let name = format!(".{}", host.trim_end_matches('.').to_ascii_lowercase());
    let contains = |entry: &str| match host.parse() {
        Ok(ip) => is_in_network(ip, entry).unwrap_or(false),
        Err(_) => name.ends_with(&format!(".{}", entry.trim_matches('.').to_ascii_lowercase())),
    };
    list == "*" || list.split([',', ' ', '\t']).any(contains)
}

fn is_in_network(ip: IpAddr, network: &str) -> Option<bool> {
    let (first, prefix_len) = network.split_once('/').unwrap_or((network, "128"));
    let first: IpAddr = first.parse().ok()?;
    let common_bits = match (ip, first) {
        (IpAddr::V4(ip), IpAddr::V4(first)) => (ip.to_bits() ^ first.to_bits()).leading_zeros(),
        (IpAddr::V6(ip), IpAddr::V6(first)) => (ip.to_bits() ^ first.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(ip == first || common_bits >= prefix_len.parse().ok()?)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scheme {
    Http,
    Https,
    Socks5,
}

/// An HTTP, HTTPS or SOCKS5 proxy. Its text has no user and no password.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    scheme: Scheme,
    /// A name or an address, without brackets.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// User and password.
    login: Option<[Vec<u8>; 2]>,
}

/// A text that is no proxy's URL. The text is not repeated, because it may contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid proxy URL: expected SCHEME://[USER:PASSWORD@]HOST:PORT, where SCHEME is http, https or socks5"
)]
pub struct InvalidProxy;

impl FromStr for Proxy {
    type Err = InvalidProxy;

    fn from_str(url: &str) -> Result<Self, InvalidProxy> {
        let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
        let (scheme, default_port) = match &*scheme.to_ascii_lowercase() {
            "http" => (Scheme::Http, DEFAULT_PORT),
            "https" => (Scheme::Https, DEFAULT_HTTPS_PORT),
            "socks5" | "socks5h" => (Scheme::Socks5, DEFAULT_PORT),
            _ => return Err(InvalidProxy),
        };
        let (login, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let login = (!login.is_empty()).then(|| [user, password].map(percent_decode));

        // A path has no meaning for a proxy, so it is ignored, as in curl.
        let address = address.split(['/', '?', '#']).next().unwrap_or_default();
        let authority: http::uri::Authority = address.parse().map_err(|_| InvalidProxy)?;
        let host = authority.host();
        let port = if authority == *host { Some(default_port) } else { authority.port_u16() };
        let port = port.filter(|_| !host.is_empty()).ok_or(InvalidProxy)?;
        Ok(Self { scheme, host: host.trim_matches(['[', ']']).to_owned(), port, login })
    }
}

fn percent_decode(text: &str) -> Vec<u8> {
    let mut parts = text.split('%').map(str::as_bytes);
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        match part.get(..2).and_then(|digits| HEXLOWER_PERMISSIVE.decode(digits).ok()) {
            Some(byte) => bytes.extend(byte.iter().chain(&part[2..])),
            None => bytes.extend(b"%".iter().chain(part)),
        }
    }
    bytes
}

fn authority(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.scheme {
            Scheme::Http => "http",
            Scheme::Https => "https",
            Scheme::Socks5 => "socks5",
        };
        write!(f, "{scheme}://{}", authority(&self.host, self.port))
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
