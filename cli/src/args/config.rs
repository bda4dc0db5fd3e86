//! Flags of `meetpoint config`, `completions` and `man`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{NodeArgs, ServeCommand};

/// `meetpoint config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    #[command(subcommand)]
    pub(crate) command: ConfigCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Show each setting that a command would start with, and whether it comes from a flag, a variable, the file or
    /// the default. Secrets are hidden. Exit code 2 if the command would refuse the configuration.
    Explain {
        /// Print the settings as JSON.
        #[arg(long, env = "MEETPOINT_JSON")]
        json: bool,
        #[command(subcommand)]
        command: ExplainedCommand,
    },
}

/// The command whose configuration is shown. It is not run.
#[derive(Debug, Subcommand)]
pub(crate) enum ExplainedCommand {
    /// The rendezvous server.
    Serve(Box<ServeCommand>),
    /// A node.
    Node(Box<NodeArgs>),
}

/// `meetpoint completions`.
#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// Shell for which the script is printed.
    pub(crate) shell: clap_complete::Shell,
}

/// `meetpoint man`.
#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// Existing directory into which the pages are written, one per command.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
}
