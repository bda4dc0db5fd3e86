//! Flags of `meetpoint servers`.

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
    /// Remove a server permanently, for example a broken one.
    Remove {
        /// Name or raft address of the server.
        name: String,
    },
    /// Restart all servers, one after the other and the leader last. Each shuts down gracefully, and its supervisor has to start it again.
    Restart {
        /// Pause after each restarted server.
        #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
        delay: Option<Duration>,
        /// Stop if a server is not back after this time.
        #[arg(long, alias = "timeout", value_name = "DURATION", default_value = "2m", value_parser = duration::parse)]
        patience: Duration,
    },
    /// Make one server continue alone, after a majority of the servers was lost permanently. It must not be running.
    Recover {
        /// Data directory of the remaining server.
        #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-data")]
        data: PathBuf,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}
