//! State that outlives any one member.

use std::time::Duration;

use bytes::Bytes;
use meetpoint_cluster_machine::{SessionAnswer, SessionCounters, SessionRequest};

use super::Cluster;
use crate::sessions::{MAX_STATE_LEN, SessionError, Stored};

/// The sessions of a cluster. Made by [`Cluster::sessions`].
#[derive(Debug, Clone, Copy)]
pub struct Sessions<'a>(&'a Cluster);

impl Cluster {
    /// State that outlives any one member, such as the sessions of users. All members keep some of it
    /// ([`Builder::keeps_sessions`](crate::Builder::keeps_sessions)).
    #[must_use]
    pub const fn sessions(&self) -> Sessions<'_> {
        Sessions(self)
    }
}

impl Sessions<'_> {
    /// Stores a state of up to 1 MiB under a key of up to 255 bytes, and a copy at another member.
    ///
    /// # Errors
    /// [`SessionError`].
    pub async fn put(&self, key: &str, state: impl Into<Bytes>) -> Result<Stored, SessionError> {
        let state = state.into();
        if state.len() > MAX_STATE_LEN {
            return Err(SessionError::TooLong(state.len()));
        }
        self.change(key, SessionRequest::Put(state)).await
    }

    /// The state that was stored last. `None`: there is none.
    ///
    /// # Errors
    /// [`SessionError`].
    pub async fn get(&self, key: &str) -> Result<Option<Bytes>, SessionError> {
        match self.ask(key, SessionRequest::Get).await? {
            SessionAnswer::State(state) => Ok(state),
            SessionAnswer::Stored { .. } | SessionAnswer::Moved | SessionAnswer::Full => {
                Err(SessionError::Late)
            }
        }
    }

    /// Ends a session.
    ///
    /// # Errors
    /// [`SessionError`].
    pub async fn remove(&self, key: &str) -> Result<Stored, SessionError> {
        self.change(key, SessionRequest::Remove).await
    }

    /// Sessions are forgotten this long after their last use: an hour if it is not set. All members should have the same.
    pub fn forget_after(&self, idle: Duration) {
        self.0.0.keeper.set_idle(idle);
    }

    /// How many sessions this member keeps, and how many it has taken over.
    #[must_use]
    pub fn counters(&self) -> SessionCounters {
        self.0.0.keeper.counters()
    }

    async fn change(&self, key: &str, wish: SessionRequest) -> Result<Stored, SessionError> {
        match self.ask(key, wish).await? {
            SessionAnswer::Stored { has_backup } => Ok(Stored { has_backup }),
            SessionAnswer::Full => Err(SessionError::Full),
            SessionAnswer::State(_) | SessionAnswer::Moved => Err(SessionError::Late),
        }
    }

    async fn ask(&self, key: &str, wish: SessionRequest) -> Result<SessionAnswer, SessionError> {
        self.0.0.keeper.ask(self.0.core(), key, wish).await
    }
}
