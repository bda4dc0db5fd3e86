//! Decides whether WebRTC clients are offered TURN on the public HTTPS port.
//!
//! That port accepts TURN by default, but an HTTP proxy in front of it does not. A browser also
//! creates an allocation for every URL, so the port is only offered if it helps clients connect.

use std::num::NonZeroU16;
use std::str::FromStr;

use super::{DEFAULT_HTTP, ServeConfig};

/// The port that restrictive networks allow, and on which TLS-ALPN-01 challenges are validated.
pub(crate) const HTTPS_PORT: u16 = 443;

/// The value of `--turns-port`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TurnsPort(Option<NonZeroU16>);

impl FromStr for TurnsPort {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.eq_ignore_ascii_case("off") {
            return Ok(Self(None));
        }
        text.parse()
            .map(|port| Self(Some(port)))
            .map_err(|_| "expected a port number from 1 to 65535, or `off`")
    }
}

impl ServeConfig {
    pub(crate) fn is_proxied(&self) -> bool {
        !self.access_limits.trusted_proxies.is_empty()
    }

    /// Returns `true` if the settings suggest that the server is meant for TURN clients, not nodes.
    pub(crate) fn may_be_turn_only(&self) -> bool {
        self.relay.is_some()
            && (self.seeds.is_empty() || !self.relay_auth.secrets.is_empty() || !self.allows_turn_over_http())
    }

    /// Returns the port on which clients reach `--http`, if it is known to be a public one.
    pub(crate) fn web_port(&self) -> Option<u16> {
        let hosts = [&self.public_host, &self.external_ip];
        let own = self.seeds.iter().find(|seed| hosts.iter().any(|host| host.as_ref() == Some(&seed.host)));
        let common = self.seeds.first().filter(|first| self.seeds.iter().all(|seed| seed.port == first.port));
        let of_seed = own.or(common).map(|seed| seed.port);

        let is_exposed = self.http.port() != 0 && !self.http.ip().is_loopback();
        self.public_port.or(of_seed).or(is_exposed.then_some(self.http.port()))
    }

    /// Returns the port to offer for TURN over TLS, in addition to that of `--stun-tls`.
    pub(crate) fn web_port_for_tls(&self, has_tls_listener: bool) -> Option<u16> {
        if let Some(TurnsPort(port)) = self.turns_port {
            return port.map(NonZeroU16::get);
        }

        if !self.allows_turn_over_http() {
            return None;
        }

        // A proxy that terminates TLS would obtain the certificate itself.
        let terminates_tls = !self.is_proxied() || self.acme.is_enabled() || self.http.port() == HTTPS_PORT;
        self.web_port().filter(|port| terminates_tls && is_useful(*port, has_tls_listener))
    }

    /// Returns the port to offer for TURN over TCP, in addition to that of `--stun-tcp`.
    pub(crate) fn web_port_for_tcp(&self, has_tcp_listener: bool) -> Option<u16> {
        if !self.allows_turn_over_http() {
            return None;
        }

        let is_direct = !self.is_proxied() && self.turns_port.is_none();
        self.web_port().filter(|port| is_direct && is_useful(*port, has_tcp_listener))
    }
}

/// Firewalls are no more likely to allow the default HTTP port than the standard TURN ports.
fn is_useful(port: u16, has_listener: bool) -> bool {
    port != DEFAULT_HTTP.port() || !has_listener
}

#[cfg(test)]
mod tests {
    use crate::config::ServeArgs;

    #[test]
    fn the_public_port_is_offered_unless_an_http_proxy_may_own_it() {
        for (flags, tls, tcp) in [
            ("--public a.test", None, None),
            ("--public a.test:443", Some(443), Some(443)),
            ("--http 0.0.0.0:443", Some(443), Some(443)),
            ("--public a.test:443 --http 0.0.0.0:8080", Some(443), Some(443)),
            ("--public a.test --stun-tls off", Some(8080), None),
            ("--public a.test:443 --trusted-proxy ::1/128", None, None),
            ("--public a.test:443 --trusted-proxy ::1/128 --acme", Some(443), None),
            ("--public a.test --trusted-proxy ::1/128 --turns-port 443", Some(443), None),
            ("--public a.test:443 --turns-port off", None, None),
            ("--public a.test:443 --relay-no-http", None, None),
        ] {
            let config = ServeArgs::of_flags(flags.split(' ')).unwrap().validate().unwrap();
            assert_eq!(config.web_port_for_tls(!config.stun_tls.addrs.is_empty()), tls, "{flags}");
            assert_eq!(config.web_port_for_tcp(true), tcp, "{flags}");
        }
    }
}
