//! Determines the address of a client behind a reverse proxy from the `X-Forwarded-For` and
//! `Forwarded` (RFC 7239) headers.
//!
//! Clients can set these headers themselves, so they are only honored on connections from a trusted
//! proxy (`--trusted-proxy`). Each proxy appends the address from which it received the request.
//! The client address is the rightmost address that does not belong to a trusted proxy. Anything to
//! its left could be spoofed and is ignored.
//!
//! Most proxies set only one of the two headers and pass the other through unchanged, which leaves
//! it open to spoofing. For this reason, a request is rejected if the two headers disagree.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, header::FORWARDED};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use meetpoint_proto::addr;

use super::problem::{Problem, ProblemCode};
use crate::net::trusted_proxies::TrustedProxies;

const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
/// Proxy chains are short, but a client can write as many addresses as fit into a request's head.
const MAX_HOPS: usize = 32;

/// Marks a request that has a forwarding header, but does not come from a trusted proxy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UntrustedProxy;

/// Why the client's address is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ForwardedError {
    /// The hop that would decide is not a valid address.
    Malformed,
    /// More addresses than a chain of proxies has.
    TooLong,
    /// X-Forwarded-For and Forwarded name different clients.
    Contradiction,
}

impl fmt::Display for ForwardedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "invalid address in the X-Forwarded-For or Forwarded header",
            Self::TooLong => "too many addresses in the X-Forwarded-For or Forwarded header (limit 32)",
            Self::Contradiction => {
                "the X-Forwarded-For and Forwarded headers specify different client addresses"
            }
        })
    }
}

/// The client's address. The port is 0 if the proxy did not give it.
fn client(
    proxies: &TrustedProxies,
    peer: SocketAddr,
    headers: &HeaderMap,
) -> Result<SocketAddr, ForwardedError> {
    if !proxies.has(peer.ip()) {
        if is_forwarded(headers) {
            proxies.note_unnamed(peer.ip());
        }
        return Ok(peer);
    }
    let by_list = last_untrusted_hop(proxies, &in_lists(headers)?)?;
    let by_elements = last_untrusted_hop(proxies, &in_elements(headers)?)?;
    match (by_list, by_elements) {
        (None, None) => Ok(peer),
        (Some(client), None) | (None, Some(client)) => Ok(client),
        (Some(a), Some(b)) if a.ip() == b.ip() => Ok(if a.port() == 0 { b } else { a }),
        (Some(_), Some(_)) => Err(ForwardedError::Contradiction),
    }
}

fn is_forwarded(headers: &HeaderMap) -> bool {
    headers.contains_key(X_FORWARDED_FOR) || headers.contains_key(FORWARDED)
}

/// The client of a trusted proxy by X-Forwarded-For alone. `None` if that header is malformed.
pub(crate) fn by_forwarded_for(
    proxies: &TrustedProxies,
    proxy: SocketAddr,
    headers: &HeaderMap,
) -> Option<SocketAddr> {
    Some(last_untrusted_hop(proxies, &in_lists(headers).ok()?).ok()?.unwrap_or(proxy))
}

/// Searching from the end, the first hop that is not a trusted proxy. If all are trusted, the first hop.
fn last_untrusted_hop(proxies: &TrustedProxies, hops: &[&str]) -> Result<Option<SocketAddr>, ForwardedError> {
    let mut furthest = None;
    for hop in hops.iter().rev() {
        let hop = address(hop).ok_or(ForwardedError::Malformed)?;
        furthest = Some(hop);
        if !proxies.has(hop.ip()) {
            break;
        }
    }
    Ok(furthest)
}

/// The entries of X-Forwarded-For, unparsed.
fn in_lists(headers: &HeaderMap) -> Result<Vec<&str>, ForwardedError> {
    let mut hops = Vec::new();
    for line in headers.get_all(X_FORWARDED_FOR) {
        hops.extend(text(line)?.split(',').take(MAX_HOPS + 1));
        if hops.len() > MAX_HOPS {
            return Err(ForwardedError::TooLong);
        }
    }
    Ok(hops)
}

