//! Clusters of simulated members on a simulated network.

mod calls;
#[allow(dead_code, reason = "the benchmark uses what the tests do not")]
mod cluster;
mod crash;
mod join;
mod learning;
mod partition;
mod quorum;
mod restart;
mod routing;
mod sessions;
