//! Stable log targets that do not change when a module is moved.
//!
//! Targets appear in log lines, and users can filter by them with `--log-level`.

pub(crate) const DEMO_FORWARD: &str = "meetpoint_cli::demo::forward";
pub(crate) const INVITE: &str = "meetpoint_cli::operator::invite";
pub(crate) const NODE: &str = "meetpoint_cli::node";
pub(crate) const NODE_PRINTER: &str = "meetpoint_cli::node::printer";
pub(crate) const OUTAGE: &str = "meetpoint_cli::outage";
#[cfg(unix)]
pub(crate) const SERVE: &str = "meetpoint_cli::serve";
pub(crate) const SERVE_ANNOUNCE: &str = "meetpoint_cli::serve::announce";
