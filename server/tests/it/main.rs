//! Black-box tests of the server: real sockets on free ports, a real SQLite file, real clients.

#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

mod admin_networks;
mod api_tokens;
mod audit;
mod callers;
mod certificate;
mod changed_settings;
mod client;
mod clusters;
mod config;
mod contract;
mod control;
mod dashboard;
mod dashboard_data;
mod events;
mod full_disk;
mod hangup;
mod identity;
mod lifecycle;
mod limits;
mod logins;
#[cfg(feature = "logs")]
mod logs;
mod max_nodes;
mod member_relay;
#[cfg(feature = "blocks")]
mod messages;
mod names;
mod node;
mod offline;
mod ops;
mod pages;
mod passes;
mod paths;
mod relay;
mod relay_keys;
mod replaced_credentials;
mod rest;
#[cfg(all(feature = "blocks", feature = "logs"))]
mod rights;
mod rotation;
mod round_trip;
mod running;
mod saved;
mod schema;
mod scoped_tokens;
mod seed_relays;
mod seeds;
#[cfg(all(feature = "replication", target_os = "linux"))]
mod servers;
mod start_check;
mod stun;
mod upgrades;
mod visitors;
