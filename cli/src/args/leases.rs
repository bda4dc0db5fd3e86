//! Arguments for `meetpoint leases`.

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
    /// List the leases and their holders. This is the default.
    List,
    /// Force the release of a lease.
    ///
    /// If another node is waiting for the lease, that node acquires it.
    #[command(alias = "break")]
    Remove {
        /// Name of the lease.
        name: String,
    },
}
