//! The changes that the proxy makes to the heads of requests and responses. Path and query stay as they are, byte by byte.

use std::net::IpAddr;

use hyper::header::{
    ALT_SVC, CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, FORWARDED, HOST, HeaderName,
    HeaderValue, TE, TRANSFER_ENCODING, UPGRADE, VIA,
};
use hyper::http::{request, response};
use hyper::{HeaderMap, StatusCode, Uri, Version};

use crate::address::HostName;

/// Headers about one connection (RFC 9110, section 7.6.1), besides those that `Connection` names.
const HOP_BY_HOP: [&str; 9] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "proxy-authenticate",
    "proxy-authorization",
    "te",
    "transfer-encoding",
    "upgrade",
    "http2-settings",
];
/// Headers by which services learn a client's address from their proxy, and `Proxy`, which CGI turns into `HTTP_PROXY`.
const OF_PROXIES: [&str; 8] = [
    "forwarded",
    "x-forwarded",
    "x-real-ip",
    "x-client-ip",
    "client-ip",
    "true-client-ip",
    "cf-connecting-ip",
    "proxy",
];
const X_FORWARDED: &str = "x-forwarded-";
const X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const X_FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const X_FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const X_REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// The name that a request is for, and its authority as the visitor wrote it. `None` if it has none, or several.
pub(super) fn host<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<(HostName, &'a str)> {
    let mut hosts = headers.get_all(HOST).iter();
    let authority = match (uri.authority(), hosts.next(), hosts.next()) {
        (Some(authority), ..) => authority.as_str(),
        (None, Some(host), None) => host.to_str().ok()?,
        _ => return None,
    };
    let (name, port) = authority.split_once(':').unwrap_or((authority, "443"));
    let is_port = port.bytes().all(|byte| byte.is_ascii_digit());
    Some((name.parse().ok().filter(|_| is_port)?, authority))
}

/// Whether a request is one of gRPC, whose services speak only HTTP/2.
pub(super) fn is_grpc(head: &request::Parts) -> bool {
    let rest =
        head.headers.get(CONTENT_TYPE).and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
    head.version == Version::HTTP_2 && rest.is_some_and(|rest| !rest.starts_with(b"-web"))
}

/// Whether a proxy says that the visitor has used this scheme.
pub(super) fn is_forwarded_from(headers: &HeaderMap, scheme: &str) -> bool {
    tokens(headers, X_FORWARDED_PROTO).next().is_some_and(|token| is(token, scheme))
}

/// Joins the cookies that HTTP/2 sends one by one (RFC 9113, section 8.2.3).
pub(super) fn join_cookies(headers: &mut HeaderMap) {
    if headers.get_all(COOKIE).iter().nth(1).is_some() {
        let cookies: Vec<&[u8]> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
        set(headers, COOKIE, &cookies.join(&b"; "[..]));
    }
}

/// Rewrites a visitor's request for the service. `host` replaces the public authority in `Host`.
pub(super) fn for_service(head: &mut request::Parts, visitor: IpAddr, authority: &str, host: Option<&str>) {
    let headers = &mut head.headers;
    let wants_upgrade =
        head.version == Version::HTTP_11 && tokens(headers, CONNECTION).any(|token| is(token, "upgrade"));
    // After an upgrade to HTTP/2 the visitor could send the service any headers.
    let is_allowed = !tokens(headers, UPGRADE).any(|token| is(token, "h2c"));
    let upgrade = headers.get(UPGRADE).filter(|_| wants_upgrade && is_allowed).cloned();
    let takes_trailers = tokens(headers, TE).any(|token| is(token, "trailers"));
    remove_for_next_hop(headers, is_of_proxies);
    if takes_trailers && upgrade.is_none() {
        headers.insert(TE, HeaderValue::from_static("trailers"));
        headers.insert(CONNECTION, HeaderValue::from_static("TE"));
    }
    restore_upgrade(headers, upgrade);
    let via = match head.version {
        Version::HTTP_10 => "1.0 meetpoint",
        Version::HTTP_2 => "2 meetpoint",
        _ => "1.1 meetpoint",
    };
    headers.append(VIA, HeaderValue::from_static(via));
    let address = visitor.to_string();
    let node = if visitor.is_ipv6() { &format!("\"[{address}]\"") } else { &address };
    set(headers, HOST, host.unwrap_or(authority).as_bytes());
    set(headers, X_FORWARDED_FOR, address.as_bytes());
    set(headers, X_REAL_IP, address.as_bytes());
    set(headers, X_FORWARDED_HOST, authority.as_bytes());
    headers.insert(X_FORWARDED_PROTO, HeaderValue::from_static("https"));
    set(headers, FORWARDED, ["for=", node, ";host=\"", authority, "\";proto=https"].concat().as_bytes());
}

