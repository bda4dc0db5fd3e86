//! Arguments for `meetpoint ca`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use meetpoint_proto::seed::Host;

use super::heading;

/// `meetpoint ca`.
#[derive(Debug, Args)]
pub(crate) struct CaArgs {
    /// Directory of the certificate authority (CA).
    ///
    /// The directory is created with mode 0700. Anyone who can read the `ca.key` file in it can
    /// impersonate any server.
    #[arg(
        long,
        env = "MEETPOINT_CA",
        value_name = "DIR",
        default_value = "./meetpoint-ca",
        global = true,
        help_heading = heading::CA
    )]
    pub(crate) dir: PathBuf,
    #[command(subcommand)]
    pub(crate) command: CaCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// Create a certificate authority.
    ///
    /// Writes the private key to `ca.key` and the certificate to `ca.pem`. Clients must be
    /// configured to trust `ca.pem`.
    Init {
        /// Replace an existing CA.
        ///
        /// All certificates issued by the old CA become invalid.
        #[arg(long)]
        force: bool,
    },
    /// Issue a server certificate.
    ///
    /// Writes `NAME.pem` and `NAME.key`, where NAME is the first name you specify. Pass these files
    /// to `meetpoint serve` as --tls-cert and --tls-key.
    Issue {
        /// Renew an existing certificate.
        ///
        /// The private key is reused, so existing join tokens remain valid.
        #[arg(long)]
        force: bool,
        /// Validity period in days, at most 825.
        #[arg(long, value_name = "DAYS", default_value = "825", value_parser = clap::value_parser!(u16).range(1..=825))]
        days: u16,
        /// DNS names and IP addresses that clients use to reach the server.
        #[arg(value_name = "NAME", required = true, value_parser = server_name)]
        names: Vec<String>,
    },
    /// Rotate the certificate authority.
    ///
    /// After the rotation, `ca.pem` contains both the new and the old CA certificate. Distribute it
    /// to all clients, then renew the server certificates.
    Rotate {
        /// Discard the old CA left over from the previous rotation.
        #[arg(long)]
        force: bool,
    },
}

/// Parses a DNS name, optionally with `*.` before it, or an IP address.
fn server_name(text: &str) -> Result<String, String> {
    let is_ip = text.parse::<IpAddr>().is_ok();
    let host = text.strip_prefix("*.").unwrap_or(text);
    let is_dns = matches!(host.parse::<Host>(), Ok(Host::Dns(_)));
    if is_ip || is_dns {
        Ok(text.to_owned())
    } else {
        Err("expected a DNS name or an IP address, without a port".to_owned())
    }
}
