//! The benchmark itself, servers under faults, and the figures that must not get worse: memory of a server at rest, crates of the
//! SDK.
#![cfg(target_os = "linux")]

mod at_rest;
mod crowd;
mod dependencies;
mod faults;
mod nearest_relay;
mod workloads;
