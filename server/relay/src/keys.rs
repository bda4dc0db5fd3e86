//! The secrets, static users and restrictions that the STUN and TURN server checks credentials
//! against.

use std::sync::Arc;

use meetpoint_turn::{Restrictions, Secrets, Users};

/// The keys with which the server checks credentials.
#[derive(Debug, Clone)]
pub struct RelayKeys {
    /// The secrets from which time-limited credentials are derived.
    pub secrets: Secrets,
    /// The users with static credentials.
    pub users: Users,
    /// Revoked credentials and exhausted quotas.
    pub restrictions: Arc<Restrictions>,
}
