//! Arguments for `meetpoint issuers`, `rules` and `users`.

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
    /// Add an issuer of passes (JWTs).
    ///
    /// The server accepts passes signed by this issuer, which is typically your application's
    /// backend. An existing issuer with the same name is replaced.
    Add {
        /// Name of the issuer.
        name: String,
        /// File containing the issuer's public keys.
        ///
        /// The file must be in PEM or JWK Set format. Ed25519, P-256 and RSA keys are supported.
        #[arg(long, value_name = "FILE", required_unless_present = "jwks_url", conflicts_with = "jwks_url")]
        key: Option<PathBuf>,
        /// URL from which the server fetches the issuer's JWK Set.
        #[arg(long, value_name = "URL")]
        jwks_url: Option<String>,
        /// Expected `iss` claim.
        ///
        /// Defaults to the name of the issuer.
        #[arg(long, value_name = "ISS")]
        issuer: Option<String>,
        /// Expected `aud` claim.
        ///
        /// Defaults to `meetpoint:CLUSTER`.
        #[arg(long, value_name = "AUD")]
        audience: Option<String>,
    },
    /// List the issuers.
    List,
    /// Remove an issuer.
    ///
    /// Nodes that joined with a pass from this issuer are disconnected.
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
    /// Print the current access rules.
    ///
    /// The output can be used as input for `meetpoint rules set`. Exits with code 1 if the cluster
    /// has no rules.
    Show,
    /// Replace the access rules.
    ///
    /// The new rules are rejected if they are invalid or if any of their tests fail. Existing
    /// connections that the new rules do not allow are closed.
    Set {
        /// JSON file containing the rules.
        file: PathBuf,
    },
    /// Validate a rules file and run its tests.
    ///
    /// Does not need a server. Exits with code 1 if the rules are invalid or a test fails.
    Check {
        /// JSON file containing the rules.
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
        /// This is the owner of the nodes. For nodes that join with a pass (JWT), it is the `sub`
        /// claim.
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
