//! Arguments for `meetpoint servers`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::duration;
use super::operator::ServerArgs;

/// `meetpoint servers`.
#[derive(Debug, Args)]
// The flags of the server may stand before and after the subcommand.
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct ServersArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    #[command(subcommand)]
    pub(crate) command: Option<ServersCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ServersCommand {
    /// List the servers. This is the default.
    List,
    /// Remove a server permanently, for example after it has failed.
    Remove {
        /// Name or Raft address of the server.
        name: String,
    },
    /// Perform a rolling restart of all servers.
    ///
    /// Each server shuts down gracefully in turn, and must be started again by its process
    /// supervisor. The leader is restarted last.
    Restart {
        /// Time to wait after restarting each server.
        #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
        delay: Option<Duration>,
        /// Abort if a server does not come back within this time.
        #[arg(long, alias = "patience", value_name = "DURATION", default_value = "2m", value_parser = duration::parse)]
        timeout: Duration,
    },
    /// Recover from the permanent loss of a majority of servers.
    ///
    /// Reconfigures one surviving server to run on its own. Stop that server before you run this
    /// command.
    Recover {
        /// Data directory of the surviving server.
        #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-data")]
        data: PathBuf,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}
