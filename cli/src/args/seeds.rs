//! Flags of `meetpoint seeds` and `meetpoint seed`.

use std::time::Duration;

use clap::{Args, Subcommand};
use meetpoint_proto::{NetworkType, SeedAddr, SeedName};
use meetpoint_server::SeedArgs;

use super::duration;
use super::operator::ClusterArgs;

/// `meetpoint seed`.
#[derive(Debug, Args)]
pub(crate) struct SeedCommand {
    /// Run the seed as the systemd service meetpoint-seed from now on, with these flags.
    #[arg(long)]
    pub(crate) install: bool,
    /// Stop and remove that service.
    #[arg(long, conflicts_with = "install")]
    pub(crate) uninstall: bool,
    #[command(flatten)]
    pub(crate) seed: SeedArgs,
}

/// A seed that is invited, with its address if that is known.
#[derive(Debug, Clone)]
pub(crate) enum InvitedSeed {
    Named(SeedName),
    At(SeedAddr),
}

fn invited_seed(text: &str) -> Result<InvitedSeed, String> {
    if text.contains('@') {
        text.parse().map(InvitedSeed::At).map_err(|error| error.to_string())
    } else {
        text.parse().map(InvitedSeed::Named).map_err(|error| error.to_string())
    }
}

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

/// The flags about a seed's relay.
#[derive(Debug, Args)]
pub(crate) struct PlacementArgs {
    /// Region of the seed, by which a backend can ask for relays; `-` removes it. Default: unchanged.
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<String>,
    /// Number of allocations at which the seed is full; 0 leaves only its own limit. Default: unchanged.
    #[arg(long, value_name = "N")]
    pub(crate) capacity: Option<u32>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SeedsCommand {
    /// List the seeds, the results of their verification, and the state of their relays.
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
        #[command(flatten)]
        placement: PlacementArgs,
        /// Name and address of the seed.
        #[arg(value_name = "NAME@HOST:PORT")]
        seed: SeedAddr,
    },
    /// Print the line that makes a public machine a seed. It can be used once, within a day.
    Invite {
        #[command(flatten)]
        at: ClusterArgs,
        #[command(flatten)]
        placement: PlacementArgs,
        /// Name of the seed, and the address at which the server dials it. Without one, the seed dials a public server.
        #[arg(value_name = "NAME[@HOST:PORT]", value_parser = invited_seed)]
        seed: InvitedSeed,
    },
    /// Approve a seed that has registered itself. Seeds without approval do not affect the cluster's network type.
    Approve {
        #[command(flatten)]
        change: SeedChangeArgs,
        /// Name of the seed.
        name: String,
    },
    /// Move a seed's nodes to other relays, and send it no new clients.
    Drain {
        #[command(flatten)]
        at: ClusterArgs,
        /// Wait until the seed has no allocations.
        #[arg(long)]
        wait: bool,
        /// Fail if the seed is not empty after this time. It goes on draining. Default: no limit.
        #[arg(long, requires = "wait", value_name = "DURATION", value_parser = duration::parse)]
        patience: Option<Duration>,
        /// Name of the seed.
        name: String,
    },
    /// Let a drained seed take nodes and clients again.
    Undrain {
        #[command(flatten)]
        at: ClusterArgs,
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
