//! The description of a relay that the rendezvous server has advertised.

use std::net::IpAddr;

use meetpoint_proto::wire::{MEMBER_RELAY_IP, StunAccess, StunServer, relay_key};
use web_time::Duration;

/// Maximum number of addresses that a relay may redirect this node to.
const MAX_ALTERNATES: usize = 8;

/// A relay, as described in the server's most recent welcome message.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    /// The address that streams connect to.
    pub(crate) ip: IpAddr,
    /// The relay's STUN servers, with their addresses resolved.
    pub(crate) stun: Vec<StunServer>,
    pub(crate) access: StunAccess,
    /// Whether the node knows an HTTP port on which it can try to reach the relay.
    pub(crate) has_http_port: bool,
    /// The round-trip time of the control connection.
    pub(crate) round_trip: Option<Duration>,
}

impl Server {
    pub(super) fn is_member_relay(&self) -> bool {
        self.access.relay == [MEMBER_RELAY_IP]
    }

    /// Returns whether the relay runs on the host with this address.
    pub(crate) fn is_at(&self, host: IpAddr) -> bool {
        self.ip == host || self.access.relay.contains(&host)
    }

    /// Returns the public IP address that identifies this relay, if it has one.
    pub(crate) fn key(&self) -> Option<IpAddr> {
        relay_key(&self.access.relay)
    }
}

/// Returns the addresses a relay may redirect this node to: the relay's own addresses and those of
/// its STUN servers.
///
/// Addresses used for dial-backs (inbound reachability tests) are excluded, because the main socket
/// must never send to them.
pub(super) fn redirect_targets(access: &StunAccess, servers: &[StunServer]) -> Vec<IpAddr> {
    let relays = access.relay.iter().map(|ip| ip.to_canonical());
    let known = relays.chain(servers.iter().map(|server| server.primary.ip()));
    let sends_dial_backs = |ip: &IpAddr| servers.iter().any(|server| server.alternate == Some(*ip));

    known.filter(|ip| !sends_dial_backs(ip)).take(MAX_ALTERNATES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternate_servers_exclude_dial_back_addresses() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let server = |primary: &str, alternate: Option<&str>| StunServer {
            primary: primary.parse().unwrap(),
            alternate: alternate.map(ip),
            alternate_port: None,
        };
        let plain = server("20.0.0.1:3478", None);
        let with_alternate = server("20.0.0.1:3478", Some("20.0.0.2"));

        for (relay, servers, expected) in [
            (vec![], vec![], vec![]),
            (vec![], vec![plain], vec!["20.0.0.1"]),
            (vec!["20.0.0.3"], vec![plain], vec!["20.0.0.3", "20.0.0.1"]),
            (vec!["::ffff:20.0.0.3"], vec![], vec!["20.0.0.3"]),
            // The server sends dial-backs from 20.0.0.2.
            (vec!["20.0.0.2", "20.0.0.3"], vec![with_alternate], vec!["20.0.0.3", "20.0.0.1"]),
            (vec!["20.0.0.9"; 100], vec![plain], vec!["20.0.0.9"; MAX_ALTERNATES]),
        ] {
            let access = StunAccess {
                servers: servers.clone(),
                username: String::new(),
                password: String::new(),
                relay: relay.iter().map(|text| ip(text)).collect(),
                tcp: None,
                tls: None,
                ..StunAccess::default()
            };
            let expected: Vec<IpAddr> = expected.into_iter().map(ip).collect();
            assert_eq!(redirect_targets(&access, &servers), expected, "{relay:?}");
        }
    }
}
