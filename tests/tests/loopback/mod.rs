//! The real binary and the SDK on loopback: on any Linux machine, without privileges.

mod addon_rules;
mod blocks;
mod cluster_commands;
mod command;
mod deployments;
mod formation;
mod help;
mod identity;
mod install;
mod invite;
mod leases;
mod lifetimes;
mod notifications;
pub(crate) mod passes;
pub(crate) mod polling;
mod power;
mod protocols;
mod proxy;
mod reach;
mod sdk;
mod secret;
mod seeds;
mod servers;
mod survival;
mod trace;
mod udp;
mod webrtc;
