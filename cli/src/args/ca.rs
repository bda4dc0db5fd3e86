//! Flags of `meetpoint ca`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use meetpoint_proto::seed::Host;

/// `meetpoint ca`.
#[derive(Debug, Args)]
pub(crate) struct CaArgs {
    /// Folder of the certificate authority, with mode 0700. Anyone who can read `ca.key` in it can impersonate any server.
    #[arg(long, env = "MEETPOINT_CA", value_name = "DIR", default_value = "./meetpoint-ca", global = true)]
    pub(crate) dir: PathBuf,
    #[command(subcommand)]
    pub(crate) command: CaCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// Create an authority: its key `ca.key`, and `ca.pem`, which clients have to trust.
    Init {
        /// Replace an existing authority. The certificates that it has issued become invalid.
        #[arg(long)]
        force: bool,
    },
    /// Issue a server's certificate and key, for --tls-cert and --tls-key: NAME.pem and NAME.key, after its first name.
    Issue {
        /// Renew a certificate. It keeps its key, so join tokens stay valid.
        #[arg(long)]
        force: bool,
        /// Days for which the certificate is valid, at most 825.
        #[arg(long, value_name = "DAYS", default_value = "825", value_parser = clap::value_parser!(u16).range(1..=825))]
        days: u16,
        /// DNS names and IP addresses by which clients reach the server.
        #[arg(value_name = "NAME", required = true, value_parser = server_name)]
        names: Vec<String>,
    },
    /// Replace the authority. `ca.pem` then contains the old one as well: give it to all clients, then renew the servers' certificates.
    Rotate {
        /// Remove the previous authority.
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
