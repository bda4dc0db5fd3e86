//! Transactions over several members.

use std::time::Duration;

use bytes::Bytes;

use super::Cluster;
use crate::messages::REQUEST_TIMEOUT;
use crate::transactions::{Part, Participant, ParticipantError, TransactionError, TransactionId};

/// A transaction that is about to begin. Made by [`Cluster::transaction`].
#[derive(Debug, Clone)]
#[must_use = "a transaction does nothing until you call `commit`"]
pub struct Transaction {
    cluster: Cluster,
    within: Duration,
    parts: Vec<Part>,
}

impl Cluster {
    /// A transaction: several members do their parts, or none does.
    pub fn transaction(&self) -> Transaction {
        Transaction { cluster: self.clone(), within: REQUEST_TIMEOUT, parts: Vec::new() }
    }

    /// Registers a transaction participant under this name. Unfinished transactions of an earlier run are recovered in the
    /// background.
    ///
    /// # Errors
    /// [`ParticipantError`].
    pub async fn participant(
        &self,
        name: &str,
        participant: impl Participant,
    ) -> Result<(), ParticipantError> {
        self.0.transactions.participate(self.core(), name, participant).await
    }
}

impl Transaction {
    /// One more part: for the [participant](Participant) of this name at a member, by the member's name or id.
    pub fn add(mut self, member: &str, participant: &str, payload: impl Into<Bytes>) -> Self {
        let (member, participant) = (member.to_owned(), participant.to_owned());
        self.parts.push(Part { member, participant, payload: payload.into() });
        self
    }

    /// Aborts unless all participants can do their parts within this time; ten seconds if it is not set.
    pub fn within(self, within: Duration) -> Self {
        Self { within, ..self }
    }

    /// Does all parts, or none. When this returns, the transaction is committed, also if a member is lost now. Participants that are not
    /// there do their parts when they are back.
    ///
    /// # Errors
    /// [`TransactionError`]. Only after [`TransactionError::Unknown`] it may be committed.
    pub async fn commit(self) -> Result<TransactionId, TransactionError> {
        let Self { cluster, within, parts } = self;
        cluster.0.transactions.commit(cluster.core(), within, parts).await
    }
}
