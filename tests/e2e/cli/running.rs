//! The running binary: durability while it is killed or backed up, restoration, reloading, draining, and the
//! operator's commands.

mod access;
mod backup;
mod ca;
mod deployment;
mod dev;
mod drain;
mod echo;
mod failed_logins;
mod fingerprint;
mod kill;
mod lifecycle;
mod listeners;
mod live;
mod logs;
mod node;
mod operate;
mod refusals;
mod relay_auth;
mod restore;
pub(crate) mod server;
mod turn;
mod writers;
