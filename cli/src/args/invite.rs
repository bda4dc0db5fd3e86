//! Flags of `meetpoint invite`.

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
    /// URL at which the other machine reaches the server. Default: the URL of a seed that is this server, else --server, else an address of
    /// this machine.
    #[arg(long, value_name = "URL", value_parser = super::node::url)]
    pub(crate) url: Option<String>,
    /// Lifetime of the invitation.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration::parse)]
    pub(crate) expires_in: Duration,
    /// Print the QR code even if standard output is not a terminal.
    #[arg(long)]
    pub(crate) qr: bool,
    /// Print only the line that installs the program, for this shell.
    #[arg(long, value_name = "SHELL")]
    pub(crate) install: Option<Shell>,
    /// Service that the machine offers once the program is installed, as for `meetpoint up --install`. May be repeated.
    #[arg(long = "offer", value_name = "NAME=ADDRESS", value_delimiter = ',')]
    pub(crate) offers: Vec<Offer>,
    #[command(flatten)]
    pub(crate) attributes: AttributeArgs,
}
