//! End-to-end tests that need root or extra tools: the NAT lab, a browser, coturn and Docker.
//!
//! `tests/run` installs the tools and runs these tests. A plain `cargo test` does not build them.
#![cfg(target_os = "linux")]

mod clients;
mod combinations;
mod common;
mod lab;
mod pages;
mod systems;
