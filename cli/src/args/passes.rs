//! Arguments for `meetpoint passes`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use meetpoint_proto::NodeId;

use super::operator::ClusterArgs;
use super::pass_source::{NodeIdArgs, SignArgs};

/// `meetpoint passes`.
#[derive(Debug, Args)]
pub(crate) struct PassesArgs {
    #[command(subcommand)]
    pub(crate) command: PassesCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PassesCommand {
    /// Explain why the server would accept or reject a pass.
    ///
    /// The server evaluates the JWT as if a node were joining with it, but admits no node. Exits
    /// with code 1 if the pass would be rejected.
    Check(CheckPassArgs),
    /// Sign a pass for development and testing.
    Sign(SignArgs),
    /// Print the node ID that a pass must be issued for.
    NodeId(NodeIdArgs),
}

/// `meetpoint passes check`.
#[derive(Debug, Args)]
pub(crate) struct CheckPassArgs {
    /// File containing the JWT, `-` for standard input, or the JWT itself.
    #[arg(value_name = "FILE")]
    pub(crate) pass: PathBuf,
    /// ID of the node that would present the pass.
    ///
    /// Defaults to the node that the pass is bound to.
    #[arg(long, value_name = "ID")]
    pub(crate) node: Option<NodeId>,
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
}
