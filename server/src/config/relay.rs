//! The relay's flags and their validation.

pub(super) mod auth;

use std::net::IpAddr;

use clap::Args;
use meetpoint_turn::{Cidr, MAX_PEER_BLOCKS};

use super::args::{ip, ports};
use super::{ConfigError, PortRange, ServeConfig};

/// Each shared port has a socket with a large buffer, so the range is limited.
const MAX_SHARED_PORTS: u16 = 256;

/// The TURN relay.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Relay")]
pub struct RelayArgs {
    /// Local IP address to allocate relayed addresses on, `auto` or `off`.
    ///
    /// You can specify one address per address family. If the address is not public, --external-ip
    /// is advertised to peers instead. `auto` detects the address and tracks changes to it, and
    /// `off` disables the relay. Defaults to `auto` if --public is set, and to `off` otherwise.
    #[arg(long = "relay-ip", env = "MEETPOINT_RELAY_IP", value_name = "IP|auto|off", value_delimiter = ',')]
    pub relay_ips: Vec<RelayAddr>,
    /// UDP port range for relayed addresses.
    ///
    /// Each allocation uses one or two ports.
    #[arg(long, env = "MEETPOINT_RELAY_PORTS", value_name = "MIN-MAX", default_value = "49152-65535", value_parser = ports)]
    pub relay_ports: PortRange,
    /// Small UDP port range that all allocations share, instead of --relay-ports.
    ///
    /// Use this if you cannot open thousands of ports, for example 49152-49155 in Docker or
    /// Kubernetes. The range limits how many clients can talk to the same peer address and port at
    /// the same time.
    #[arg(long, env = "MEETPOINT_RELAY_SHARED_PORTS", value_name = "MIN-MAX", value_parser = shared_ports)]
    pub relay_shared_ports: Option<PortRange>,
    /// Non-public address ranges that the relay is allowed to send to.
    #[arg(
        long = "relay-allow-peer",
        env = "MEETPOINT_RELAY_ALLOW_PEER",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub relay_allow_peers: Vec<Cidr>,
    /// Address ranges that the relay must never send to.
    ///
    /// This takes precedence over --relay-allow-peer. Set both lists on each server and seed.
    #[arg(
        long = "relay-deny-peer",
        env = "MEETPOINT_RELAY_DENY_PEER",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub relay_deny_peers: Vec<Cidr>,
    /// Accept hashed usernames for static users (username anonymity, RFC 8489).
    ///
    /// When this is enabled, clients that support username anonymity cannot use time-limited
    /// credentials. Meetpoint nodes are not affected.
    #[arg(long, env = "MEETPOINT_RELAY_USERNAME_ANONYMITY")]
    pub relay_username_anonymity: bool,
    /// Relay busy UDP channels in the network driver using XDP.
    ///
    /// This requires Linux and the BPF and NET_ADMIN capabilities. Check the log to see whether it
    /// was enabled successfully. Packets relayed this way bypass this machine's firewall rules,
    /// traffic shaping and packet capture.
    #[arg(long, env = "MEETPOINT_RELAY_KERNEL")]
    pub relay_kernel: bool,
    /// The transports that clients cannot use.
    #[command(flatten)]
    pub disabled: DisabledTransports,
    /// The realm and the secrets of applications.
    #[command(flatten)]
    pub auth: auth::RelayAuthArgs,
}

/// The transports on which TURN is disabled, although their listeners stay open.
#[derive(Debug, Clone, Copy, Args)]
#[command(next_help_heading = "Relay")]
pub struct DisabledTransports {
    /// Do not serve TURN on the HTTP port.
    ///
    /// This covers TCP, TLS, WebSockets and long polling. Web pages, and nodes that can only reach
    /// the HTTP port, then cannot use this server's TURN relay.
    #[arg(long, env = "MEETPOINT_RELAY_NO_HTTP")]
    pub relay_no_http: bool,
    /// Do not serve TURN over UDP.
    ///
    /// The server still responds to STUN Binding requests, and still uses UDP to reach peers.
    #[arg(long, env = "MEETPOINT_RELAY_NO_UDP")]
    pub relay_no_udp: bool,
}

/// The value of `--relay-ip`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelayAddr {
    /// The addresses by which others reach this machine.
    Auto,
    /// The given address.
    At(IpAddr),
    /// No relay.
    Off,
}

