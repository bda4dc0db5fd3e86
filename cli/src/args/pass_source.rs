//! Options for joining with a pass, and the arguments for `meetpoint passes sign` and `node-id`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use meetpoint_proto::NodeId;
use meetpoint_proto::access::check_room_name;

use super::{duration, heading};

/// The environment variable in which `--pass-command` receives the node's ID.
pub(crate) const NODE_ID_VARIABLE: &str = "MEETPOINT_NODE_ID";

/// Where a node gets its passes.
#[derive(Debug, Clone, Args)]
pub(crate) struct PassSourceArgs {
    /// File containing a pass (JWT), used instead of a join token.
    ///
    /// The pass must be issued for the ID of --key, which `meetpoint passes node-id` prints. The
    /// file is read again before the pass expires.
    #[arg(
        long = "pass-file",
        id = "pass_file",
        env = "MEETPOINT_PASS_FILE",
        value_name = "FILE",
        help_heading = heading::JOIN
    )]
    pub(crate) file: Option<PathBuf>,
    /// Shell command that prints a pass (JWT), used instead of a join token.
    ///
    /// The command receives the node's ID in the environment variable `MEETPOINT_NODE_ID`, and can
    /// prompt the user on standard error. It runs again before the pass expires.
    #[arg(
        long = "pass-command",
        id = "pass_command",
        env = "MEETPOINT_PASS_COMMAND",
        hide_env_values = true,
        value_name = "COMMAND",
        conflicts_with = "pass_file",
        help_heading = heading::JOIN
    )]
    pub(crate) command: Option<String>,
    /// Time limit for each run of --pass-command, including any interactive login.
    #[arg(
        long = "pass-timeout",
        id = "pass_timeout",
        env = "MEETPOINT_PASS_TIMEOUT",
        value_name = "DURATION",
        default_value = "5m",
        value_parser = duration::parse,
        help_heading = heading::JOIN
    )]
    pub(crate) timeout: Duration,
}

impl PassSourceArgs {
    /// Whether the node joins with a pass.
    pub(crate) fn is_set(&self) -> bool {
        self.file.is_some() || self.command.is_some()
    }
}

/// `meetpoint passes sign`.
#[derive(Debug, Args)]
pub(crate) struct SignArgs {
    /// PEM file containing the issuer's private key (Ed25519, P-256, P-384 or RSA).
    #[arg(long, value_name = "FILE")]
    pub(crate) key: PathBuf,
    /// Value of the `iss` claim, which is the issuer's name unless you registered another value.
    #[arg(long, value_name = "ISSUER")]
    pub(crate) issuer: String,
    /// User who owns the node.
    #[arg(long, value_name = "USER")]
    pub(crate) owner: String,
    /// ID of the node, as printed by `meetpoint passes node-id`.
    ///
    /// Not needed when this command runs as a --pass-command.
    #[arg(long, env = NODE_ID_VARIABLE, value_name = "ID")]
    pub(crate) node: NodeId,
    /// Name of the node.
    ///
    /// By default, the server derives a name from the node's ID.
    #[arg(long, value_parser = super::node::name)]
    pub(crate) name: Option<String>,
    /// Room that the node may enter.
    ///
    /// A trailing `*` is a wildcard. Can be repeated.
    #[arg(long = "room", value_name = "ROOM", value_parser = room)]
    pub(crate) rooms: Vec<String>,
    /// Tag to assign to the node.
    ///
    /// Can be repeated.
    #[arg(long = "tag", value_name = "TAG")]
    pub(crate) tags: Vec<String>,
    /// Lifetime of the pass.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration::parse)]
    pub(crate) ttl: Duration,
    /// Value of the `aud` claim, which is `meetpoint:CLUSTER` unless you registered another value.
    #[arg(long, default_value = "meetpoint:default")]
    pub(crate) audience: String,
    /// Value of the `kid` header, if the issuer's keys have IDs.
    #[arg(long, value_name = "ID")]
    pub(crate) key_id: Option<String>,
}

/// `meetpoint passes node-id`.
#[derive(Debug, Args)]
pub(crate) struct NodeIdArgs {
    /// File containing the node's private key.
    ///
    /// If the file does not exist, it is created with mode 0600.
    #[arg(long, env = "MEETPOINT_KEY", value_name = "FILE")]
    pub(crate) key: PathBuf,
}

/// Parses a room name.
pub(super) fn room(text: &str) -> Result<String, String> {
    check_room_name(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}
