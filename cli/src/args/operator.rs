//! Options shared by all administrative commands, plus the arguments for `meetpoint nodes`,
//! `explain`, `audit` and `status`.

use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use meetpoint_server::AuditHead;

use super::attributes::AttributeArgs;
use super::heading;

/// How an operator command connects to the server.
#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// URL of the server (`http://HOST:PORT` or `https://HOST:PORT`).
    ///
    /// Defaults to the address that the local server has recorded in its data directory, or else to
    /// `http://127.0.0.1:8080`.
    #[arg(
        long,
        env = "MEETPOINT_SERVER",
        value_name = "URL",
        help_heading = heading::CONNECTION
    )]
    pub(crate) server: Option<String>,
    /// File containing the admin token.
    #[arg(
        long,
        env = "MEETPOINT_ADMIN_TOKEN_FILE",
        default_value = "./meetpoint-data/admin-token",
        value_name = "FILE",
        help_heading = heading::CONNECTION
    )]
    pub(crate) admin_token_file: PathBuf,
    /// File containing the viewer token.
    ///
    /// If set, read-only commands use this token instead of the admin token.
    #[arg(
        long,
        env = "MEETPOINT_VIEWER_TOKEN_FILE",
        value_name = "FILE",
        help_heading = heading::CONNECTION
    )]
    pub(crate) viewer_token_file: Option<PathBuf>,
    /// Expected fingerprint of the server's certificate.
    ///
    /// Needed for HTTPS if the server uses a self-signed certificate. `meetpoint serve` prints the
    /// fingerprint at startup. For a local server, it is read from the join token in the same
    /// directory as the admin token.
    #[arg(
        long,
        env = "MEETPOINT_FINGERPRINT",
        value_name = "FINGERPRINT",
        help_heading = heading::CONNECTION
    )]
    pub(crate) fingerprint: Option<meetpoint_proto::id::Fingerprint>,
    /// Allow plain HTTP connections to a remote server.
    ///
    /// The token is sent unencrypted.
    #[arg(long, env = "MEETPOINT_INSECURE_HTTP", help_heading = heading::CONNECTION)]
    pub(crate) insecure_http: bool,
    /// Print the server's response as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

/// The server and the cluster that a command is about.
#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Name of the cluster.
    #[arg(
        long,
        env = "MEETPOINT_CLUSTER",
        default_value = "default",
        help_heading = heading::CONNECTION
    )]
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
    /// Remove nodes that have been offline for at least this many days.
    ///
    /// The nodes are not revoked, but they need a join token or cluster secret to join again.
    #[arg(long, alias = "forget-away", value_name = "DAYS", conflicts_with = "name")]
    pub(crate) remove_offline: Option<NonZeroU16>,
    /// List only the nodes of this user.
    #[arg(long, value_name = "USER", conflicts_with_all = ["name", "remove_offline"])]
    pub(crate) owner: Option<String>,
    /// Name or ID of a node to show in detail.
    ///
    /// If omitted, all nodes are listed.
    #[arg(value_name = "NODE")]
    pub(crate) name: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodesCommand {
    /// List the registered nodes. This is the default.
    List {
        #[command(flatten)]
        at: ClusterArgs,
        /// List only the nodes of this user.
        #[arg(long, value_name = "USER")]
        owner: Option<String>,
    },
    #[command(flatten)]
    Machine(MachineCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum MachineCommand {
    /// List machines that are waiting for approval.
    ///
    /// A machine needs approval if its join token was created with --approval.
    Pending {
        #[command(flatten)]
        at: ClusterArgs,
    },
    /// Approve a pending machine.
    ///
    /// The machine joins automatically within a few seconds.
    Approve {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the machine, or the ID that it printed.
        #[arg(value_name = "MACHINE")]
        machine: String,
    },
    /// Reject a pending machine.
    ///
    /// Its key remains blocked until you run `meetpoint revocations remove`.
    Deny {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name of the machine, or the ID that it printed.
        #[arg(value_name = "MACHINE")]
        machine: String,
    },
    /// Replace a machine with a newly invited one of the same name.
    ///
    /// The old machine is revoked, and its publishing grants carry over to the new one.
    Replace {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or ID of the node to replace.
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// Remove a node and revoke its key.
    ///
    /// An invited machine also loses its own join token. Shared join tokens remain valid. If a new
    /// machine has logged in under the same name, it takes over as with `meetpoint nodes replace`.
    #[command(aliases = ["delete", "rm"])]
    Remove {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or ID of the node to remove.
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// Set a node's owner or replace its tags.
    ///
    /// The change takes effect in the access rules immediately.
    Set {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or ID of the node.
        #[arg(value_name = "NODE")]
        node: String,
        #[command(flatten)]
        attributes: AttributeArgs,
        /// Clear the existing owner and tags before applying --owner and --tag.
        #[arg(long)]
        clear: bool,
    },
    /// Rename a machine.
    ///
    /// The new name overrides the --name that the machine is started with. Existing connections are
    /// not interrupted.
    Rename {
        #[command(flatten)]
        at: ClusterArgs,
        /// Name or ID of the node.
        #[arg(value_name = "NODE")]
        node: String,
        /// New name.
        #[arg(value_name = "NAME", value_parser = super::node::name)]
        name: String,
    },
}

/// `meetpoint explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    /// ID of the first node, or its name if it is online.
    pub(crate) a: String,
    /// ID of the second node, or its name if it is online.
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
    /// Verify the integrity of the audit log.
    ///
    /// Checks the hash chain to detect modified, removed or inserted entries, and prints the head
    /// of the chain. To also detect a truncated or completely rewritten log, store the head
    /// somewhere else and pass it to --head next time. Exits with code 1 if verification fails.
    Verify {
        #[command(flatten)]
        server: ServerArgs,
        /// Verify the log in this data directory instead of querying a server.
        ///
        /// The directory can also be a copy.
        #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR")]
        data: Option<PathBuf>,
        /// Chain head printed by an earlier run.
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
