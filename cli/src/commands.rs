//! Implementations of the CLI commands, with one module per command.
//!
//! Commands that call the server's REST API are in `operator`. Commands provided by add-ons are in
//! the top-level `addons` module.

pub(crate) mod ca;
pub(crate) mod config;
pub(crate) mod demo;
mod lifecycle;
mod local_server;
pub(crate) mod login;
pub(crate) mod netcheck;
pub(crate) mod node;
pub(crate) mod operator;
pub(crate) mod ping;
pub(crate) mod seed;
pub(crate) mod serve;
pub(crate) mod sign_pass;
pub(crate) mod upgrade;
