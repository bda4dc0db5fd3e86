//! Arguments for `meetpoint rules` and `users`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::operator::ClusterArgs;

/// `meetpoint rules`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct RulesArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: RulesCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RulesCommand {
    /// Print the current access rules.
    ///
    /// The output can be used as input for `meetpoint rules set`. Exits with code 1 if the cluster
    /// has no rules.
    #[command(alias = "get")]
    Show,
    /// Replace the access rules.
    ///
    /// The new rules are rejected if they are invalid or if any of their tests fail. Existing
    /// connections that the new rules do not allow are closed.
    Set {
        /// JSON file containing the rules, optionally with comments and trailing commas.
        file: PathBuf,
    },
    /// Validate a rules file and run its tests.
    ///
    /// Does not need a server. Exits with code 1 if the rules are invalid or a test fails.
    Check {
        /// JSON file containing the rules, optionally with comments and trailing commas.
        file: PathBuf,
    },
    /// Remove the access rules, allowing all nodes to connect.
    Remove,
}

/// `meetpoint users`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct LockoutsArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: LockoutsCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LockoutsCommand {
    /// Lock a user out of the cluster.
    ///
    /// The user's nodes are disconnected and cannot rejoin, and the user's relay credentials are
    /// revoked.
    Lock {
        /// User to lock out.
        ///
        /// This is the owner of the nodes. For nodes that join with a pass (JWT), it is the
        /// issuer's owner prefix followed by the owner claim (`sub` by default).
        user: String,
    },
    /// Unlock a user.
    Unlock {
        /// User to unlock, as shown by `meetpoint users list`.
        user: String,
    },
    /// List locked users.
    List,
}
