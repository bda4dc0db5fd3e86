//! Discovery of Meetpoint servers using the DNS SRV records at `_meetpoint._tcp.DOMAIN` (RFC 2782).
//!
//! Nodes and servers share this crate, so they interpret the records in the same way. The targets
//! are ordered by [`meetpoint_proto::srv`].
//!
//! This is a separate crate for two reasons. The resolver requires Tokio and sockets, which
//! `meetpoint-proto` must not depend on. It also pulls in about 50 crates, which only applications
//! that use DNS discovery should have to build.
//!
//! DNS responses are not authenticated, so callers must verify the identity of a target by other
//! means when they connect to it.

use std::net::IpAddr;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::IntoName as _;
use hickory_resolver::proto::rr::rdata::SRV;
use hickory_resolver::system_conf::read_system_conf;
use meetpoint_proto::seed::Host;
use meetpoint_proto::srv::{self, Rank};
use thiserror::Error;

mod query;
#[cfg(target_os = "linux")]
mod resolv_conf;
#[cfg(feature = "testing")]
pub mod testing;

/// Service and protocol of a server's control port.
const SERVICE: &str = "_meetpoint._tcp";

/// Records that are read of one answer, and targets that are given of them, the first to try. A zone may list any
/// number; a node knows 32 servers.
const MAX_RECORDS: usize = 256;
const MAX_TARGETS: usize = 32;

/// Why a domain's servers are not known.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LookUpError {
    /// No answer.
    #[error("failed to look up {SERVICE}: {0}")]
    Dns(#[from] NetError),
    /// The domain has no such record.
    #[error("no SRV records found for {SERVICE}.{0}")]
    NoRecords(String),
    /// The domain has a record that says that it does not offer the service (RFC 2782: the target is a lone dot), or
    /// none of its targets is a host name.
    #[error("the domain's {SERVICE} records do not list any seeds")]
    NotOffered,
}

fn into_error(error: impl Into<NetError>) -> LookUpError {
    LookUpError::Dns(error.into())
}

/// A server that a domain names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The target's priority and weight.
    pub rank: Rank,
    /// The target's host name, in lower case and without a dot at its end.
    pub host: String,
    /// The target's control port.
    pub port: u16,
}

/// Asks name servers.
#[derive(Clone)]
pub struct Resolver {
    config: ResolverConfig,
    hosts: TokioResolver,
}

impl std::fmt::Debug for Resolver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Resolver")
    }
}

impl Resolver {
    /// Asks the name servers that this machine is configured to use. To be made anew for each look-up, since the machine
    /// may have moved to another network.
    ///
    /// # Errors
    /// [`LookUpError::Dns`] if the machine's configuration can't be read.
    pub fn system() -> Result<Self, LookUpError> {
        let settings = read_system_conf();
        #[cfg(target_os = "linux")]
        let settings = settings.or_else(|_| resolv_conf::local_settings());
        let (config, options) = settings.map_err(into_error)?;
        Self::new(config, options)
    }

    fn new(config: ResolverConfig, options: ResolverOpts) -> Result<Self, LookUpError> {
        let builder = TokioResolver::builder_with_config(config.clone(), TokioRuntimeProvider::default());
        Ok(Self { config, hosts: builder.with_options(options).build()? })
    }

    /// The servers that a domain names, in the order in which they are to be tried: by priority, and drawn by weight
    /// among equals. At most 32. As for host names, a name without a dot at its end is also looked for in this machine's
    /// search domains.
    ///
    /// # Errors
    /// [`LookUpError`]; an `Ok` has at least one target.
    pub async fn targets(&self, domain: &str) -> Result<Vec<Target>, LookUpError> {
        let name = format!("{SERVICE}.{domain}").into_name().map_err(into_error)?;
        let found = query::records(&self.config, self.hosts.options(), name).await?;
        if found.is_empty() {
            return Err(LookUpError::NoRecords(domain.trim_end_matches('.').to_owned()));
        }
        let target = |srv: &SRV| {
            let host = srv.target.to_ascii();
            // The lone dot is no host name either.
            let Ok(Host::Dns(host)) = host.trim_end_matches('.').parse() else { return None };
            let rank = Rank { priority: srv.priority, weight: srv.weight };
            Some(Target { rank, host, port: srv.port })
        };
        let targets: Vec<Target> = found.iter().filter_map(target).take(MAX_RECORDS).collect();
        // If no randomness is available, targets of equal priority are tried in the name server's order.
        let random = || getrandom::u64().unwrap_or_default();
        let mut ordered = srv::order(targets, |target| target.rank, random);
        ordered.truncate(MAX_TARGETS);
        if ordered.is_empty() { Err(LookUpError::NotOffered) } else { Ok(ordered) }
    }

