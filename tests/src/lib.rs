//! Shared test code: the simulator, access to the NAT lab, and the real binary as a process.
#![allow(
    missing_docs,
    reason = "an item whose name says it all needs no sentence: nobody outside builds on this crate"
)]

#[cfg(target_os = "linux")]
pub mod binary;
pub mod browser;
#[cfg(target_os = "linux")]
pub mod capture;
#[cfg(target_os = "linux")]
pub mod command;
#[cfg(target_os = "linux")]
pub mod lab;
#[cfg(target_os = "linux")]
pub mod networks;
#[cfg(target_os = "linux")]
pub mod passes;
#[cfg(target_os = "linux")]
pub mod poll;
#[cfg(target_os = "linux")]
pub mod port;
pub mod registry;
#[cfg(target_os = "linux")]
mod rules;
pub mod sim;
#[cfg(target_os = "linux")]
pub mod ssh;
