//! Arguments for `meetpoint api-tokens`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::duration;
use super::operator::ServerArgs;

const SCOPES: [&str; 9] =
    ["read", "relay-issue", "relay-quotas", "relay-credentials", "invite", "seeds", "nodes", "logs", "admin"];

/// `meetpoint api-tokens`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct ScopedTokensArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    #[command(subcommand)]
    pub(crate) command: ScopedTokensCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ScopedTokensCommand {
    /// Create an API token.
    ///
    /// The token is shown only once and cannot be retrieved later. To use it with other commands,
    /// save it to a file and specify that file with --admin-token-file.
    Create {
        /// Name that identifies the token in listings and in the audit log.
        name: String,
        /// Permission to grant to the token.
        ///
        /// Can be repeated.
        #[arg(long = "scope", value_name = "SCOPE", required = true, value_delimiter = ',', value_parser = SCOPES)]
        scopes: Vec<String>,
        /// Restrict the token to this cluster.
        ///
        /// By default, the token is valid for all clusters and for server-wide operations.
        #[arg(long, env = "MEETPOINT_CLUSTER")]
        cluster: Option<String>,
        /// How long the token is valid, such as 90d.
        ///
        /// By default, the token never expires.
        #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
        expires_in: Option<Duration>,
    },
    /// List API tokens and when they were last used.
    List,
    /// Revoke an API token.
    ///
    /// Tokens and credentials that were created with it remain valid.
    Revoke {
        /// Name of the token.
        name: String,
    },
}
