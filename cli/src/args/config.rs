//! Arguments for `meetpoint config`, `completions` and `man`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{NodeArgs, ServeCommand, heading};

/// `meetpoint config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    #[command(subcommand)]
    pub(crate) command: ConfigCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Show a command's effective settings and their sources.
    ///
    /// For each setting, shows whether the value comes from a flag, an environment variable, the
    /// configuration file or the default. Secrets are redacted. Exits with code 2 if the
    /// configuration is invalid.
    Explain {
        /// Print the settings as JSON.
        #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
        json: bool,
        #[command(subcommand)]
        command: ExplainedCommand,
    },
    /// Convert a coturn configuration file or command line.
    ///
    /// Prints a TOML file for `meetpoint serve --config`. Comments at the end list each line that
    /// was not translated, and why. The output includes your shared secrets, so keep it private.
    Import {
        /// coturn configuration file, usually /etc/turnserver.conf.
        ///
        /// The file can also contain a `turnserver` or `docker run` command, or just its flags.
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
}

/// The command whose configuration is shown. It is not run.
#[derive(Debug, Subcommand)]
pub(crate) enum ExplainedCommand {
    /// Show the settings for `meetpoint serve`.
    Serve(Box<ServeCommand>),
    /// Show the settings for `meetpoint node`.
    Node(Box<NodeArgs>),
}

/// `meetpoint completions`.
#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// Shell to generate completions for.
    pub(crate) shell: clap_complete::Shell,
}

/// `meetpoint man`.
#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// Output directory, which must already exist.
    ///
    /// One page is written for each command.
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
}
