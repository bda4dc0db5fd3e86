//! The commands, one module each. `operator` has those that call a server's REST interface. The add-ons' commands are in `addons`.

pub(crate) mod ca;
pub(crate) mod config;
pub(crate) mod demo;
mod lifecycle;
pub(crate) mod login;
pub(crate) mod netcheck;
pub(crate) mod node;
pub(crate) mod operator;
pub(crate) mod ping;
pub(crate) mod seed;
pub(crate) mod serve;
pub(crate) mod upgrade;
