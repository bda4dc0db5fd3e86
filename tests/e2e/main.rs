//! End-to-end tests that run the binary on loopback. They need neither root nor extra tools.
//!
//! This program is a target of `meetpoint-cli`, so Cargo rebuilds the binary before it runs them.

mod cli;
#[cfg(target_os = "linux")]
mod cluster;
#[cfg(target_os = "linux")]
mod common;
#[cfg(target_os = "linux")]
mod compat;
#[cfg(target_os = "linux")]
mod directory;
#[cfg(target_os = "linux")]
mod loopback;
#[cfg(target_os = "linux")]
mod publishing;
