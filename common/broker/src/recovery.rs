//! Restores service after a restart, a leader change, a lost connection or a clock jump.
//!
//! * `resumption` resumes sessions on the broker of a new leader.
//! * `reconnects` holds connect requests, and defers joins, while nodes are reconnecting.
//! * `clock_jumps` renews all certificates after the wall clock has jumped.

mod clock_jumps;
pub(crate) mod reconnects;
mod resumption;
