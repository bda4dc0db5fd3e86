//! Command-line flags for `meetpoint seed`, which accepts a subset of the `meetpoint serve`
//! flags.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Command, FromArgMatches as _};
use meetpoint_proto::seed::Host;
use meetpoint_turn::Cidr;

use super::args::{external, port, ports, socket, time_or_zero};
use super::relay::shared_ports;
use super::{
    AcmeArgs, ConfigError, PortRange, QuotaArgs, RelayAddr, Secret, ServeArgs, ServeConfig, StreamAddr,
};

/// Configuration of a seed on a public machine.
#[derive(Debug, Clone, Args)]
pub struct SeedArgs {
    /// Invitation printed by `meetpoint seeds invite` (starts with mpi1).
    ///
    /// This is only needed on first start. After that, the seed reads it from the data directory.
    #[arg(value_name = "INVITATION", hide_env_values = true)]
    pub invitation: Option<Secret>,
    /// Data directory for the seed's key and certificate.
    ///
    /// If these files are lost, the seed needs a new invitation.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-seed")]
    pub data: PathBuf,
    /// Maximum time to wait for a graceful shutdown.
    ///
    /// After the first SIGTERM, the seed waits up to this long for relayed traffic to move
    /// elsewhere. Use 0s to exit immediately.
    #[arg(long, env = "MEETPOINT_DRAIN_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = time_or_zero)]
    pub drain_timeout: Duration,
    /// TCP address to listen on for nodes and the home server.
    ///
    /// By default, the seed listens on all addresses, using the port from the invitation, or 8080
    /// if the invitation has none.
    #[arg(long, env = "MEETPOINT_HTTP", value_name = "IP:PORT", value_parser = socket)]
    pub http: Option<SocketAddr>,
    /// Address to listen on for STUN and TURN over UDP and TCP.
    ///
    /// You can specify up to two addresses per address family. Defaults to port 3478 on all
    /// addresses.
    #[arg(long, env = "MEETPOINT_STUN", value_name = "IP:PORT", value_delimiter = ',', value_parser = socket)]
    pub stun: Vec<SocketAddr>,
    /// Alternate UDP port to listen on at each STUN address.
    ///
    /// Defaults to 3479.
    #[arg(long, env = "MEETPOINT_STUN_ALT_PORT", value_name = "PORT", value_parser = port)]
    pub stun_alt_port: Option<u16>,
    /// Address to listen on for TURN over TLS, or `off`.
    ///
    /// Defaults to port 5349 on the --stun addresses.
    #[arg(long, env = "MEETPOINT_STUN_TLS", value_name = "IP:PORT|off", value_delimiter = ',')]
    pub stun_tls: Vec<StreamAddr>,
    /// Public IP address or host name to advertise for STUN and the relay.
    ///
    /// Defaults to this machine's public address. If it has none, the seed uses the address at
    /// which the home server reaches it.
    #[arg(long, env = "MEETPOINT_EXTERNAL_IP", value_name = "IP|NAME", value_parser = external)]
    pub external_ip: Option<Host>,
    /// Local IP address to allocate relayed addresses on, `auto` or `off`.
    ///
    /// You can specify one address per address family.
    #[arg(
        long = "relay-ip",
        env = "MEETPOINT_RELAY_IP",
        value_name = "IP|auto|off",
        value_delimiter = ',',
        default_value = "auto"
    )]
    pub relay_ips: Vec<RelayAddr>,
    /// UDP port range for relayed addresses.
    ///
    /// Defaults to 49152-65535.
    #[arg(long, env = "MEETPOINT_RELAY_PORTS", value_name = "MIN-MAX", value_parser = ports)]
    pub relay_ports: Option<PortRange>,
    /// Small UDP port range that all allocations share, instead of --relay-ports.
    ///
    /// Use this if you cannot open thousands of ports, for example 49152-49155 in Docker or
    /// Kubernetes. The range limits how many clients can talk to the same peer address and port at
    /// the same time.
    #[arg(long, env = "MEETPOINT_RELAY_SHARED_PORTS", value_name = "MIN-MAX", value_parser = shared_ports)]
    pub relay_shared_ports: Option<PortRange>,
    /// Non-public address ranges that this seed's relay is allowed to send to.
    #[arg(
        long = "relay-allow-peer",
        env = "MEETPOINT_RELAY_ALLOW_PEER",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub relay_allow_peers: Vec<Cidr>,
    /// Address ranges that this seed's relay must never send to.
    ///
    /// This takes precedence over --relay-allow-peer. The server's lists do not apply to seeds.
    #[arg(
        long = "relay-deny-peer",
        env = "MEETPOINT_RELAY_DENY_PEER",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub relay_deny_peers: Vec<Cidr>,
    /// Address ranges of trusted TCP proxies in front of the seed.
    ///
    /// These proxies can report client addresses using the PROXY protocol.
    #[arg(
        long = "trusted-proxy",
        env = "MEETPOINT_TRUSTED_PROXY",
        value_name = "CIDR",
        value_delimiter = ','
    )]
    pub trusted_proxies: Vec<Cidr>,
    /// Automatic certificates.
    #[command(flatten)]
    pub acme: AcmeArgs,
    /// Quotas of STUN and the relay.
    #[command(flatten)]
    pub quotas: QuotaArgs,
}

impl SeedArgs {
    /// The configuration of a server with these flags and no others. `port` is that of the invitation.
    pub(crate) fn validate(self, port: Option<u16>) -> Result<ServeConfig, ConfigError> {
        let command = ServeArgs::augment_args(Command::new("serve")).mut_args(|arg| arg.env(None));
        let defaults =
            command.try_get_matches_from(["serve"]).and_then(|none| ServeArgs::from_arg_matches(&none));
        let mut args = defaults.expect("`serve` has no required flags");
        args.data = self.data;
        args.drain_timeout = self.drain_timeout;
        args.listen.http = self.http;
        args.listen.stun = self.stun;
        args.listen.stun_alt_port = self.stun_alt_port.unwrap_or(args.listen.stun_alt_port);
        args.listen.stun_tls = self.stun_tls;
        args.listen.external_ip = self.external_ip;
        args.relay.relay_ips = self.relay_ips;
        args.relay.relay_ports = self.relay_ports.unwrap_or(args.relay.relay_ports);
        args.relay.relay_shared_ports = self.relay_shared_ports;
        args.relay.relay_allow_peers = self.relay_allow_peers;
        args.relay.relay_deny_peers = self.relay_deny_peers;
        args.quotas = self.quotas;
        args.acme = self.acme;

        let mut config = args.validate()?;
        config.public_port = port;
        config.access_limits.trusted_proxies = self.trusted_proxies;
        if let Some(port) = port.filter(|_| self.http.is_none()) {
            config.http.set_port(port);
        }
        Ok(config)
    }
}
