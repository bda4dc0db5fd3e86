//! Flags of `meetpoint tokens`, `secrets` and `revocations`.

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
    /// Create a join token. The server can show it only once.
    Create {
        #[command(flatten)]
        at: ClusterArgs,
        /// Description, shown in the list of tokens.
        #[arg(long)]
        label: Option<String>,
        /// Role that can join with the token: node or seed.
        #[arg(long, value_name = "SCOPE", default_value = "node")]
        scope: meetpoint_proto::TokenScope,
        /// Node names that can join with the token; `*` matches any characters. Default: all names.
        #[arg(long, value_name = "PATTERN")]
        name_pattern: Option<meetpoint_proto::NamePattern>,
        /// Lifetime of the token in seconds. Nodes that have joined by then remain members. Default: it does not expire.
        #[arg(long, value_name = "SECONDS")]
        expires_in: Option<u64>,
        /// Number of nodes that can join with the token. Default: unlimited.
        #[arg(long, value_name = "COUNT")]
        max_uses: Option<u32>,
        /// Make each new machine with this token wait until you approve it by `meetpoint nodes approve`.
        #[arg(long)]
        approval: bool,
        #[command(flatten)]
        attributes: AttributeArgs,
    },
    /// List the join tokens. The server does not store the tokens themselves, so only their ids are shown.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Revoke a join token: no new node can join with it. Nodes that have joined with it remain members, and can come
    /// back.
    Revoke {
        #[command(flatten)]
        at: ClusterArgs,
        /// Also remove all nodes that have joined with it: they are disconnected and can't come back.
        #[arg(long)]
        with_nodes: bool,
        /// Id of the token, from the list, or its label if no other token has that.
        id: String,
    },
    /// Replace the admin token. The new one is written to the file of --admin-token-file. Open connections continue.
    RotateAdmin {
        #[command(flatten)]
        server: ServerArgs,
        #[command(flatten)]
        overlap: OverlapArgs,
    },
    /// Replace the viewer token. The new one is written to the file of --viewer-token-file, or printed without that
    /// flag.
    RotateViewer {
        #[command(flatten)]
        server: ServerArgs,
        #[command(flatten)]
        overlap: OverlapArgs,
    },
    /// Stop accepting a replaced admin or viewer token at once.
    DropReplaced {
        #[command(flatten)]
        server: ServerArgs,
        /// Which token: admin or viewer.
        role: ApiRole,
    },
}

/// How long a replaced token is still accepted.
#[derive(Debug, Args)]
pub(crate) struct OverlapArgs {
    /// Seconds for which the old token is still accepted, so that you can give the new one to other programs.
    /// Default: 600.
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
    /// Add a cluster secret. A generated one is shown only once.
    Create {
        #[command(flatten)]
        at: ClusterArgs,
        /// File that holds the secret to add. Default: the server generates one.
        #[arg(long, env = "MEETPOINT_NEW_CLUSTER_SECRET_FILE", value_name = "FILE")]
        secret_file: Option<PathBuf>,
    },
    /// List the cluster secrets. The server does not store the secrets themselves, so only their ids are shown.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Remove a cluster secret. Nodes that have joined with it remain members.
    Remove {
        #[command(flatten)]
        at: ClusterArgs,
        /// Id of the secret, from the list.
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
    /// List the removed nodes.
    List {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Lock out a lost machine by its name: it is disconnected, its peers close their connections to it, and both its key and its join
    /// token are revoked. With an id, only that node is removed.
    Add {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the machine, or id of its node.
        #[arg(value_name = "NODE")]
        id: String,
    },
    /// Allow a removed node to join again. It needs a new join token.
    Lift {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or id of the node.
        #[arg(value_name = "NODE")]
        id: String,
    },
}
