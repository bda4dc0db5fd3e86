//! The credentials that the STUN and TURN server accepts.

use meetpoint_turn::{Secrets, Users};

/// The keys with which the server checks credentials.
#[derive(Debug, Clone)]
pub struct RelayKeys {
    /// The secrets from which time-limited credentials are derived.
    pub secrets: Secrets,
    /// The users with static credentials.
    pub users: Users,
}
