//! Server discovery using DNS SRV records (RFC 2782).
//!
//! The records are looked up periodically for as long as the node runs, because the servers that
//! were listed at startup may be gone by the time the node needs them. Once a server is no longer
//! listed, the node makes no new connections to it.
//!
//! If a lookup fails or returns no records, the node keeps its current list of servers, which
//! protects it against broken or filtered DNS. A domain can explicitly declare that it has no
//! servers by publishing a record with the target `.`.
//!
//! DNS responses are not authenticated. A discovered server must therefore present a certificate
//! for the domain that was queried, or a key that matches a pinned fingerprint (RFC 6125,
//! section 6.4).

use std::fmt;
use std::time::Duration;

use meetpoint_proto::seed::Host;
use meetpoint_srv::{LookUpError, Resolver, Target};
use parking_lot::Mutex;
use thiserror::Error;

use super::{FoundSeed, Search, SeedSource, Seeds, ServerError, SourceError};
use crate::network::egress::{Blocked, Egress};
use crate::server::url::ServerUrl;

/// How often a domain is looked up again while the node has a server.
const LOOK_UP_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Why a domain's servers are not known.
#[derive(Debug, Error)]
pub(crate) enum DomainError {
    /// The node must not ask this machine's name servers.
    #[error(transparent)]
    Blocked(#[from] Blocked),
    /// No answer, or none that names a server.
    #[error(transparent)]
    LookUp(#[from] LookUpError),
}

/// The servers of one look-up, each with its weight, in the order in which they are to be tried.
pub(crate) type Named = Vec<(FoundSeed, u16)>;

/// A source that discovers servers from the SRV records at `_meetpoint._tcp.DOMAIN` (RFC 2782).
///
/// The records are looked up every five minutes by default, and every 15 seconds while the node is
/// disconnected. If a server is removed from the records, the node stops trying to connect to it.
///
/// Each server must present either a certificate that is valid for the domain itself, or a key that
/// matches a fingerprint given to the node.
///
/// Requires the `dns` feature.
#[derive(Clone)]
pub struct Dns {
    domain: String,
    insecure_http: bool,
    interval: Duration,
    /// Asked instead of the machine's name servers.
    #[cfg(test)]
    resolver: Option<Resolver>,
}

impl fmt::Debug for Dns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dns").field("domain", &self.domain).finish_non_exhaustive()
    }
}

impl Dns {
    /// Creates a source for `domain`, which must not include the `_meetpoint._tcp` prefix.
    ///
    /// # Errors
    ///
    /// Returns [`ServerError::Domain`] if `domain` is not a valid DNS name.
    pub fn new(domain: impl Into<String>) -> Result<Self, ServerError> {
        let domain = domain.into();
        if !matches!(domain.parse(), Ok(Host::Dns(_))) {
            return Err(ServerError::Domain { given: domain });
        }
        Ok(Self {
            domain,
            insecure_http: false,
            interval: LOOK_UP_INTERVAL,
            #[cfg(test)]
            resolver: None,
        })
    }

    /// Sets the interval between lookups. The default is five minutes.
    #[must_use]
    pub fn interval(mut self, interval: Duration) -> Self {
        self.interval = interval;
        self
    }

    /// Sets whether discovered servers get `http` URLs instead of `https` URLs.
    ///
    /// The default is `false`. To connect to another machine over plain HTTP, the node also needs
    /// [`Builder::insecure_http`](crate::Builder::insecure_http).
    #[must_use]
    pub fn insecure_http(mut self, allow: bool) -> Self {
        self.insecure_http = allow;
        self
    }

    pub(crate) fn domain(&self) -> &str {
        &self.domain
    }

    /// Looks the domain's servers up.
    ///
    /// # Errors
    /// [`DomainError`]; nothing was asked if the node must not ask.
    pub(crate) async fn look_up(&self, egress: &Egress) -> Result<Named, DomainError> {
        egress.check_look_up()?;
        #[cfg(test)]
        if let Some(resolver) = &self.resolver {
            return Ok(self.named(resolver.targets(&self.domain).await?));
        }
        Ok(self.named(Resolver::system()?.targets(&self.domain).await?))
    }

