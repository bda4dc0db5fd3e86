//! The flags that all operator commands share, and those of `meetpoint nodes`, `explain`, `audit` and `status`.

use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use meetpoint_server::AuditHead;

use super::attributes::AttributeArgs;

/// How an operator command connects to the server.
#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// URL of the server: http://HOST:PORT or https://HOST:PORT.
    #[arg(long, env = "MEETPOINT_SERVER", default_value = "http://127.0.0.1:8080", value_name = "URL")]
    pub(crate) server: String,
    /// File that holds the admin token.
    #[arg(
        long,
        env = "MEETPOINT_ADMIN_TOKEN_FILE",
        default_value = "./meetpoint-data/admin-token",
        value_name = "FILE"
    )]
    pub(crate) admin_token_file: PathBuf,
    /// File that holds the viewer token. If set, commands that only read use it instead of the admin token.
    #[arg(long, env = "MEETPOINT_VIEWER_TOKEN_FILE", value_name = "FILE")]
    pub(crate) viewer_token_file: Option<PathBuf>,
    /// Fingerprint of the server's certificate, for https to a self-signed one. `meetpoint serve` prints it
    /// at its start. For a server on this machine, the join token beside the admin token has it.
    #[arg(long, env = "MEETPOINT_FINGERPRINT", value_name = "FINGERPRINT")]
    pub(crate) fingerprint: Option<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP to a server on another machine. The token is then sent unencrypted.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP")]
    pub(crate) insecure_http: bool,
    /// Print the server's response as JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
}

/// The server and the cluster that a command is about.
#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Name of the cluster.
    #[arg(long, env = "MEETPOINT_CLUSTER", default_value = "default")]
    pub(crate) cluster: String,
}

/// `meetpoint nodes`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct NodesArgs {
    #[command(subcommand)]
    pub(crate) command: Option<NodesCommand>,
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    /// Forget the nodes that have been absent for at least this number of days, instead of listing them. They are not locked out, but need
    /// a join token or a cluster secret again.
    #[arg(long, value_name = "DAYS", conflicts_with = "name")]
    pub(crate) forget_away: Option<NonZeroU16>,
    /// Show the details of this node: its name or its id. Default: a table of all nodes.
    #[arg(value_name = "NODE")]
    pub(crate) name: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodesCommand {
    /// List the machines that wait for approval, because their join token was made with `--approval`.
    Pending {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Let a machine that waits for approval join. It goes on by itself within seconds.
    Approve {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the machine, or its id as it has printed it.
        #[arg(value_name = "MACHINE")]
        machine: String,
    },
    /// Refuse a machine that waits for approval. Its key stays refused until `meetpoint revocations lift`.
    Deny {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the machine, or its id as it has printed it.
        #[arg(value_name = "MACHINE")]
        machine: String,
    },
    /// Let a newly invited machine take the place of the one that has its name: the old one is locked out, and its grants stay.
    // The refusal `name_taken` of earlier releases tells the operator to delete the node.
    #[command(alias = "delete")]
    Replace {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or id of the old machine's node.
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// Set a node's owner, or replace its tags. The access rules apply to them at once.
    Set {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or id of the node.
        #[arg(value_name = "NODE")]
        node: String,
        #[command(flatten)]
        attributes: AttributeArgs,
        /// Remove the owner unless --owner is given, and the tags unless --tag is given.
        #[arg(long)]
        clear: bool,
    },
    /// Give a machine another name, which it keeps whatever `--name` it is started with. Its connections go on.
    Rename {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or id of the node.
        #[arg(value_name = "NODE")]
        node: String,
        /// The new name.
        #[arg(value_name = "NAME", value_parser = super::node::name)]
        name: String,
    },
}

/// `meetpoint explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    /// First node: its id, or its name if it is present.
    pub(crate) a: String,
    /// Second node.
    pub(crate) b: String,
}

/// `meetpoint audit`.
#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    #[command(subcommand)]
    pub(crate) command: AuditCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Verify the hash chain of the audit log: no entry was changed, removed or inserted. Prints the head of the
    /// chain. Store the head elsewhere and pass it as --head later, to also detect a truncated or completely
    /// rewritten log. Exit code 1 if the log is not intact.
    Verify {
        #[command(flatten)]
        server: ServerArgs,
        /// Data directory (or a copy of one) to verify instead of a running server's log.
        #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR")]
        data: Option<PathBuf>,
        /// Head of the chain from an earlier run.
        #[arg(long, value_name = "NUMBER:HASH")]
        head: Option<AuditHead>,
    },
}

/// `meetpoint status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
}
