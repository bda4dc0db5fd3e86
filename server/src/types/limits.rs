//! Rate limits for REST requests, joins and introductions (requests to connect to a peer).
//!
//! Events are counted per [`Key`]. For an authenticated caller, the key is the principal: a node
//! that signed the request, or an API token. Otherwise it is the source address of the TCP
//! connection, which cannot be spoofed. An invalid token is never used as a key, so attempts to
//! guess a token count against their source address.
//!
//! Datagrams are deliberately not limited here. Their source address can be spoofed, which would
//! let an attacker get other clients blocked. UDP traffic is limited by the budgets in
//! `meetpoint-turn` instead, and open connections by [`meetpoint_relay::ConnectionLimiter`].

mod key;
mod policy;
mod table;

pub(crate) use key::Key;
pub(crate) use policy::time;
pub use policy::{Block, ParsePolicyError, Policy, Quota};
pub(crate) use table::{Limiter, Verdict};
