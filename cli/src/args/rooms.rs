//! Arguments of `meetpoint rooms`.

use clap::{Args, Subcommand};

use super::ClusterArgs;

/// `meetpoint rooms`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct RoomsArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: Option<RoomsCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoomsCommand {
    /// List the rooms that have members (the default).
    List,
    /// List the members of a room.
    Show {
        /// Name of the room.
        #[arg(allow_hyphen_values = true)]
        room: String,
    },
    /// Remove a member from a room.
    ///
    /// To return, the user needs a pass (JWT) that was issued after the removal.
    Remove {
        /// Name of the room.
        #[arg(allow_hyphen_values = true)]
        room: String,
        /// ID or name of the node.
        member: String,
        /// Reason to report to the member's application.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Remove all members from a room.
    ///
    /// Passes (JWTs) that were issued earlier no longer grant access to the room.
    Close {
        /// Name of the room.
        #[arg(allow_hyphen_values = true)]
        room: String,
        /// Reason to report to the members' applications.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
}