    /// A host's addresses, of both families.
    ///
    /// # Errors
    /// [`LookUpError::Dns`] if the host has none.
    pub async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, LookUpError> {
        Ok(self.hosts.lookup_ip(format!("{}.", host.trim_end_matches('.'))).await?.iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::testing::NameServer;
    use super::*;

    #[tokio::test]
    async fn records_become_targets_in_their_order() {
        let names = NameServer::start(&[
            (20, 0, 443, "two.example.net."),
            (10, 5, 8080, "One.example.net."),
            (30, 1, 1, "."),
        ])
        .await;
        let targets = names.resolver().targets("example.org.").await.unwrap();
        let one =
            Target { rank: Rank { priority: 10, weight: 5 }, host: "one.example.net".to_owned(), port: 8080 };
        let two =
            Target { rank: Rank { priority: 20, weight: 0 }, host: "two.example.net".to_owned(), port: 443 };
        assert_eq!(targets, [one, two]);

        names.set(&[(0, 0, 0, ".")]);
        let none = names.resolver().targets("example.org").await;
        assert!(matches!(none, Err(LookUpError::NotOffered)), "{none:?}");
        let none = names.resolver().targets("example.com").await;
        assert!(matches!(none, Err(LookUpError::NoRecords(_))), "{none:?}");
    }

    #[tokio::test]
    async fn short_names_are_looked_for_in_the_search_domains() {
        let names = NameServer::start(&[(1, 1, 8080, "one.example.net.")]).await;
        let resolver = names.resolver_searching(&["example.com.", "org."]);
        for (domain, is_found) in
            [("example", true), ("example.org", true), ("example.", false), ("org", false)]
        {
            assert_eq!(resolver.targets(domain).await.is_ok(), is_found, "{domain}");
        }
    }

    #[tokio::test]
    async fn equals_are_drawn_by_weight() {
        const LOOK_UPS: usize = 200;
        let names = NameServer::start(&[(1, 1, 1, "light.example."), (1, 9, 1, "heavy.example.")]).await;
        let mut heavy_first = 0;
        for _ in 0..LOOK_UPS {
            let targets = names.resolver().targets("example.org").await.unwrap();
            heavy_first += usize::from(targets[0].host == "heavy.example");
        }
        // Nine of ten are expected; the bounds are seven standard deviations away.
        assert!((LOOK_UPS * 3 / 4..LOOK_UPS).contains(&heavy_first), "{heavy_first} of {LOOK_UPS}");
    }

    #[tokio::test]
    async fn host_resolves_to_its_addresses() {
        let names = NameServer::start(&[]).await;
        names.set_addresses(&[("one.example.net.", [20, 0, 0, 1])]);
        let resolver = names.resolver();
        assert_eq!(resolver.addresses("one.example.net").await.unwrap(), [IpAddr::from([20, 0, 0, 1])]);
        assert!(resolver.addresses("two.example.net").await.is_err());
    }

    #[tokio::test]
    async fn records_behind_aliases_are_found() {
        let names = NameServer::start(&[(1, 1, 1, "one.example.net."), (2, 1, 1, "two.example.net.")]).await;
        let expected = names.resolver().targets("example.org").await.unwrap();
        for domain in ["alias.example.org", "alias.alias.example.org", "remote.remote.example.org"] {
            assert_eq!(names.resolver().targets(domain).await.unwrap(), expected, "{domain}");
        }
        let too_long = format!("{}example.org", "remote.".repeat(query::MAX_ALIASES + 1));
        assert!(names.resolver().targets(&too_long).await.is_err());
    }

    #[tokio::test]
    async fn international_target_keeps_its_ascii_form() {
        let names = NameServer::start(&[(1, 1, 1, "xn--bcher-kva.example.")]).await;
        assert_eq!(names.resolver().targets("example.org").await.unwrap()[0].host, "xn--bcher-kva.example");
    }
}
