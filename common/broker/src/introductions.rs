//! Introduces members to each other, so that they can connect directly.
//!
//! A connect request becomes a ticket, which lasts until the nodes report a path or it expires.
//!
//! * `requests` handles a connect request until it is fulfilled or fails.
//! * `queues` delays the requests from or to a busy node.
//! * `reviews` retries pending requests after a member has changed.
//! * `candidates` selects the addresses that a peer receives.
//! * `introduce` issues the ticket and sends both introductions.
//! * `tickets` tracks a ticket until it succeeds or expires.
//! * `retries` retries a stalled attempt with another strategy.
//! * `declines` notifies a requester that its peer has declined.
//! * `paths` records the paths that members report.
//! * `history` keeps the recent attempts of each pair for diagnosis.

mod candidates;
mod declines;
pub(crate) mod history;
mod introduce;
mod paths;
pub(crate) mod queues;
mod requests;
mod retries;
mod reviews;
mod tickets;
