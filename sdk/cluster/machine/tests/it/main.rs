//! Clusters of simulated members on a simulated network.

#[allow(dead_code, reason = "the benchmark uses what the tests do not")]
mod cluster;
mod crash;
mod join;
mod partition;
mod restart;
mod routing;
mod sessions;
