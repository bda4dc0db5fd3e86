//! End-to-end tests that run the binary on loopback. They need neither root nor extra tools.
//!
//! This program is a target of `meetpoint-cli`, so Cargo rebuilds the binary before it runs them.
#![cfg(unix)]

mod basics;
mod common;

// These tests use the binary with all add-ons.
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod cli;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod cluster;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod compat;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod directory;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod loopback;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod publishing;
