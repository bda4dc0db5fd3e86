//! Members of a cluster with real connections, a real server, and processes that are killed.

mod audit;
mod common;
mod embedding;
mod founders;
mod kept;
mod logs;
mod members;
mod messages;
mod quorum;
mod report;
mod restart;
mod routing;
mod services;
mod sessions;
mod shop;
mod transactions;
