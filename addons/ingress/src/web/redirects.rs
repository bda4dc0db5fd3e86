//! Redirects that lead to a public address: the ingress's own, and those in which a service names its inner address.

use std::net::IpAddr;

use hyper::header::{CONTENT_LOCATION, HeaderValue, LOCATION};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Uri};
use meetpoint_proto::{AddressClass, addr};

use super::pages::Page;
use crate::address::HostName;
use crate::ingress::Ingress;
use crate::protocol::Publication;

/// The last labels of names that exist only in a local network.
const LOCAL_DOMAINS: [&str; 5] = ["local", "localdomain", "lan", "internal", "arpa"];

/// The answer to a request by plain HTTP.
pub(super) fn to_https(ingress: &Ingress, name: &HostName, uri: &Uri) -> Page {
    let target = uri.path_and_query().map(|target| target.as_str()).filter(|target| target.starts_with('/'));
    Page::Moved(format!("{}{}", ingress.url(name), target.unwrap_or("/")))
}

/// Replaces the service's own address in the head of a response by `public`, the authority that the visitor has asked for.
pub(super) fn make_public(headers: &mut HeaderMap, public: &str, publication: &Publication) {
    for name in [LOCATION, CONTENT_LOCATION] {
        if let Some(url) = headers.get(&name).and_then(|url| public_url(url, public, publication)) {
            headers.insert(name, url);
        }
    }
}

/// `None` if the URL leads elsewhere. Another port of `localhost` does: a login may end at a program on the visitor's machine.
fn public_url(url: &HeaderValue, public: &str, publication: &Publication) -> Option<HeaderValue> {
    let (scheme, rest) = str::from_utf8(url.as_bytes()).ok()?.split_once("//")?;
    let default_port = match scheme.to_ascii_lowercase().as_str() {
        "http:" | "" => 80,
        "https:" => 443,
        _ => return None,
    };
    let (named, target) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let named: Authority = named.parse().ok()?;
    let port = named.port_u16().unwrap_or(default_port);
    let parse = |text: Option<&str>| text?.parse::<Authority>().ok();
    let has_host = |own: &Authority| own.host().eq_ignore_ascii_case(named.host());
    let service = parse(publication.service.as_deref()).filter(|service| service.port_u16() == Some(port));
    let mut told = [Some(public), publication.host.as_deref()].into_iter().filter_map(parse).filter(has_host);
    let is_own = told.any(|told| service.is_some() || port == default_port || told.port_u16() == Some(port))
        || service.is_some_and(|service| has_host(&service) || is_local(named.host()));

    // The conversion from a string would reject a target that is not ASCII.
    is_own.then(|| format!("https://{public}{target}").into_bytes())?.try_into().ok()
}

fn is_local(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => {
            ip.is_unspecified()
                || matches!(addr::classify(ip), AddressClass::Loopback | AddressClass::Private)
        }
        Err(_) => host.rsplit_once('.').is_none_or(|(_, last)| LOCAL_DOMAINS.contains(&last)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Mode;

    #[test]
    fn only_the_services_own_address_is_replaced() {
        let publication = Publication {
            host: Some("inner.test".to_owned()),
            service: Some("box.test:3000".to_owned()),
            ..Publication::new("web".to_owned(), None, Mode::Https)
        };
        let replaced = |start| {
            public_url(
                &format!("{start}/ä//b?c").into_bytes().try_into().unwrap(),
                "a.test:8443",
                &publication,
            )
        };
        for own in [
            "http://a.test",
            "http://a.test:8443",
            "HTTP://A.test:3000",
            "https://inner.test",
            "//box.test:3000",
            "http://[::1]:3000",
            "http://0.0.0.0:3000",
            "http://nas.local:3000",
        ] {
            assert_eq!(replaced(own).expect(own), "https://a.test:8443/ä//b?c");
        }
        for other in [
            "",
            "/?next=http://a.test",
            "app://a.test",
            "http://localhost:4000",
            "http://localhost",
            "http://a.test:2222",
            "http://b.test:3000",
            "http://a.test@b.test",
        ] {
            assert_eq!(replaced(other), None, "{other}");
        }
    }
}
