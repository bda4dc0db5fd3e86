//! Decides whether a node may join a cluster.
//!
//! A join passes the checks in `handshake` and the table in `rules`, and the registry then verifies
//! its credentials. `Broker::refuse` in `connection.rs` sends the error and closes the connection.
//!
//! * `handshake` runs the join handshake, and contains the checks that can reject a join.
//! * `rules` evaluates the admission table of `meetpoint_proto::rules` for a node.
//! * `pages` checks the origin of a node that runs in a browser.
//! * `conflicts` resolves conflicts over a key or a name.
//! * `guests` admits the peers of a node that acts as an introducer.
//! * `rejections` records rejected nodes for the operator.

mod conflicts;
mod guests;
mod handshake;
mod pages;
mod rejections;
pub(crate) mod rules;
