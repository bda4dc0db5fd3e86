//! Platform-specific helpers for directories, the hostname, resource limits, the current
//! executable, temporary files, the shell and signals.

pub(crate) mod config_dir;
pub(crate) mod hostname;
pub(crate) mod limits;
pub(crate) mod program;
pub(crate) mod scratch;
pub(crate) mod shell;
pub(crate) mod signals;
