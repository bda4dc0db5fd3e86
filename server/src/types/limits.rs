//! Rate limits for REST requests, joins and introductions (requests to connect to a peer).
//!
//! Usage is tracked per [`Key`]. Authenticated requests are keyed by the API token or by the node
//! that signed them. All other requests are keyed by the TCP source address, which cannot be
//! spoofed. This includes requests with an invalid token, so brute-force attempts count against the
//! attacker's address.
//!
//! UDP traffic is deliberately not limited here, because an attacker could spoof another client's
//! source address to get that client blocked. `meetpoint-turn` applies its own limits to UDP, and
//! [`meetpoint_relay::ConnectionLimiter`] caps the number of open connections.

mod key;
mod policy;
mod table;

pub(crate) use key::Key;
pub(crate) use policy::time;
pub use policy::{Block, ParsePolicyError, Policy, Quota};
pub(crate) use table::{Limiter, Verdict};
