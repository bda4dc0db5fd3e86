//! Containers behind their host's NAT, like those on Docker's default bridge network.
//!
//! Unlike a router, the host accepts packets for itself. A packet that arrives before the container
//! has sent to its source therefore moves the container's next mapping to another port.

use std::net::Ipv4Addr;

use super::nat::DROP_EXPIRING_TTL;
use super::wiring::{self, DefaultRoute, Plug};
use super::{Host, Lab, LabError};

/// The address of the container on every host.
pub const CONTAINER_ADDR: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 2);

/// The address at which a container reaches its host.
pub const CONTAINER_GATEWAY: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 1);

const BRIDGE: &str = "docker0";

/// A UDP port that a host forwards to its container, as with `--publish HOST:CONTAINER/udp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublishedPort {
    /// The port on the host's addresses.
    pub host: u16,
    /// The port inside the container.
    pub container: u16,
}

impl Lab {
    /// Creates a container on any host that has IPv4, including the server's. A host can have one
    /// container.
    ///
    /// # Errors
    ///
    /// See [`LabError`]; the lab stays usable.
    pub fn container_on(&mut self, host: &Host, published: Option<PublishedPort>) -> Result<Host, LabError> {
        let outside = host.namespace();
        let inside = self.add_namespace(&format!("container{}", self.namespaces.len()))?;

        wiring::add_bridge(&self.tools, outside, BRIDGE)?;
        wiring::add_addr(&self.tools, outside, BRIDGE, CONTAINER_GATEWAY)?;
        wiring::make_router(&self.tools, outside, &rules(host, published))?;

        wiring::connect(
            &self.tools,
            &Plug { namespace: outside, device: "veth0" },
            &Plug { namespace: &inside, device: wiring::WAN },
            Some(BRIDGE),
        )?;
        wiring::configure(&self.tools, &inside, CONTAINER_ADDR, DefaultRoute::Via(CONTAINER_GATEWAY))?;
        wiring::await_link(&inside, outside, CONTAINER_GATEWAY)?;

        Ok(Host::new(&self.tools, &inside, CONTAINER_ADDR, host.public_addr()))
    }
}

/// Returns the rule set of a container's host.
fn rules(host: &Host, published: Option<PublishedPort>) -> String {
    let publish = published.map_or_else(String::new, |PublishedPort { host, container }| {
        format!("fib daddr type local udp dport {host} dnat to {CONTAINER_ADDR}:{container}")
    });

    // A host on the public network has no router that would emulate the hop between two sites.
    let is_public = host.addr() == host.public_addr();
    let last_hop = if is_public { DROP_EXPIRING_TTL } else { "" };

    format!(
        r#"table ip container {{
            chain from_afar {{
                type filter hook prerouting priority raw;
                {last_hop}
            }}
            chain from_network {{
                type nat hook prerouting priority dstnat;
                iifname "{BRIDGE}" return
                {publish}
            }}
            chain from_host {{
                type nat hook output priority -100;
                ip daddr 127.0.0.0/8 return
                {publish}
            }}
            chain through_host {{
                type filter hook forward priority filter; policy drop;
                ct state established,related accept
                ct status dnat accept
                iifname "{BRIDGE}" accept
            }}
            chain to_network {{
                type nat hook postrouting priority srcnat;
                ip saddr {CONTAINER_ADDR} oifname != "{BRIDGE}" masquerade
            }}
        }}"#
    )
}
