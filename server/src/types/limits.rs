//! Rate limits of REST requests, joins and introductions.
//!
//! Events are counted by [`Key`]: by principal if it has authenticated (a node by its signature, an operator by the admin or the
//! viewer token), else by the source address of the TCP connection, which can't be spoofed. An invalid token is never a key: a
//! guessed token counts against the address that it came from.
//!
//! Deliberately absent: datagrams. Their source can be spoofed, so an attacker could get others blocked. UDP has budgets instead, in
//! `meetpoint-turn`. The limit on open connections is [`meetpoint_relay::ConnectionLimiter`].

mod key;
mod policy;
mod table;

pub(crate) use key::Key;
pub(crate) use policy::time;
pub use policy::{Block, ParsePolicyError, Policy, Quota};
pub(crate) use table::{Limiter, Verdict};
