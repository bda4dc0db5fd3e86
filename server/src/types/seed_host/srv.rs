//! Falls back to SRV records (RFC 2782) when a seed's host name has no A or AAAA record.

use std::net::IpAddr;

use meetpoint_srv::{LookUpError, Resolver};

use super::MAX_ADDRS;

/// SRV targets whose addresses are looked up; each costs a DNS query.
const MAX_TARGETS: usize = 8;

/// The addresses of the targets of `_meetpoint._tcp.HOST` that serve at the seed's port, in the order in which to try them. A seed has
/// one port, so a target with another port is not this seed.
pub(super) async fn addresses(host: &str, port: u16) -> Result<Vec<IpAddr>, LookUpError> {
    ask(&Resolver::system()?, host, port).await
}

async fn ask(resolver: &Resolver, host: &str, port: u16) -> Result<Vec<IpAddr>, LookUpError> {
    let targets = resolver.targets(host).await?;
    let mut ips = Vec::new();
    for target in targets.iter().filter(|target| target.port == port).take(MAX_TARGETS) {
        // If a target has no address, the next one may have.
        ips.extend(resolver.addresses(&target.host).await.unwrap_or_default());
    }
    ips.truncate(MAX_ADDRS);
    Ok(ips)
}

#[cfg(test)]
mod tests {
    use meetpoint_srv::testing::NameServer;

    use super::*;

    #[tokio::test]
    async fn targets_at_the_seeds_port_have_the_addresses() {
        let names = NameServer::start(&[
            (3, 1, 8080, "last.example.net."),
            (1, 1, 8080, "first.example.net."),
            (2, 1, 8080, "without-address.example.net."),
            (1, 1, 443, "other-port.example.net."),
        ])
        .await;
        names.set_addresses(&[
            ("last.example.net.", [20, 0, 0, 3]),
            ("first.example.net.", [20, 0, 0, 1]),
            ("other-port.example.net.", [20, 0, 0, 9]),
        ]);
        let resolver = names.resolver();
        for (port, expect) in
            [(8080, vec![[20, 0, 0, 1], [20, 0, 0, 3]]), (443, vec![[20, 0, 0, 9]]), (1, vec![])]
        {
            let expect: Vec<IpAddr> = expect.into_iter().map(IpAddr::from).collect();
            assert_eq!(ask(&resolver, "example.org", port).await.unwrap(), expect, "port {port}");
        }
        assert!(ask(&resolver, "example.com", 8080).await.is_err());
    }
}
