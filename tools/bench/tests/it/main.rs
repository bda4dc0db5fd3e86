//! Checks that the benchmarks still run against the real server.
#![cfg(target_os = "linux")]

mod crowd;
mod workloads;
