//! Helpers that the tests of several crates share: child processes, ports, the NAT lab and clients.
#![allow(
    missing_docs,
    reason = "an item whose name says it all needs no sentence: nobody outside builds on this crate"
)]

pub mod address;
#[cfg(target_os = "linux")]
pub mod binary;
pub mod browser;
#[cfg(target_os = "linux")]
pub mod capture;
#[cfg(target_os = "linux")]
pub mod command;
pub mod dependencies;
#[cfg(all(target_os = "linux", feature = "harness"))]
pub mod harness;
#[cfg(target_os = "linux")]
pub mod lab;
pub mod line;
#[cfg(target_os = "linux")]
pub mod networks;
#[cfg(target_os = "linux")]
pub mod passes;
#[cfg(target_os = "linux")]
pub mod poll;
#[cfg(target_os = "linux")]
pub mod port;
pub mod rng;
#[cfg(target_os = "linux")]
mod rules;
#[cfg(target_os = "linux")]
pub mod small_disk;
#[cfg(target_os = "linux")]
pub mod ssh;
pub mod turn_client;
