//! The logs on real databases: their rules beside a model, and several servers whose connections are in memory.
#![allow(clippy::unwrap_used, reason = "tests")]

mod model;
mod replication;
mod rig;