/// The `for` parameters of Forwarded (RFC 7239), unparsed.
fn in_elements(headers: &HeaderMap) -> Result<Vec<&str>, ForwardedError> {
    let mut hops = Vec::new();
    for line in headers.get_all(FORWARDED) {
        let mut rest = text(line)?;
        let mut said = None;
        loop {
            let (name, after) = rest.split_once('=').ok_or(ForwardedError::Malformed)?;
            let (value, after) = value(after).ok_or(ForwardedError::Malformed)?;
            if name.trim().eq_ignore_ascii_case("for") && said.replace(value).is_some() {
                return Err(ForwardedError::Malformed);
            }
            let (is_end, is_last) = match after.bytes().next() {
                None => (true, true),
                Some(b',') => (true, false),
                Some(b';') => (false, false),
                Some(_) => return Err(ForwardedError::Malformed),
            };
            if is_end {
                // An element without `for` is still a hop, so it can't be skipped.
                hops.push(said.take().ok_or(ForwardedError::Malformed)?);
            }
            if hops.len() > MAX_HOPS {
                return Err(ForwardedError::TooLong);
            }
            if is_last {
                break;
            }
            rest = &after[1..];
        }
    }
    Ok(hops)
}

/// Splits off a token or a quoted string (RFC 9110, section 5.6), and returns it with the rest. An address needs no escapes, so they
/// are skipped but not decoded, and a string with escapes is no valid address.
fn value(text: &str) -> Option<(&str, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text.find([',', ';']).unwrap_or(text.len());
        let (token, rest) = text.split_at(end);
        return (!token.contains('"')).then_some((token.trim_end(), rest));
    };
    let mut is_escaped = false;
    let is_end = |byte: u8| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    };
    let end = quoted.bytes().position(is_end)?;
    Some((&quoted[..end], quoted[end + 1..].trim_start()))
}

fn text(line: &HeaderValue) -> Result<&str, ForwardedError> {
    line.to_str().map_err(|_| ForwardedError::Malformed)
}

/// `192.0.2.7`, `192.0.2.7:80`, `2001:db8::7`, `[2001:db8::7]`, `[2001:db8::7]:80`.
fn address(text: &str) -> Option<SocketAddr> {
    let text = text.trim();
    let bracketed = || text.strip_prefix('[')?.strip_suffix(']')?.parse::<Ipv6Addr>().ok();
    let ip = text.parse::<IpAddr>().ok().or_else(|| bracketed().map(IpAddr::V6));
    let addr = ip.map(|ip| SocketAddr::new(ip, 0)).or_else(|| text.parse().ok())?;
    Some(addr::unmap(addr))
}

