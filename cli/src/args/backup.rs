//! Arguments for `meetpoint backup`, `restore` and `bundle`.

use std::path::PathBuf;

use clap::Args;

use super::heading;
use super::operator::ServerArgs;

/// `meetpoint backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Overwrite FILE if it exists.
    #[arg(long)]
    pub(crate) force: bool,
    /// Output file, or `-` for stdout.
    ///
    /// The file is created with mode 0600. If the backup fails, no partial file is left behind. The
    /// backup contains the server's private keys, so store it securely.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

/// `meetpoint restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Data directory to restore into.
    ///
    /// The directory must not be in use by a running server.
    #[arg(long, env = "MEETPOINT_DATA", value_name = "DIR", default_value = "./meetpoint-data")]
    pub(crate) data: PathBuf,
    /// Replace an existing registry in DIR.
    ///
    /// The old files are moved to `DIR/replaced`.
    #[arg(long)]
    pub(crate) force: bool,
    /// Verify the backup without restoring it.
    #[arg(long, conflicts_with = "force")]
    pub(crate) verify: bool,
    /// Print the result as JSON.
    #[arg(long, env = "MEETPOINT_JSON", help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
    /// Backup file created by `meetpoint backup`, or `-` for stdin.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}

/// `meetpoint bundle`.
#[derive(Debug, Args)]
pub(crate) struct BundleArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Server log file to include.
    ///
    /// Only the last 4 MiB are included. Can be repeated.
    #[arg(long = "log", value_name = "FILE")]
    pub(crate) logs: Vec<PathBuf>,
    /// Output file (tar.gz), which must not already exist.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
}
