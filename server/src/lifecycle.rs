//! Configuration reload, draining and shutdown for a running server.

pub(crate) mod config_reload;
pub(crate) mod controls;
pub(crate) mod drain;
pub(crate) mod last_start;
mod mounts;
pub(crate) mod reload_handle;
