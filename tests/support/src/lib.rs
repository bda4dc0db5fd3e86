//! Helpers that the tests of several crates share: child processes, ports, the NAT lab and clients.
#![allow(
    missing_docs,
    reason = "an item whose name says it all needs no sentence: nobody outside builds on this crate"
)]

pub mod address;
pub mod binary;
pub mod browser;
#[cfg(target_os = "linux")]
pub mod capture;
#[cfg(unix)]
pub mod command;
pub mod dependencies;
#[cfg(all(target_os = "linux", feature = "harness"))]
pub mod harness;
#[cfg(unix)]
pub mod hub_load;
#[cfg(unix)]
pub mod lab;
pub mod line;
#[cfg(target_os = "linux")]
pub mod networks;
#[cfg(unix)]
pub mod passes;
pub mod poll;
pub mod port;
#[cfg(target_os = "linux")]
mod rules;
#[cfg(unix)]
pub mod small_disk;
#[cfg(target_os = "linux")]
pub mod ssh;
pub mod turn_client;

pub use meetpoint_lab::rng;