    fn named(&self, targets: Vec<Target>) -> Named {
        let seed = |Target { rank, host, port }| {
            let url = ServerUrl::of_host(!self.insecure_http, host, port);
            let tls_name = Some(self.domain.trim_end_matches('.').to_owned());
            (FoundSeed { priority: rank.priority, tls_name, ..FoundSeed::new(url.to_string()) }, rank.weight)
        };
        targets.into_iter().map(seed).collect()
    }
}

impl SeedSource for Dns {
    fn label(&self) -> String {
        format!("DNS of {}", self.domain)
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            loop {
                let found = self.look_up(seeds.egress()).await;
                if matches!(found, Err(DomainError::LookUp(LookUpError::NotOffered))) {
                    seeds.replace(Vec::new()).await;
                }
                seeds.replace(found.map_err(SourceError::new)?).await;
                seeds.pause(self.interval).await;
            }
        })
    }
}

/// A domain that was looked up when the node started.
#[derive(Debug)]
pub(crate) struct Watched {
    dns: Dns,
    /// The answer from the node's start, until it has been reported.
    answer: Mutex<Option<Named>>,
}

impl Watched {
    /// If there was no answer, the domain is looked up again at once.
    pub(crate) fn new(dns: Dns, answer: Option<Named>) -> Self {
        Self { dns, answer: Mutex::new(answer) }
    }
}

impl SeedSource for Watched {
    fn label(&self) -> String {
        self.dns.label()
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            let answer = self.answer.lock().take();
            if let Some(named) = answer {
                seeds.replace(named).await;
                seeds.pause(self.dns.interval).await;
            }
            self.dns.search(seeds).await
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use meetpoint_srv::testing::NameServer;
    use meetpoint_test_support::binary::STEP_TIMEOUT;
    use tokio::time::timeout;

    use super::*;
    use crate::sources::{SeedChange, Sources};

    const LOOK_UP_INTERVAL: Duration = Duration::from_millis(100);

    fn dns(names: &NameServer) -> Dns {
        Dns { resolver: Some(names.resolver()), ..Dns::new("example.org").unwrap() }
            .interval(LOOK_UP_INTERVAL)
    }

    /// New servers, changed ranks and withdrawn servers are told, whether the first answer is the source's own or that of the
    /// node's start.
    #[tokio::test]
    async fn a_domain_is_looked_up_again() {
        for is_known in [false, true] {
            let names = NameServer::start(&[(10, 3, 8080, "one.example.net.")]).await;
            let dns = dns(&names);
            let answer = if is_known { Some(dns.look_up(&Egress::default()).await.unwrap()) } else { None };
            let source = Watched::new(dns, answer);
            let mut sources = Sources::start(&[Arc::new(source)], &Arc::new(Egress::default()));
            let mut next = async || match timeout(STEP_TIMEOUT, sources.next()).await.unwrap().unwrap().change
            {
                SeedChange::Found { seed, weight } => {
                    assert_eq!(seed.tls_name.as_deref(), Some("example.org"));
                    (seed.address, Some((seed.priority, weight)))
                }
                SeedChange::Withdrawn { address } => (address, None),
            };
            let one = |rank| ("https://one.example.net:8080".to_owned(), rank);
            let two = |rank| ("https://two.example.net:443".to_owned(), rank);
            assert_eq!(next().await, one(Some((10, 3))));
            names.set(&[(10, 3, 8080, "one.example.net."), (20, 0, 443, "two.example.net.")]);
            assert_eq!(next().await, two(Some((20, 0))));
            names.set(&[(30, 3, 8080, "one.example.net."), (20, 0, 443, "two.example.net.")]);
            assert_eq!(next().await, one(Some((30, 3))));
            names.set(&[(30, 3, 8080, "one.example.net.")]);
            assert_eq!(next().await, two(None));
            names.set(&[(30, 3, 8080, "one.example.net."), (20, 0, 443, "two.example.net.")]);
            assert_eq!(next().await, two(Some((20, 0))), "it is there again");
        }
    }

    #[test]
    fn domain_names_are_checked() {
        for (domain, good) in
            [("example.org", true), ("example.org.", true), ("10.0.0.1", false), ("", false), ("a b", false)]
        {
            assert_eq!(Dns::new(domain).is_ok(), good, "{domain}");
        }
    }
}
