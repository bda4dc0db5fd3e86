//! Arguments for `meetpoint invite`.

use std::time::Duration;

use clap::Args;
use meetpoint_server::invitation::Shell;

use super::Offer;
use super::attributes::AttributeArgs;
use super::duration;
use super::operator::ClusterArgs;

/// `meetpoint invite`.
#[derive(Debug, Args)]
pub(crate) struct InviteArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    /// Server URL for the invited machine to connect to.
    ///
    /// By default, uses the URL of a seed that points to this server. If there is none, falls back
    /// to --server, and then to one of this machine's addresses.
    #[arg(long = "join-url", alias = "url", value_name = "URL", value_parser = super::node::url)]
    pub(crate) url: Option<String>,
    /// How long the invitation is valid.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::parse)]
    pub(crate) expires_in: Duration,
    /// Print the QR code even if stdout is not a terminal.
    #[arg(long)]
    pub(crate) qr: bool,
    /// Print only the install command for the given shell.
    #[arg(long, value_name = "SHELL")]
    pub(crate) install: Option<Shell>,
    /// Service for the invited machine to offer after installation.
    ///
    /// The service is set up as with `meetpoint up --install`. Can be repeated.
    #[arg(long = "offer", value_name = "NAME=ADDRESS", value_delimiter = ',')]
    pub(crate) offers: Vec<Offer>,
    #[command(flatten)]
    pub(crate) attributes: AttributeArgs,
}
