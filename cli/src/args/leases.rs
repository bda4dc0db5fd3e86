//! Flags of `meetpoint leases`.

use clap::{Args, Subcommand};

use super::operator::ClusterArgs;

/// `meetpoint leases`.
#[derive(Debug, Args)]
// The flags of the server may stand before and after the subcommand.
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct LeasesArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: Option<LeasesCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeasesCommand {
    /// Take a lease from its holder, and give it to the node that waits for it.
    Break {
        /// Name of the lease.
        name: String,
    },
}
