//! Flags of `meetpoint seeds`.

use clap::{Args, Subcommand};
use meetpoint_proto::{NetworkType, SeedAddr};

use super::operator::ClusterArgs;

/// `meetpoint seeds`.
#[derive(Debug, Args)]
pub(crate) struct SeedsArgs {
    #[command(subcommand)]
    pub(crate) command: SeedsCommand,
}

/// The flags of all commands that change a seed.
#[derive(Debug, Args)]
pub(crate) struct SeedChangeArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    /// Only print what would happen to the cluster and its nodes.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SeedsCommand {
    /// List the seeds and the results of their verification.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Add a seed, or change its address. The first approved public seed makes a DYNAMIC cluster effectively PUBLIC.
    Put {
        #[command(flatten)]
        change: SeedChangeArgs,
        /// Network type of the seed: PUBLIC or PRIVATE. Default: that of its address.
        #[arg(long, value_name = "TYPE")]
        network_type: Option<NetworkType>,
        /// Public key with which the seed must prove itself: `seed_key` in its `meetpoint status`. Default: the key
        /// that it presents at its first verification.
        #[arg(long, value_name = "KEY")]
        public_key: Option<meetpoint_proto::PublicKey>,
        /// Name and address of the seed.
        #[arg(value_name = "NAME@HOST:PORT")]
        seed: SeedAddr,
    },
    /// Approve a seed that has registered itself. Seeds without approval do not affect the cluster's network type.
    Approve {
        #[command(flatten)]
        change: SeedChangeArgs,
        /// Name of the seed.
        name: String,
    },
    /// Delete a seed. Without a public seed, a DYNAMIC cluster becomes effectively PRIVATE again.
    Delete {
        #[command(flatten)]
        change: SeedChangeArgs,
        /// Name of the seed.
        name: String,
    },
}
