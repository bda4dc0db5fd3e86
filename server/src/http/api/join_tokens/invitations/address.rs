//! Determines the server URL to put in an invitation and the TLS key the invited machine should
//! pin.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::header::HOST;
use axum::http::uri::Authority;
use futures_util::future::join_all;
use meetpoint_io::dial::Dial;
use meetpoint_proto::host_proof::parse_host;
use meetpoint_proto::id::Fingerprint;
use meetpoint_relay::machine_ips;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use sha2::{Digest as _, Sha256};
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::http::App;
use crate::http::control::host_proof::{Owner, owner};
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::net::unverified_tls::unverified_connector;
use crate::service::Cluster;
use crate::store::seeds::SeedRow;
use crate::types::invitation::ServerAddress;

/// Timeout for resolving the seeds, and for seeing the certificate at the URL.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const HTTPS_PORT: u16 = 443;

/// The host and the port of a URL with `https`.
#[derive(Debug, PartialEq, Eq)]
struct Endpoint {
    /// A name or an address, without brackets.
    host: String,
    port: u16,
}

impl Endpoint {
    /// Parses `HOST[:PORT]`. The host becomes part of a command line, so it has to be a plain name or an address.
    fn parse(text: &str) -> Option<Self> {
        let authority = text.parse::<Authority>().ok()?;
        let port = match text.strip_prefix(authority.host())? {
            "" => HTTPS_PORT,
            port => port.strip_prefix(':')?.parse().ok().filter(|port| *port != 0)?,
        };
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        ServerName::try_from(host).ok().map(|_| Self { host: host.to_owned(), port })
    }

    fn of_url(url: &str) -> Option<Self> {
        let rest = url.trim().to_ascii_lowercase();
        Self::parse(rest.strip_prefix("https://")?.trim_end_matches('/'))
    }

    fn url(&self) -> String {
        let Self { host, port } = self;
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        if *port == HTTPS_PORT { format!("https://{host}") } else { format!("https://{host}:{port}") }
    }

    /// Whether only the machine itself can use this host.
    fn is_local(&self) -> bool {
        let is_local_ip = |ip: IpAddr| ip.to_canonical().is_loopback() || ip.is_unspecified();
        let last_label = self.host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
        self.host.parse().is_ok_and(is_local_ip) || last_label.eq_ignore_ascii_case("localhost")
    }

    /// The fingerprint of the certificate that is shown here. No proxy is used: one that inspects
    /// TLS would show its own certificate, and the invitation would lose its pin.
    async fn fingerprint(&self) -> Option<Fingerprint> {
        let stream = Dial::new(&self.host, self.port).direct().await.ok()?;
        let name = ServerName::try_from(self.host.clone()).ok()?;
        let stream = unverified_connector().ok()?.connect(name, stream).await.ok()?;
        let certificate =
            ParsedCertificate::try_from(stream.get_ref().1.peer_certificates()?.first()?).ok()?;
        Some(Fingerprint::from_bytes(Sha256::digest(certificate.subject_public_key_info().as_ref()).into()))
    }
}

/// The server's address for an invitation: `url` if that is given, or else the best that the server knows.
pub(crate) async fn find(
    app: &App,
    cluster: &Cluster,
    url: Option<&str>,
    headers: &HeaderMap,
    own: Fingerprint,
) -> Result<ServerAddress, Problem> {
    let invalid = |why: &str| Problem::new(ProblemCode::Invalid, format!("url: {why}"));
    let endpoint = match url {
        Some(url) => {
            Endpoint::of_url(url).ok_or_else(|| invalid("expected https://HOST or https://HOST:PORT"))?
        }
        None => best(app, cluster, headers).await.ok_or_else(|| {
            invalid(
                "failed to find a server address that other machines can reach; specify a URL of \
                 the form https://HOST:PORT and make sure the server is listening on that address \
                 (`meetpoint serve --http`)",
            )
        })?,
    };

    // A command without a pin relies on the machine's certificate authorities. That is necessary
    // for a proxy, but would let a seed with a trusted certificate supply the installation script.
    let is_own_host = parse_host(&endpoint.host).is_some_and(|host| owner(app, &host) == Owner::Server);
    let shown = timeout(PROBE_TIMEOUT, endpoint.fingerprint()).await.ok().flatten();
    let pin = (!is_own_host || shown.is_none_or(|shown| shown == own)).then_some(own);
    Ok(ServerAddress { url: endpoint.url(), secure_url: endpoint.url(), pin })
}

/// A seed that leads to this server, else the host that the client has asked, else an address of this machine.
async fn best(app: &App, cluster: &Cluster, headers: &HeaderMap) -> Option<Endpoint> {
    let identity = &app.keys.seed_identity;
    let mut seeds: Vec<_> = cluster.seeds.iter().collect();
    seeds.sort_by_key(|seed| !seed.is_public);
    let if_own = |seed: &SeedRow| {
        let port = seed.addr.port;
        let endpoint = Endpoint::parse(&format!("{}:{port}", seed.addr.host));
        let routes_to_this_server = app.links.linker.sites.routes_to_this_server(cluster, seed);
        async move {
            if routes_to_this_server {
                return endpoint;
            }
            let endpoint = endpoint?;
            let addrs = timeout(PROBE_TIMEOUT, lookup_host((endpoint.host.clone(), port))).await;
            addrs.ok()?.ok()?.any(|addr| !addr.ip().is_loopback() && identity.is_at(addr)).then_some(endpoint)
        }
    };
    let seeds = join_all(seeds.into_iter().map(if_own)).await;
    let asked = headers.get(HOST).and_then(|host| Endpoint::parse(host.to_str().ok()?));
    let listening = machine_ips().into_iter().map(|ip| SocketAddr::new(ip, identity.http.port()));
    let listening = listening.filter(|addr| identity.is_at(*addr));
    let listening = listening.map(|addr| Endpoint { host: addr.ip().to_string(), port: addr.port() });
    seeds.into_iter().flatten().chain(asked).chain(listening).find(|endpoint| !endpoint.is_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_normalised_and_carry_nothing_for_a_shell() {
        for (url, expect) in [
            (" HTTPS://Meet.Example.org/ ", Some(("https://meet.example.org", false))),
            ("https://203.0.113.10:8080", Some(("https://203.0.113.10:8080", false))),
            ("https://[2001:db8::1]:443", Some(("https://[2001:db8::1]", false))),
            ("https://localhost.:8080", Some(("https://localhost.:8080", true))),
            ("https://[::1]:8080", Some(("https://[::1]:8080", true))),
            ("http://example.org", None),
            ("example.org", None),
            ("https://example.org:0", None),
            ("https://example.org:99999", None),
            ("https://example.org/path", None),
            ("https://user@example.org", None),
            ("https://a;b", None),
            ("https://$(a)", None),
            ("https://", None),
        ] {
            let found = Endpoint::of_url(url).map(|endpoint| (endpoint.url(), endpoint.is_local()));
            assert_eq!(found, expect.map(|(url, is_local)| (url.to_owned(), is_local)), "{url}");
        }
    }
}
