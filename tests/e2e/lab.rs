//! The real binary behind real NATs, in network namespaces: needs root. See [`meetpoint_lab`].
//!
//! Each test has a lab of its own, and waits most of its time, so that they run well side by side.

pub(crate) mod acme;
mod addresses;
mod admission;
pub(crate) mod applications;
mod batches;
mod cluster;
#[cfg(feature = "cluster")]
mod cluster_delivery;
mod containers;
mod demo;
mod direct;
mod discover;
mod documents;
mod dual_stack;
mod explain;
mod formation;
mod guide;
mod installed;
mod internet;
mod introducer;
mod invited;
mod isolation;
mod lifetimes;
mod lift;
mod logins;
mod nearest_relay;
mod netcheck;
mod networks;
mod node_flags;
mod portmap;
mod public_host;
mod punching;
mod reach;
mod reachability;
mod relay;
mod relay_limit;
mod relay_quota;
mod rendezvous;
mod replicated_proof;
mod roam;
mod seeds;
mod self_test;
mod servers;
mod stale_nat;
mod traces;
mod udp_outage;
mod wireguard;
