//! Arguments for `meetpoint seeds` and `meetpoint seed`.

use std::time::Duration;

use clap::{Args, Subcommand};
use meetpoint_proto::{NetworkType, SeedAddr, SeedName};
use meetpoint_server::SeedArgs;

use super::duration;
use super::operator::ClusterArgs;

/// `meetpoint seed`.
#[derive(Debug, Args)]
pub(crate) struct SeedCommand {
    /// Install the seed as the systemd service `meetpoint-seed`.
    ///
    /// The service runs with the other flags that you specify.
    #[arg(long)]
    pub(crate) install: bool,
    /// Stop and remove the service created by --install.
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
    /// Show how the cluster and its nodes would be affected, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// The flags about a seed's relay.
#[derive(Debug, Args)]
pub(crate) struct PlacementArgs {
    /// Region of the seed, or `-` to clear it.
    ///
    /// An application backend can request relays in a specific region. If omitted, the region is
    /// left unchanged.
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<String>,
    /// Number of allocations at which the seed is considered full.
    ///
    /// If set to 0, only the seed's own limit applies. If omitted, the capacity is left unchanged.
    #[arg(long, value_name = "N")]
    pub(crate) capacity: Option<u32>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SeedsCommand {
    /// List seeds with their verification and relay status.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Add a seed or change its address.
    ///
    /// Once a DYNAMIC cluster has an approved public seed, nodes on the internet can join it.
    /// Unlike a cluster of the type PUBLIC, it also admits nodes that are behind a NAT.
    Put {
        #[command(flatten)]
        change: SeedChangeArgs,
        /// Network type of the seed: PUBLIC or PRIVATE.
        ///
        /// By default, the type is inferred from the seed's address.
        #[arg(long, value_name = "TYPE")]
        network_type: Option<NetworkType>,
        /// Public key that the seed must authenticate with.
        ///
        /// `meetpoint status` on the seed shows this key as `seed_key`. By default, the server
        /// trusts the key that the seed presents when it is first verified.
        #[arg(long, value_name = "KEY")]
        public_key: Option<meetpoint_proto::PublicKey>,
        /// Make the server relay between this cluster's nodes when they have no direct path.
        ///
        /// Use this with the server's own public address. The relay needs no additional ports, and
        /// nodes without UDP are admitted too. Use --relay=false to turn it off. If omitted, the
        /// setting is left unchanged.
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        relay: Option<bool>,
        #[command(flatten)]
        placement: PlacementArgs,
        /// Name and address of the seed.
        #[arg(value_name = "NAME@HOST:PORT")]
        seed: SeedAddr,
    },
    /// Print a command that sets up a public machine as a seed.
    ///
    /// The command can be used only once, and expires after one day.
    Invite {
        #[command(flatten)]
        at: ClusterArgs,
        #[command(flatten)]
        placement: PlacementArgs,
        /// Name of the seed and, optionally, the address at which the server can reach it.
        ///
        /// If you omit the address, the seed connects to the server instead, so the server must be
        /// public.
        #[arg(value_name = "NAME[@HOST:PORT]", value_parser = invited_seed)]
        seed: InvitedSeed,
    },
    /// Approve a seed that registered itself.
    ///
    /// Unapproved seeds do not affect the cluster's network type.
    Approve {
        #[command(flatten)]
        change: SeedChangeArgs,
        /// Name of the seed.
        name: String,
    },
    /// Drain a seed by moving its nodes to other relays.
    ///
    /// No new clients are assigned to a drained seed.
    Drain {
        #[command(flatten)]
        at: ClusterArgs,
        /// Wait until the seed has no allocations left.
        #[arg(long)]
        wait: bool,
        /// Fail if the seed still has allocations after this long.
        ///
        /// The seed continues to drain even if the command times out. By default, there is no
        /// timeout.
        #[arg(long, alias = "patience", requires = "wait", value_name = "DURATION", value_parser = duration::parse)]
        timeout: Option<Duration>,
        /// Name of the seed.
        name: String,
    },
    /// Allow a drained seed to accept nodes and clients again.
    Undrain {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the seed.
        name: String,
    },
    /// Delete a seed.
    ///
    /// If a DYNAMIC cluster has no public seeds left, it behaves like a PRIVATE cluster again.
    #[command(alias = "delete")]
    Remove {
        #[command(flatten)]
        change: SeedChangeArgs,
        /// Name of the seed.
        name: String,
    },
}
