//! Flags of `meetpoint api-tokens`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::duration;
use super::operator::ServerArgs;

const SCOPES: [&str; 7] = ["read", "relay-credentials", "invite", "seeds", "nodes", "logs", "admin"];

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
    /// Create a token. The server can show it only once. Commands take it by --admin-token-file.
    Create {
        /// Name of the token in lists and in the audit log.
        name: String,
        /// What the token may do. May be repeated.
        #[arg(long = "scope", value_name = "SCOPE", required = true, value_delimiter = ',', value_parser = SCOPES)]
        scopes: Vec<String>,
        /// Bind the token to this cluster. Default: it is valid for all clusters, and for the server itself.
        #[arg(long, env = "MEETPOINT_CLUSTER")]
        cluster: Option<String>,
        /// Lifetime of the token, such as 90d. Default: it does not expire.
        #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
        expires_in: Option<Duration>,
    },
    /// List the tokens with their last use.
    List,
    /// Revoke a token. The tokens and credentials that it has created stay valid.
    Revoke {
        /// Name of the token.
        name: String,
    },
}
