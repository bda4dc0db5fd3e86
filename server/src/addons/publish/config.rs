//! The flags for public addresses, and their valid form.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use meetpoint_ingress::HostName;

use crate::config::args::{ports, socket};
use crate::config::{PortRange, StreamAddr, TlsFiles, count};

const DEFAULT_HTTPS: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 443);
const DEFAULT_HTTP_PORT: u16 = 80;
/// Each public port is a listening socket from the start.
const MAX_PUBLIC_PORTS: u16 = 256;

/// Flags for publishing the services that nodes offer.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Public addresses")]
pub struct PublicArgs {
    /// Domain under which nodes can publish services.
    ///
    /// A wildcard DNS record for `*.DOMAIN` must point to this server. Use
    /// `meetpoint publish allow` to permit a node to publish.
    #[arg(long, env = "MEETPOINT_PUBLIC_DOMAIN", value_name = "DOMAIN", value_parser = domain)]
    pub public_domain: Option<HostName>,
    /// Address to listen on for HTTPS traffic to published services.
    ///
    /// If --public-domain is set, this defaults to port 443 on all interfaces. Without
    /// --public-domain, nodes can publish only under their own custom domain names.
    #[arg(long, env = "MEETPOINT_PUBLIC_HTTPS", value_name = "IP:PORT", value_parser = socket)]
    pub public_https: Option<SocketAddr>,
    /// Address to listen on for HTTP-to-HTTPS redirects, or `off`.
    ///
    /// Defaults to port 80 on the same IP address as --public-https.
    #[arg(long, env = "MEETPOINT_PUBLIC_HTTP", value_name = "IP:PORT|off")]
    pub public_http: Option<StreamAddr>,
    /// How a reverse proxy on port 443 forwards traffic to this server.
    ///
    /// When this flag is set, public URLs do not include a port number.
    #[arg(long, env = "MEETPOINT_PUBLIC_PROXY", value_name = "KIND")]
    pub public_proxy: Option<PublicProxy>,
    /// Range of TCP ports on which nodes can publish services.
    ///
    /// The range can contain up to 256 ports. The server listens on the IP address of
    /// --public-https, or on all interfaces if that flag is not set.
    #[arg(long, env = "MEETPOINT_PUBLIC_PORTS", value_name = "MIN-MAX", value_parser = public_ports)]
    pub public_ports: Option<PortRange>,
    /// PEM certificate chain for published host names.
    ///
    /// For example, use a wildcard certificate for `*.DOMAIN`. The server does not request ACME
    /// certificates for names that this certificate covers. A renewed certificate is picked up
    /// within 30 seconds.
    #[arg(long, env = "MEETPOINT_PUBLIC_CERT", value_name = "FILE", requires = "public_key")]
    pub public_cert: Option<PathBuf>,
    /// PEM private key for --public-cert.
    #[arg(
        long = "public-cert-key",
        alias = "public-key",
        env = "MEETPOINT_PUBLIC_CERT_KEY",
        value_name = "FILE",
        requires = "public_cert"
    )]
    pub public_key: Option<PathBuf>,
    /// Maximum concurrent requests and connections per visitor IP address.
    #[arg(long, env = "MEETPOINT_PUBLIC_REQUESTS_PER_SOURCE", value_name = "N", default_value = "256", value_parser = count)]
    pub public_requests_per_source: NonZeroU32,
}

/// How a reverse proxy forwards traffic to the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PublicProxy {
    /// Forward TCP connections unchanged to --public-https, like a port forward.
    Tcp,
    /// Forward to --public-https with a PROXY protocol header. The proxy must be listed in
    /// --trusted-proxy.
    ProxyProtocol,
    /// Terminate TLS at the proxy and forward to --public-http. The proxy must be listed in
    /// --trusted-proxy.
    Http,
}

/// The settings of public addresses.
#[derive(Debug, Clone)]
pub struct PublicSettings {
    /// The domain of names that are a single label.
    pub domain: Option<HostName>,
    /// The listener for TLS.
    pub https: Option<SocketAddr>,
    /// The listener for plain HTTP.
    pub http: Option<SocketAddr>,
    /// The proxy before the listeners.
    pub proxy: Option<PublicProxy>,
    /// The ports that are addresses themselves.
    pub ports: Option<PortRange>,
    /// The operator's certificate.
    pub certificate: Option<TlsFiles>,
    /// The requests and connections of one source at a time.
    pub requests_per_source: usize,
}

impl PublicArgs {
    /// The settings; `None` if nothing can be published.
    pub(crate) fn settings(self) -> Option<PublicSettings> {
        let ends_tls = self.public_proxy == Some(PublicProxy::Http);
        let https =
            self.public_https.or((self.public_domain.is_some() && !ends_tls).then_some(DEFAULT_HTTPS));
        let http = https.or(ends_tls.then_some(DEFAULT_HTTPS)).and_then(|https| match self.public_http {
            Some(StreamAddr::Off) => None,
            Some(StreamAddr::At(addr)) => Some(addr),
            None => Some(SocketAddr::new(https.ip(), DEFAULT_HTTP_PORT)),
        });
        (https.or(http).is_some() || self.public_ports.is_some()).then(|| PublicSettings {
            domain: self.public_domain,
            https,
            http,
            proxy: self.public_proxy,
            ports: self.public_ports,
            certificate: self.public_cert.zip(self.public_key).map(|(cert, key)| TlsFiles { cert, key }),
            requests_per_source: self.public_requests_per_source.get() as usize,
        })
    }
}

impl PublicSettings {
    /// The IP address of the public ports.
    pub(crate) fn ip(&self) -> IpAddr {
        self.https.unwrap_or(DEFAULT_HTTPS).ip()
    }
}

/// Parses a domain, also as its record in DNS is written: `*.example.org`.
fn domain(text: &str) -> Result<HostName, String> {
    text.trim().trim_start_matches(['*', '.']).parse().map_err(|error| format!("{error}"))
}

/// Parses a range of ports, or a single one.
fn public_ports(text: &str) -> Result<PortRange, String> {
    let range = ports(text).or_else(|error| ports(&format!("{text}-{text}")).map_err(|_| error))?;
    if range.last - range.first >= MAX_PUBLIC_PORTS {
        return Err(format!("port range is too large: expected at most {MAX_PUBLIC_PORTS} ports"));
    }
    Ok(range)
}