impl std::str::FromStr for RelayAddr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            auto if auto.eq_ignore_ascii_case("auto") => Ok(Self::Auto),
            off if off.eq_ignore_ascii_case("off") => Ok(Self::Off),
            _ => ip(text).map(Self::At).map_err(|_| "expected an IP address, `auto` or `off`".to_owned()),
        }
    }
}

/// The relay's settings.
#[derive(Debug, Clone)]
pub struct RelaySettings {
    /// The addresses on which relayed addresses are opened, at most one of each family.
    pub ips: Vec<IpAddr>,
    /// The server finds these addresses itself.
    pub finds_ips: bool,
    /// The ports of relayed addresses.
    pub ports: PortRange,
    /// The ports through which all allocations reach peers outside the server, if they share any.
    pub shared_ports: Option<PortRange>,
    /// Non-public peers that are allowed.
    pub allow: Vec<Cidr>,
    /// Peers that are always denied.
    pub deny: Vec<Cidr>,
    /// Whether the relay announces username anonymity (RFC 8489).
    pub username_anonymity: bool,
    /// Busy channels are relayed in the kernel where that is possible.
    pub in_kernel: bool,
    /// The transports that clients cannot use.
    pub disabled: DisabledTransports,
}

impl ServeConfig {
    pub(crate) fn allows_turn_over_udp(&self) -> bool {
        self.relay.as_ref().is_none_or(|relay| !relay.disabled.relay_no_udp)
    }

    pub(crate) fn allows_turn_over_http(&self) -> bool {
        self.relay.as_ref().is_none_or(|relay| !relay.disabled.relay_no_http)
    }
}

pub(super) fn relay_settings(args: RelayArgs) -> Result<Option<RelaySettings>, ConfigError> {
    let RelayArgs {
        relay_ips,
        relay_ports: ports,
        relay_shared_ports: shared_ports,
        relay_allow_peers: allow,
        relay_deny_peers: deny,
        relay_username_anonymity: username_anonymity,
        relay_kernel: in_kernel,
        disabled,
        auth: _,
    } = args;
    let is_off = relay_ips.iter().all(|given| *given == RelayAddr::Off);
    if !is_off && relay_ips.contains(&RelayAddr::Off) {
        return Err(ConfigError::StreamOff { flag: "--relay-ip" });
    }
    if in_kernel && is_off {
        return Err(ConfigError::KernelWithoutRelay);
    }
    if in_kernel && shared_ports.is_some() {
        return Err(ConfigError::KernelWithSharedPorts);
    }
    let finds_ips = relay_ips.contains(&RelayAddr::Auto);
    let ips: Vec<IpAddr> = relay_ips
        .iter()
        .filter_map(|given| match given {
            RelayAddr::Auto | RelayAddr::Off => None,
            RelayAddr::At(ip) => Some(*ip),
        })
        .collect();
    if finds_ips && !ips.is_empty() {
        return Err(ConfigError::RelayAuto);
    }
    for (index, &ip) in ips.iter().enumerate() {
        if ip.is_multicast() || ip.is_unspecified() || ip == IpAddr::from([255; 4]) {
            return Err(ConfigError::NotAHost { flag: "--relay-ip", addr: ip });
        }
        if ips[..index].iter().any(|other| other.is_ipv4() == ip.is_ipv4()) {
            return Err(ConfigError::TooManyRelayIps { ip });
        }
    }
    for (flag, blocks) in [("--relay-allow-peer", &allow), ("--relay-deny-peer", &deny)] {
        if blocks.len() > MAX_PEER_BLOCKS {
            return Err(ConfigError::TooManyBlocks { flag, most: MAX_PEER_BLOCKS, count: blocks.len() });
        }
    }
    let settings = RelaySettings {
        ips,
        finds_ips,
        ports,
        shared_ports,
        allow,
        deny,
        username_anonymity,
        in_kernel,
        disabled,
    };
    Ok((!is_off).then_some(settings))
}

/// Parses the value of `--relay-shared-ports`, which is a range or a single port.
pub(super) fn shared_ports(text: &str) -> Result<PortRange, String> {
    let range = ports(text).or_else(|_| ports(&format!("{text}-{text}")));
    match range {
        // A small number is more likely to be meant as a count than as a port.
        Ok(range) if range.last > MAX_SHARED_PORTS && range.last - range.first < MAX_SHARED_PORTS => {
            Ok(range)
        }
        _ => Err(format!("expected a range of 1 to {MAX_SHARED_PORTS} ports, for example 49152-49155")),
    }
}
