//! Flags of `meetpoint issuers`, `rules` and `users`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::operator::ClusterArgs;

/// `meetpoint issuers`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct IssuersArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: IssuersCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum IssuersCommand {
    /// Accept the passes of a backend. This replaces an issuer of the same name.
    Add {
        /// Name of the issuer.
        name: String,
        /// File with its public keys, in PEM or as a JWK Set: Ed25519, P-256 or RSA.
        #[arg(long, value_name = "FILE", required_unless_present = "jwks_url", conflicts_with = "jwks_url")]
        key: Option<PathBuf>,
        /// URL from which the server fetches its JWK Set.
        #[arg(long, value_name = "URL")]
        jwks_url: Option<String>,
        /// The claim `iss` of its passes. Default: the name.
        #[arg(long, value_name = "ISS")]
        issuer: Option<String>,
        /// The claim `aud` of its passes. Default: `meetpoint:CLUSTER`.
        #[arg(long, value_name = "AUD")]
        audience: Option<String>,
    },
    /// List the issuers.
    List,
    /// Remove an issuer, and disconnect the nodes that have its passes.
    Remove {
        /// Name of the issuer.
        name: String,
    },
}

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
    /// Print the rules in the form that `rules set` reads. Exit code 1 if the cluster has none.
    Show,
    /// Replace the rules, unless they have a mistake or a failing test. Connections that they forbid end.
    Set {
        /// File with the rules, in JSON.
        file: PathBuf,
    },
    /// Check a file and run its tests, without a server. Exit code 1 for a mistake or a failing test.
    Check {
        /// File with the rules, in JSON.
        file: PathBuf,
    },
    /// Remove the rules, so that every node may reach every other.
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
    /// Lock a user out. The user's nodes are disconnected and can't join, and the user's relay credentials end.
    Lock {
        /// The owner of nodes, which is the claim `sub` of passes.
        user: String,
    },
    /// Let a user in again.
    Unlock {
        /// The user, from the list.
        user: String,
    },
    /// List the users who are locked out.
    List,
}
