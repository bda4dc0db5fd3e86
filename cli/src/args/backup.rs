//! Flags of `meetpoint backup`, `restore` and `bundle`.

use std::path::PathBuf;

use clap::Args;

use super::operator::ServerArgs;

/// `meetpoint backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Overwrite FILE if it exists.
    #[arg(long)]
    pub(crate) force: bool,
    /// Backup to write, with mode 0600; - is standard output. An incomplete backup is never left behind. The file contains the
    /// server's private keys: protect it like them.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

/// `meetpoint restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Data directory to restore. No server may be using it.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-data")]
    pub(crate) data: PathBuf,
    /// Replace the registry in DIR. The old files are kept in DIR/replaced.
    #[arg(long)]
    pub(crate) force: bool,
    /// Only check FILE; restore nothing.
    #[arg(long, conflicts_with = "force")]
    pub(crate) verify: bool,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON")]
    pub(crate) json: bool,
    /// Backup made by `meetpoint backup`; - is standard input.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

/// `meetpoint bundle`.
#[derive(Debug, Args)]
pub(crate) struct BundleArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Log file of the server to include, the last 4 MiB of it. May be repeated.
    #[arg(long = "log", value_name = "FILE")]
    pub(crate) logs: Vec<PathBuf>,
    /// Archive to write (tar.gz). The file must not exist yet.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}
