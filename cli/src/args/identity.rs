//! Arguments for `meetpoint tokens`, `secrets` and `revocations`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::attributes::AttributeArgs;
use super::operator::{ClusterArgs, ServerArgs};

/// `meetpoint tokens`.
#[derive(Debug, Args)]
pub(crate) struct TokensArgs {
    #[command(subcommand)]
    pub(crate) command: TokensCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokensCommand {
    /// Create a join token.
    ///
    /// The token is shown only once and cannot be retrieved later.
    Create {
        #[command(flatten)]
        at: ClusterArgs,
        /// Description to show in the token list.
        #[arg(long)]
        label: Option<String>,
        /// What the token can be used to join as: `node` or `seed`.
        #[arg(long, value_name = "SCOPE", default_value = "node")]
        scope: meetpoint_proto::TokenScope,
        /// Restrict the token to node names that match this pattern.
        ///
        /// `*` matches any sequence of characters. By default, any name is allowed.
        #[arg(long, value_name = "PATTERN")]
        name_pattern: Option<meetpoint_proto::NamePattern>,
        /// Number of seconds until the token expires.
        ///
        /// Nodes that have already joined remain members after it expires. By default, the token
        /// never expires.
        #[arg(long, value_name = "SECONDS")]
        expires_in: Option<u64>,
        /// Maximum number of nodes that can join with the token.
        ///
        /// By default, there is no limit.
        #[arg(long, value_name = "COUNT")]
        max_uses: Option<u32>,
        /// Require approval for each new machine that uses the token.
        ///
        /// Approve machines with `meetpoint nodes approve`.
        #[arg(long)]
        approval: bool,
        #[command(flatten)]
        attributes: AttributeArgs,
    },
    /// List join tokens.
    ///
    /// Tokens are listed by ID, because the server does not store the tokens themselves.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Revoke a join token.
    ///
    /// New nodes can no longer join with the token. Nodes that have already joined with it remain
    /// members and can still reconnect.
    Revoke {
        #[command(flatten)]
        at: ClusterArgs,
        /// Also revoke all nodes that joined with the token.
        ///
        /// These nodes are disconnected and cannot rejoin.
        #[arg(long)]
        with_nodes: bool,
        /// Token ID from `meetpoint tokens list`, or the token's label if it is unique.
        id: String,
    },
    /// Rotate the admin token.
    ///
    /// The new token is written to the file specified by --admin-token-file. Existing connections
    /// are not interrupted.
    RotateAdmin {
        #[command(flatten)]
        server: ServerArgs,
        #[command(flatten)]
        overlap: OverlapArgs,
    },
    /// Rotate the viewer token.
    ///
    /// The new token is written to the file specified by --viewer-token-file. If that option is not
    /// set, the token is printed instead.
    RotateViewer {
        #[command(flatten)]
        server: ServerArgs,
        #[command(flatten)]
        overlap: OverlapArgs,
    },
    /// Revoke the old admin or viewer token after a rotation.
    ///
    /// The old token stops working immediately, instead of at the end of the overlap period.
    #[command(alias = "drop-replaced")]
    RevokeReplaced {
        #[command(flatten)]
        server: ServerArgs,
        /// Which token to revoke.
        role: ApiRole,
    },
}

/// How long a replaced token is still accepted.
#[derive(Debug, Args)]
pub(crate) struct OverlapArgs {
    /// Number of seconds for which the old token remains valid.
    ///
    /// This gives you time to update other clients with the new token. Defaults to 600.
    #[arg(long, value_name = "SECONDS")]
    pub(crate) overlap: Option<u64>,
}

/// A token of the REST interface.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum ApiRole {
    /// Full access.
    Admin,
    /// Read-only access.
    Viewer,
}

/// `meetpoint secrets`.
#[derive(Debug, Args)]
pub(crate) struct ClusterSecretsArgs {
    #[command(subcommand)]
    pub(crate) command: ClusterSecretsCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterSecretsCommand {
    /// Add a cluster secret.
    ///
    /// If the server generates the secret, it is shown only once.
    Create {
        #[command(flatten)]
        at: ClusterArgs,
        /// File containing the secret to add.
        ///
        /// By default, the server generates a secret.
        #[arg(long, env = "MEETPOINT_NEW_CLUSTER_SECRET_FILE", value_name = "FILE")]
        secret_file: Option<PathBuf>,
    },
    /// List cluster secrets.
    ///
    /// Secrets are listed by ID, because the server does not store the secrets themselves.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Remove a cluster secret.
    ///
    /// Nodes that have already joined with it remain members.
    Remove {
        #[command(flatten)]
        at: ClusterArgs,
        /// Secret ID, as shown by `meetpoint secrets list`.
        id: String,
    },
}

/// `meetpoint revocations`.
#[derive(Debug, Args)]
pub(crate) struct RevocationsArgs {
    #[command(subcommand)]
    pub(crate) command: RevocationsCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RevocationsCommand {
    /// List revoked nodes.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Revoke a node, such as a lost or stolen machine.
    ///
    /// The node is disconnected, and its peers close their connections to it. If you specify a
    /// name, both the machine's key and its join token are revoked. If you specify an ID, only that
    /// node is revoked.
    Add {
        #[command(flatten)]
        at: ClusterArgs,
        /// Machine name or node ID.
        #[arg(value_name = "NODE")]
        id: String,
    },
    /// Allow a revoked node to join again.
    ///
    /// The node needs a new join token.
    #[command(alias = "lift")]
    Remove {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or ID of the node.
        #[arg(value_name = "NODE")]
        id: String,
    },
}