/// Rewrites a service's response for the visitor.
pub(super) fn for_visitor(head: &mut response::Parts) {
    let has_upgrade = matches!(head.status, StatusCode::SWITCHING_PROTOCOLS | StatusCode::UPGRADE_REQUIRED);
    let upgrade = head.headers.get(UPGRADE).filter(|_| has_upgrade).cloned();
    // `Alt-Svc` names ports of the service's machine.
    remove_for_next_hop(&mut head.headers, |name| name == ALT_SVC);
    restore_upgrade(&mut head.headers, upgrade);
    head.version = Version::HTTP_11;
}

/// Removes the headers about the previous connection, and those that are `unwanted`.
fn remove_for_next_hop(headers: &mut HeaderMap, unwanted: impl Fn(&str) -> bool) {
    label_codings(headers);
    // The length that came with a chunked body is not that of the body (RFC 9112, section 6.3).
    let is_chunked = headers.contains_key(TRANSFER_ENCODING);
    let named: Vec<&str> = tokens(headers, CONNECTION).collect();
    let is_removed = |name: &str| {
        HOP_BY_HOP.contains(&name)
            || named.iter().any(|token| is(token, name))
            || is_chunked && name == CONTENT_LENGTH
            || unwanted(name)
    };
    let removed: Vec<HeaderName> = headers.keys().filter(|name| is_removed(name.as_str())).cloned().collect();
    for name in removed {
        headers.remove(name);
    }
}

/// Moves transfer codings such as gzip to `Content-Encoding`: the proxy decodes only `chunked`, and HTTP/2 has no transfer codings.
fn label_codings(headers: &mut HeaderMap) {
    let remains = |coding: &&str| !["", "chunked", "identity"].iter().any(|word| is(coding, word));
    let codings: Vec<&str> = tokens(headers, TRANSFER_ENCODING).filter(remains).collect();
    if !codings.is_empty() {
        let all = tokens(headers, CONTENT_ENCODING).chain(codings).collect::<Vec<_>>().join(", ");
        set(headers, CONTENT_ENCODING, all.as_bytes());
    }
}

fn restore_upgrade(headers: &mut HeaderMap, upgrade: Option<HeaderValue>) {
    if let Some(protocol) = upgrade {
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, protocol);
    }
}

/// CGI and its heirs read `_` in a name as `-`.
fn is_of_proxies(name: &str) -> bool {
    if name.contains('_') {
        return is_of_proxies(&name.replace('_', "-"));
    }
    name.starts_with(X_FORWARDED) || OF_PROXIES.contains(&name)
}

fn tokens(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

fn is(token: &str, word: &str) -> bool {
    token.eq_ignore_ascii_case(word)
}

/// Sets a header whose value was checked before, or is made of such values.
fn set(headers: &mut HeaderMap, name: HeaderName, value: &[u8]) {
    if let Ok(value) = HeaderValue::from_bytes(value) {
        headers.insert(name, value);
    }
}

#[cfg(test)]
mod tests {
    use hyper::Request;

    use super::*;

    fn head(uri: &str, headers: &[(&str, &str)]) -> request::Parts {
        let request =
            headers.iter().fold(Request::get(uri), |request, (name, value)| request.header(*name, *value));
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn request_names_one_host() {
        for (uri, hosts, expect) in [
            ("/", &["A.Test.:8443"][..], Some("a.test")),
            ("https://a.test/", &["b.test"], Some("a.test")),
            ("/", &["a.test", "b.test"], None),
            ("/", &["a.test:1\";for=10.0.0.1"], None),
            ("https://b.test@a.test/", &[], None),
            ("/", &[], None),
        ] {
            let head = head(uri, &hosts.iter().map(|host| ("host", *host)).collect::<Vec<_>>());
            assert_eq!(
                host(&head.uri, &head.headers).as_ref().map(|(name, _)| name.as_str()),
                expect,
                "{hosts:?}"
            );
        }
    }

    #[test]
    fn visitor_can_neither_set_nor_remove_the_headers_about_itself() {
        let mut head = head(
            "/",
            &[
                ("connection", "Upgrade, X-Forwarded-For, x-hop"),
                ("upgrade", "h2c"),
                ("x-hop", "1"),
                ("x_forwarded_for", "10.0.0.1"),
                ("x-forwarded-user", "admin"),
                ("forwarded", "for=10.0.0.1"),
                ("x_own", "kept"),
            ],
        );
        for_service(&mut head, "2001:db8::1".parse().unwrap(), "a.test:8443", Some("localhost"));
        let mut lines: Vec<String> =
            head.headers.iter().map(|(name, value)| format!("{name}: {}", value.to_str().unwrap())).collect();
        lines.sort();
        let expect = [
            "forwarded: for=\"[2001:db8::1]\";host=\"a.test:8443\";proto=https",
            "host: localhost",
            "via: 1.1 meetpoint",
            "x-forwarded-for: 2001:db8::1",
            "x-forwarded-host: a.test:8443",
            "x-forwarded-proto: https",
            "x-real-ip: 2001:db8::1",
            "x_own: kept",
        ];
        assert_eq!(lines, expect);
    }
}
