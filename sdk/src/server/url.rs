//! Parsing and formatting of rendezvous server URLs.

use std::net::IpAddr;

use meetpoint_io::http;
use meetpoint_proto::SeedAddr;
use meetpoint_proto::seed::Host;
use thiserror::Error;

/// Servers that one node may know: as many as a round may reasonably take.
pub(crate) const MAX_SERVERS: usize = 32;

/// The validated URL of a rendezvous server.
///
/// Create one by parsing a string of the form `http://HOST[:PORT]` or `https://HOST[:PORT]`. The
/// port defaults to 80 for `http` and 443 for `https`. The URL must not contain credentials, a
/// path, a query or a fragment.
///
/// # Examples
///
/// ```
/// let url: meetpoint::ServerUrl = "https://rendezvous.example".parse()?;
/// assert_eq!(url.authority(), "rendezvous.example:443");
/// # Ok::<(), meetpoint::UrlError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerUrl {
    pub(crate) tls: bool,
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// The error returned when a string cannot be parsed as a [`ServerUrl`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}; expected http://HOST:PORT or https://HOST:PORT")]
pub struct UrlError(&'static str);

impl UrlError {
    pub(crate) fn new(what: &'static str) -> Self {
        Self(what)
    }
}

impl std::str::FromStr for ServerUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let uri: http::Uri = text.parse().map_err(|_| UrlError("not a URL"))?;
        // The parser passes it over.
        if text.contains('#') {
            return Err(UrlError("URL must not contain a fragment"));
        }
        let tls = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            Some(_) => return Err(UrlError("unsupported scheme")),
            None => return Err(UrlError("missing scheme")),
        };
        let authority = uri.authority().ok_or(UrlError("missing host"))?;
        if authority.as_str().contains('@') {
            return Err(UrlError("URL must not contain a username or password"));
        }
        if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
            return Err(UrlError("URL must not contain a path or query"));
        }
        let host = authority.host();
        let port = match authority.as_str().strip_prefix(host).and_then(|rest| rest.strip_prefix(':')) {
            Some(digits) => digits.parse().ok().filter(|port| *port != 0),
            None => Some(if tls { 443 } else { 80 }),
        };
        let port = port.ok_or(UrlError("port must be a number from 1 to 65535"))?;
        let host = host.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')).unwrap_or(host);
        if host.is_empty() {
            return Err(UrlError("missing host"));
        }
        Ok(Self { tls, host: host.to_owned(), port })
    }
}

impl std::fmt::Display for ServerUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}", if self.tls { "https" } else { "http" }, self.authority())
    }
}

impl ServerUrl {
    /// The URL of a seed. It has plain HTTP only on this machine, unless the user allows more.
    pub(crate) fn of_seed(seed: &SeedAddr, insecure_http: bool) -> Self {
        let host = match &seed.host {
            Host::Ip(ip) => ip.to_string(),
            Host::Dns(name) => name.clone(),
        };
        let plain = Self::of_host(false, host, seed.port);
        Self { tls: !plain.is_loopback() && !insecure_http, ..plain }
    }

    /// The URL of another server of this one's cluster, with the same scheme.
    pub(crate) fn sibling(&self, seed: &SeedAddr) -> Self {
        Self { tls: self.tls, ..Self::of_seed(seed, false) }
    }

    /// Whether the URL names this machine by `localhost` or a loopback address.
    pub(crate) fn is_loopback(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost")
            || self.host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
    }

    /// A URL from parts that are already checked.
    pub(crate) fn of_host(tls: bool, host: String, port: u16) -> Self {
        Self { tls, host, port }
    }

    /// Returns the host and port as `HOST:PORT`, suitable for an HTTP `Host` header.
    ///
    /// An IPv6 address is enclosed in square brackets.
    #[must_use]
    pub fn authority(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed_or_rejected() {
        let cases = [
            ("http://a.example:8080", Ok("http://a.example:8080")),
            ("https://a.example/", Ok("https://a.example:443")),
            ("http://a.example", Ok("http://a.example:80")),
            ("https://[2606:4700::1]:8443", Ok("https://[2606:4700::1]:8443")),
            ("http://127.0.0.1:1", Ok("http://127.0.0.1:1")),
            ("ftp://a.example", Err("unsupported scheme")),
            ("ws://a.example", Err("unsupported scheme")),
            ("a.example:8080", Err("")),
            ("a.example", Err("missing scheme")),
            ("/v1/control", Err("missing scheme")),
            ("https://a.example#x", Err("fragment")),
            ("http://", Err("")),
            ("http://a.example:0", Err("port must be")),
            ("http://a.example:65536", Err("port must be")),
            ("http://a.example:", Err("port must be")),
            ("http://u:p@a.example:1", Err("username or password")),
            ("http://a.example:1/path", Err("path or query")),
            ("http://a.example:1?q", Err("path or query")),
            ("http://a b", Err("")),
            ("", Err("")),
        ];
        for (text, expect) in cases {
            match (text.parse::<ServerUrl>(), expect) {
                (Ok(url), Ok(expect)) => assert_eq!(url.to_string(), expect),
                (Err(error), Err(expect)) => {
                    let error = error.to_string();
                    assert!(error.contains(expect) && error.contains("expected http://HOST:PORT"), "{error}");
                }
                (got, _) => panic!("{text:?}: {got:?}"),
            }
        }
    }
}
