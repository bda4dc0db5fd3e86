//! The secrets, static users and restrictions used to verify STUN and TURN credentials.

use std::sync::Arc;

use meetpoint_turn::{Restrictions, Secrets, Users};

/// The keys with which the server checks credentials.
#[derive(Debug, Clone)]
pub struct RelayKeys {
    /// The secrets from which time-limited credentials are derived.
    pub secrets: Secrets,
    /// The users with static credentials. Their realm at startup becomes the realm of the server.
    pub users: Users,
    /// Revoked credentials and exhausted quotas.
    pub restrictions: Arc<Restrictions>,
}
