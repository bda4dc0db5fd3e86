//! `--help` headings for options shared by several commands.
//!
//! Command-specific options have no heading, which makes clap list them first. For shared options,
//! set `help_heading` on each field. Avoid `next_help_heading` on a shared struct: when the struct
//! is flattened into a command, the heading carries over to the fields declared after it.

pub(super) const CA: &str = "CA options";
pub(super) const CONNECTION: &str = "Connection options";
pub(super) const JOIN: &str = "Join options";
pub(super) const LOGGING: &str = "Logging options";
pub(super) const NETWORK: &str = "Network options";
pub(super) const OUTPUT: &str = "Output options";
