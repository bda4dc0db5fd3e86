//! One session, as a member knows it.

use std::time::Instant;

use bytes::Bytes;
use meetpoint_proto::NodeId;

use super::api::{SessionRequest, Term, Version};

/// Bytes that an entry counts besides its key and state.
const ENTRY_COST: usize = 256;

/// A session's state, its version, and this member's role in it.
#[derive(Debug)]
pub(super) struct Entry {
    /// The greatest term that this member has promised. Smaller terms are refused.
    pub(super) promised: Option<Term>,
    /// The version of the state.
    pub(super) version: Version,
    /// `None`: the session was removed, or there was none.
    pub(super) state: Option<Bytes>,
    pub(super) role: Role,
    pub(super) used: Instant,
    /// When the session last began to move.
    pub(super) moved: Option<Instant>,
    /// Requests that wait until it is certain that this member owns the session.
    pub(super) requests: Vec<(u64, SessionRequest)>,
    /// Stores that wait for the backup: their counts and numbers.
    pub(super) unsaved: Vec<(u64, u64)>,
}

/// This member's role in a session.
#[derive(Debug)]
pub(super) enum Role {
    /// Another member owns the session.
    Copy,
    /// This member is becoming the owner, and waits for the answers of these members.
    Taking { waiting: Vec<NodeId>, since: Instant },
    /// This member owns the session.
    Owner(Owner),
}

/// The state that only a session's owner has.
#[derive(Debug)]
pub(super) struct Owner {
    /// The member that has the copy.
    pub(super) backup: Option<NodeId>,
    /// Whether the backup has the newest state.
    pub(super) is_copied: bool,
    pub(super) copied: Instant,
    /// When the backup last confirmed that no other member owns the session.
    pub(super) checked: Instant,
    /// Enough members have answered that no other one can own the session.
    pub(super) is_sure: bool,
}

impl Entry {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            promised: None,
            version: Version::default(),
            state: None,
            role: Role::Copy,
            used: now,
            moved: None,
            requests: Vec::new(),
            unsaved: Vec::new(),
        }
    }

    /// Whether nothing was ever stored.
    pub(super) fn is_void(&self) -> bool {
        self.version.count == 0
    }

    pub(super) fn is_asked(&self) -> bool {
        !self.requests.is_empty() || !self.unsaved.is_empty()
    }

    pub(super) fn len(&self, key: &str) -> usize {
        ENTRY_COST + key.len() + self.state.as_ref().map_or(0, Bytes::len)
    }
}