/// Replaces the connection's address by the client's.
pub(crate) async fn resolve(
    State(proxies): State<Arc<TrustedProxies>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    match client(&proxies, addr::unmap(peer), request.headers()) {
        Ok(client) => {
            if !proxies.has(peer.ip()) && is_forwarded(request.headers()) {
                request.extensions_mut().insert(UntrustedProxy);
            }
            request.extensions_mut().insert(ConnectInfo(client));
            next.run(request).await
        }
        Err(unclear) => Problem::new(ProblemCode::BadForwarded, unclear.to_string()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::warning::Warning;

    const PROXY: &str = "10.0.0.1:4000";
    const STRANGER: &str = "20.0.0.9:4000";

    fn check(peer: &str, headers: &[(&HeaderName, &str)], expect: Result<&str, ForwardedError>) {
        let proxies =
            TrustedProxies::new(vec!["10.0.0.0/8".parse().unwrap(), "2001:db8::/32".parse().unwrap()]);
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_str(value).unwrap());
        }
        let client = client(&proxies, peer.parse().unwrap(), &map).map(|client| client.to_string());
        assert_eq!(client.as_deref(), expect.as_ref().copied(), "{peer} {headers:?}");
    }

    #[test]
    fn headers_of_untrusted_peers_are_ignored() {
        check(STRANGER, &[], Ok(STRANGER));
        check(STRANGER, &[(&X_FORWARDED_FOR, "30.0.0.1")], Ok(STRANGER));
        check(STRANGER, &[(&FORWARDED, "for=30.0.0.1")], Ok(STRANGER));
        check(STRANGER, &[(&X_FORWARDED_FOR, "nonsense")], Ok(STRANGER));
        check(PROXY, &[], Ok(PROXY));
        check("[::ffff:10.0.0.1]:4000", &[(&X_FORWARDED_FOR, "30.0.0.1")], Ok("30.0.0.1:0"));
    }

    #[test]
    fn unconfigured_proxy_causes_a_warning() {
        let check = |peer: &str, header: Option<&HeaderName>, expect: Option<&str>| {
            let proxies = TrustedProxies::new(vec!["10.0.0.1/32".parse().unwrap()]);
            let mut headers = HeaderMap::new();
            headers.extend(header.map(|name| (name.clone(), HeaderValue::from_static("for=30.0.0.1"))));
            let _ = client(&proxies, peer.parse().unwrap(), &headers);
            let expect = expect.map(|ip| Warning::UnnamedProxy(ip.parse().unwrap()));
            assert_eq!(proxies.warning(), expect, "{peer} {header:?}");
        };
        check("127.0.0.1:4000", Some(&X_FORWARDED_FOR), Some("127.0.0.1"));
        check("[::ffff:172.17.0.1]:4000", Some(&FORWARDED), Some("172.17.0.1"));
        check("127.0.0.1:4000", None, None);
        check(PROXY, Some(&FORWARDED), None);
        // Any client can send this header.
        check(STRANGER, Some(&X_FORWARDED_FOR), None);
    }

    #[test]
    fn client_is_the_last_untrusted_hop() {
        let x = |text: &str, expect| check(PROXY, &[(&X_FORWARDED_FOR, text)], expect);
        x("30.0.0.1", Ok("30.0.0.1:0"));
        x("1.1.1.1, 30.0.0.1", Ok("30.0.0.1:0"));
        x("1.1.1.1,30.0.0.1,10.0.0.7, 10.9.9.9", Ok("30.0.0.1:0"));
        x("<script>, 30.0.0.1", Ok("30.0.0.1:0"));
        x("10.0.0.5, 10.0.0.6", Ok("10.0.0.5:0"));
        x("30.0.0.1:55", Ok("30.0.0.1:55"));
        x("2a00::7", Ok("[2a00::7]:0"));
        x("[2a00::7]", Ok("[2a00::7]:0"));
        x("[2a00::7]:55", Ok("[2a00::7]:55"));
        x("30.0.0.1, 2001:db8::1", Ok("30.0.0.1:0"));
        x("::ffff:30.0.0.1", Ok("30.0.0.1:0"));
        x("::ffff:10.0.0.2", Ok("10.0.0.2:0"));
        check(PROXY, &[(&X_FORWARDED_FOR, "1.1.1.1"), (&X_FORWARDED_FOR, "30.0.0.1")], Ok("30.0.0.1:0"));
        for unclear in [
            "",
            "unknown",
            "30.0.0.1,",
            "30.0.0.1, unknown",
            "30.0.0",
            "1.1.1.1, x, 10.0.0.2",
            "30.0.0.1 40.0.0.1",
        ] {
            x(unclear, Err(ForwardedError::Malformed));
        }
        x(&["10.0.0.2"; MAX_HOPS + 1].join(","), Err(ForwardedError::TooLong));
    }

    #[test]
    fn forwarded_header_is_parsed_by_rfc_7239() {
        let f = |text: &str, expect| check(PROXY, &[(&FORWARDED, text)], expect);
        f("for=30.0.0.1", Ok("30.0.0.1:0"));
        f("For=30.0.0.1;proto=https;by=10.0.0.1", Ok("30.0.0.1:0"));
        f("proto=https ; for=\"30.0.0.1:55\" ; host=\"a,for=1.1.1.1\"", Ok("30.0.0.1:55"));
        f("for=\"[2a00::7]:55\", for=10.0.0.2", Ok("[2a00::7]:55"));
        f("for=1.1.1.1, for=30.0.0.1, for=10.0.0.2", Ok("30.0.0.1:0"));
        f("for=_hidden, for=30.0.0.1", Ok("30.0.0.1:0"));
        f("for=\"a\\\"b,c\", for=30.0.0.1", Ok("30.0.0.1:0"));
        for unclear in [
            "",
            "for",
            "for=",
            "for=unknown",
            "proto=https",
            "for=30.0.0.1,",
            "for=30.0.0.1;",
            "for=\"30.0.0.1",
            "for=30.0.0.1\"",
            "for=\"30.0.0.1\"x",
            "for=1.1.1.1;for=30.0.0.1",
            "for=30.0.0.1, proto=https",
            "for=\", for=30.0.0.1",
        ] {
            f(unclear, Err(ForwardedError::Malformed));
        }
        f(&["for=10.0.0.2"; MAX_HOPS + 1].join(","), Err(ForwardedError::TooLong));
    }

    #[test]
    fn two_headers_have_to_agree() {
        let both = |x: &str, f: &str, expect| check(PROXY, &[(&X_FORWARDED_FOR, x), (&FORWARDED, f)], expect);
        both("30.0.0.1", "for=30.0.0.1", Ok("30.0.0.1:0"));
        both("30.0.0.1", "for=\"30.0.0.1:7\"", Ok("30.0.0.1:7"));
        both("30.0.0.1", "for=40.0.0.1", Err(ForwardedError::Contradiction));
        both("30.0.0.1", "nonsense", Err(ForwardedError::Malformed));
    }
}
