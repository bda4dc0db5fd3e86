//! Arguments for `meetpoint notifications`.

use clap::{Args, Subcommand};

use super::operator::ServerArgs;

/// `meetpoint notifications`.
#[derive(Debug, Args)]
// The flags of the server may stand before and after the subcommand.
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct NotificationsArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    #[command(subcommand)]
    pub(crate) command: Option<NotificationsCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NotificationsCommand {
    /// Send a test notification to every channel.
    ///
    /// Exits with code 1 if delivery to any channel fails.
    Test,
}
