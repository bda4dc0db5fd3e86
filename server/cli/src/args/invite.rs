//! Flags of `meetpoint invite`.

use std::time::Duration;

use clap::Args;

use super::operator::ClusterArgs;
use crate::duration;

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
}
