//! Builder methods that control how the node uses the network.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::{ClusterNetwork, NetworkType};

use super::Builder;
#[cfg(doc)]
use crate::node::Node;

/// Minimum and maximum lifetime of a port mapping. Mappings are renewed halfway through.
#[cfg(feature = "portmap")]
const PORT_LEASES: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(24 * 60 * 60));

impl Builder {
    /// Sets the node's public address.
    ///
    /// Use this if the address is not assigned to a local interface, for example behind a cloud
    /// provider's 1:1 NAT. By default, the node binds to the port in this address. To use a
    /// different local port, set [`Builder::port`] or [`Builder::udp_addr`].
    pub fn node_addr(mut self, addr: SocketAddr) -> Self {
        self.node_addr = Some(addr);
        self
    }

    /// Sets the local address and port of the node's UDP socket.
    ///
    /// By default, the node binds to a free port on all addresses. If you specify a particular IPv4
    /// or IPv6 address, it uses only that address.
    pub fn udp_addr(mut self, addr: SocketAddr) -> Self {
        self.udp_addr = Some(addr);
        self
    }

    /// Sets the local port of the node's UDP socket.
    ///
    /// A fixed port is useful for firewall rules and port forwarding. Peers also try this port at
    /// the node's public IP address, so the router must forward the same port number. Port 0
    /// selects any free port. This setting overrides the port in [`Builder::udp_addr`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .port(4500)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// Declares whether this node is on a private or a public network.
    ///
    /// This setting is optional. The server rejects the node if its address contradicts the
    /// declaration.
    pub fn network_type(mut self, kind: NetworkType) -> Self {
        self.declared = Some(kind);
        self
    }

    /// Requires the cluster to have the given network type.
    ///
    /// With [`ClusterNetwork::Private`], the node also never sends anything to a public address,
    /// regardless of what a server tells it.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::{ClusterNetwork, Node};
    ///
    /// let node = Node::builder("https://10.0.0.2:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .expect_network(ClusterNetwork::Private)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn expect_network(mut self, kind: ClusterNetwork) -> Self {
        self.expect = Some(kind);
        self
    }

    /// Sets the proxy to use for all TCP connections to servers.
    ///
    /// The URL has the form `http://[USER:PASSWORD@]HOST:PORT` or
    /// `socks5://[USER:PASSWORD@]HOST:PORT`. An empty string disables the proxy.
    ///
    /// By default, the node honors the `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY` environment
    /// variables and connects directly if that proxy fails.
    ///
    /// The node still tries to use UDP when a proxy is set. A node that
    /// [requires](Builder::expect_network) a private cluster never uses a proxy.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .proxy("http://proxy.example:3128")
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn proxy(mut self, url: impl Into<String>) -> Self {
        self.proxy = Some(url.into());
        self
    }

    /// Sets whether [`Builder::start`] keeps waiting while the network is behind a captive portal.
    ///
    /// If enabled, the start timeout is extended until the portal is gone, which gives the user
    /// time to sign in. The URL of the portal is logged. Defaults to `false`.
    pub fn wait_for_portal(mut self, wait: bool) -> Self {
        self.waits_for_portal = wait;
        self
    }

    /// Sets whether the node sends all traffic through the relay, to hide its addresses from peers.
    ///
    /// If enabled, the node connects to the relay over TCP and does not use UDP. The server must be
    /// configured to admit relayed nodes. Defaults to `false`.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(token: String) -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::Node;
    ///
    /// let node = Node::builder("https://rendezvous.example:8080")
    ///     .name("alice")
    ///     .join_token(token)
    ///     .relay_only(true)
    ///     .start()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn relay_only(mut self, relay_only: bool) -> Self {
        self.is_relay_only = relay_only;
        self
    }

    /// Sets whether the node may become dormant while it is idle, to save power.
    ///
    /// If enabled, the node becomes dormant after five seconds without a path to any peer. A
    /// dormant node sends no UDP traffic, releases its relay allocation and port mapping, and does
    /// not update [`Node::peers`]. It wakes up when it connects to a peer or a peer connects to it.
    ///
    /// An idle node normally sends a batch of keepalives every 20 seconds, whereas a dormant node
    /// only pings the server every 90 seconds. If a proxy has a shorter idle timeout, the node
    /// detects this and reduces the interval to 50 or 25 seconds.
    ///
    /// The node stays awake if the server is too old to support dormancy. Defaults to `false`.
    pub fn dormant(mut self, allow: bool) -> Self {
        self.allows_dormancy = allow;
        self
    }

    /// Sets whether the node may request a port mapping from its router using PCP, NAT-PMP or UPnP.
    ///
    /// The node only requests a mapping on networks where one would help. Defaults to `true`, but
    /// has no effect unless the `portmap` feature is enabled.
    pub fn port_mapping(mut self, allow: bool) -> Self {
        self.maps_port = allow;
        self
    }

    /// Sets the lifetime of the port mappings that the node requests from its router.
    ///
    /// The node renews a mapping halfway through its lifetime and removes it when leaving the
    /// cluster. If the node crashes, the port stays open until the mapping expires. Defaults to 20
    /// minutes and is clamped to between four seconds and one day.
    ///
    /// Requires the `portmap` feature.
    #[cfg(feature = "portmap")]
    pub fn port_lease(mut self, lease: Duration) -> Self {
        self.port_lease = lease.clamp(PORT_LEASES.0, PORT_LEASES.1);
        self
    }

    /// Allows traffic to be routed through another node when that reduces latency.
    ///
    /// Such a route is called a *detour*. To qualify, a detour's round-trip time must be at least
    /// 10% or 5 ms lower than the current path's. The node switches once the detour has kept that
    /// lead for the duration given by `after`. Enabling detours also makes this node forward up to
    /// 50,000 datagrams per second for its peers. The default is `None`, which disables both
    /// detours and forwarding.
    ///
    /// The forwarding node must also have this setting enabled and must have direct paths to both
    /// ends. It cannot read the traffic it forwards.
    pub fn detours(mut self, after: impl Into<Option<Duration>>) -> Self {
        self.detours = after.into();
        self
    }
}
