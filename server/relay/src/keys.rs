//! The credentials that the STUN and TURN server accepts.

use meetpoint_turn::{Secrets, Users};

/// What time-limited and static credentials are checked with.
#[derive(Debug, Clone)]
pub(crate) struct RelayKeys {
    pub(crate) secrets: Secrets,
    pub(crate) users: Users,
}
