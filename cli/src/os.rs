//! Access to the operating system: folders, the host name, limits, the program file and signals.

pub(crate) mod config_dir;
pub(crate) mod hostname;
pub(crate) mod limits;
pub(crate) mod program;
pub(crate) mod signals;
