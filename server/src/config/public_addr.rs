//! Expands the `--public` shorthand into the individual flags needed to run an internet-facing
//! server. Explicitly set flags take precedence.
//!
//! `--public auto` only inspects the machine's network interfaces and does not query an external
//! service. A server behind a 1:1 NAT must be given its public address explicitly.

use std::net::IpAddr;
use std::num::NonZeroU16;
use std::str::FromStr;

use meetpoint_proto::name::name_like;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{AddressClass, ClusterNetwork, SeedAddr, addr};

use super::args::external;
use super::{ConfigError, DEFAULT_HTTP, RelayAddr, ServeArgs};
use crate::types::seed_host::describe;

/// The name of the seed. It is the same for every address, so that a restart with another address moves the seed.
const SEED_NAME: &str = "main";

/// The value of `--public`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicAddr {
    /// `None` for `auto`.
    pub host: Option<Host>,
    /// The port of the control channel, as nodes reach it.
    pub port: Option<NonZeroU16>,
}

impl FromStr for PublicAddr {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |host: &str, port| {
            let host = if host.eq_ignore_ascii_case("auto") { None } else { Some(external(host).ok()?) };
            Some(Self { host, port })
        };
        let with_port = || {
            let (host, port) = text.rsplit_once(':')?;
            parse(host, Some(port.parse().ok()?))
        };
        parse(text, None).or_else(with_port).ok_or(
            "expected a host name, an IP address or `auto`, with an optional port, for example \
             meet.example.org, 203.0.113.10:443 or [2001:db8::10]:443",
        )
    }
}

impl ServeArgs {
    /// The port to listen at without `--http`: that of `--public`, unless a proxy has it.
    pub(super) fn default_http_port(&self) -> u16 {
        let port = self.public_addr.as_ref().and_then(|public| public.port);
        port.filter(|_| !self.is_proxied()).map_or(DEFAULT_HTTP.port(), NonZeroU16::get)
    }

    /// Sets the flags that `--public` stands for, and returns its host. `own_ip` finds the machine's public address.
    pub(super) fn expand_public(
        &mut self,
        own_ip: impl FnOnce() -> Option<IpAddr>,
    ) -> Result<Option<Host>, ConfigError> {
        let Some(PublicAddr { host, port }) = self.public_addr.clone() else { return Ok(None) };
        let own_ip = own_ip();
        let host = host.or_else(|| self.listen.external_ip.clone()).or(own_ip.map(Host::Ip));
        let host = host.ok_or(ConfigError::NoPublicAddress)?;
        if let Host::Ip(ip) = host
            && addr::classify(ip) == AddressClass::Special
        {
            return Err(ConfigError::NotPublic { host, found: describe(&[ip]) });
        }
        if self.cluster.seeds.is_empty() {
            self.cluster.seeds = vec![self.public_seed(&host, port)?];
        }
        // A proxy passes no UDP, so STUN uses the machine's own address if it has one.
        let beside_proxy = own_ip.filter(|ip| ip.is_ipv4() && self.is_proxied());
        self.listen.external_ip.get_or_insert_with(|| beside_proxy.map_or_else(|| host.clone(), Host::Ip));
        if self.relay.relay_ips.is_empty() {
            self.relay.relay_ips = vec![RelayAddr::Auto];
        }
        if self.relay.relay_ips != [RelayAddr::Off] {
            self.cluster.admit_relayed.get_or_insert(true);
        }
        Ok(Some(host))
    }

    fn public_seed(&self, host: &Host, port: Option<NonZeroU16>) -> Result<SeedAddr, ConfigError> {
        let wrong = |reason| ConfigError::PublicSeed { host: host.clone(), reason };
        if self.cluster.cluster_network_type == Some(ClusterNetwork::Private) {
            return Err(wrong(
                "a PRIVATE cluster cannot have a public seed; remove --public or --cluster-network-type",
            ));
        }
        if self.raft.raft_addr.is_some() {
            return Err(wrong("this server is replicated, so you must also list all servers with --seed"));
        }
        let port = port.or(NonZeroU16::new(self.listen.http.unwrap_or(DEFAULT_HTTP).port()));
        let port = port.ok_or_else(|| wrong("nodes need a fixed port; set a nonzero port in --http"))?;
        // With `--register-with`, the seed is named after the host: the other server's seed has the default
        // name.
        let name = match self.cluster.register_with {
            Some(_) => name_like(&host.to_string()),
            None => SEED_NAME.parse().ok(),
        };
        let name = name.and_then(|name| name.as_str().parse().ok());
        let name = name.ok_or_else(|| {
            wrong("failed to derive a seed name from this address; specify the seed with --seed")
        })?;
        Ok(SeedAddr { name, host: host.clone(), port: port.get() })
    }

    fn is_proxied(&self) -> bool {
        !self.limits.trusted_proxies.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELAY: &str = "--relay-ip auto --admit-relayed";

    fn args(flags: &str) -> ServeArgs {
        ServeArgs::of_flags(flags.split_whitespace()).unwrap()
    }

    /// On a machine with 20.0.0.1, `--public VALUE` beside the flags `given` stands for the flags `added`.
    #[track_caller]
    fn check(value: &str, given: &str, added: &str) {
        let mut expanded = args(&format!("--public {value} {given}"));
        expanded.expand_public(|| "20.0.0.1".parse().ok()).unwrap();
        expanded.public_addr = None;
        assert_eq!(format!("{expanded:?}"), format!("{:?}", args(&format!("{given} {added}"))));
    }

    #[test]
    fn the_public_address_stands_for_the_single_flags() {
        for (value, given, seed, external) in [
            ("20.0.0.9", "", "20.0.0.9:8080", "20.0.0.9"),
            ("Meet.example.org:443", "", "meet.example.org:443", "meet.example.org"),
            ("2a00::1:443", "", "[2a00::1:443]:8080", "2a00::1:443"),
            ("[2a00::1]:443", "", "[2a00::1]:443", "2a00::1"),
            ("auto", "--http 0.0.0.0:9000", "20.0.0.1:9000", "20.0.0.1"),
            ("AUTO:443", "--http 0.0.0.0:9000", "20.0.0.1:443", "20.0.0.1"),
            ("lb.example.org:443", "--trusted-proxy 10.0.0.0/8", "lb.example.org:443", "20.0.0.1"),
        ] {
            check(value, given, &format!("--seed main@{seed} --external-ip {external} {RELAY}"));
        }
    }

    #[test]
    fn single_flags_override_the_public_address() {
        check("auto", "--seed a@b:1 --external-ip c --relay-ip 10.0.0.5 --admit-relayed=false", "");
        check("auto", "--external-ip c --relay-ip off", "--seed main@c:8080");
        check("b", "--register-with a:1 --seed-token t", &format!("--seed b@b:8080 --external-ip b {RELAY}"));
    }

    #[test]
    fn the_server_listens_at_the_public_port_unless_a_proxy_does() {
        for (flags, port) in [("", 443), ("--http 0.0.0.0:81", 81), ("--trusted-proxy 127.0.0.1/32", 8080)] {
            assert_eq!(
                args(&format!("--public a:443 {flags}")).validate().unwrap().http.port(),
                port,
                "{flags}"
            );
        }
    }
}
