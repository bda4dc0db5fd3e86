//! Arguments for `meetpoint origins`.

use clap::{Args, Subcommand};
use meetpoint_server::OriginPattern;

use super::operator::ClusterArgs;

/// `meetpoint origins`.
#[derive(Debug, Args)]
#[command(mut_args(|arg| arg.global(true)))]
pub(crate) struct OriginsArgs {
    #[command(flatten)]
    pub(crate) at: ClusterArgs,
    #[command(subcommand)]
    pub(crate) command: Option<OriginsCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum OriginsCommand {
    /// List the allowed origins.
    List,
    /// Allow a website's pages to join.
    Add {
        /// Origins such as `https://app.example.org`, `https://*.example.org` or
        /// `http://localhost:*`.
        #[arg(required = true, value_name = "ORIGIN")]
        origins: Vec<OriginPattern>,
    },
    /// Stop allowing a website, and disconnect its pages.
    Remove {
        /// Origins as shown by `meetpoint origins list`.
        #[arg(required = true, value_name = "ORIGIN")]
        origins: Vec<OriginPattern>,
    },
}
