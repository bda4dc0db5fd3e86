//! The leading server's side: before its registry commits, a majority has to have the change.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use thiserror::Error;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

use crate::codec::failed;
use crate::handle::Raft;
use crate::handover::Handover;
use crate::types::Change;
use crate::{Agreed, Changeset};

/// How long a majority may take to store a change.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// No majority has confirmed a change. The change may still take effect later.
#[derive(Debug, Error)]
#[error("this server is not the leader")]
pub struct NotLeading;

/// Proposes the leader's transactions to the other servers, one at a time, and waits for a majority.
pub struct Proposer {
    raft: Raft,
    handover: Handover,
    last: AtomicU64,
    /// A change was not agreed upon in time. That may happen later, so the registry here can't go on from where it is.
    has_failed: watch::Sender<bool>,
}

impl Proposer {
    pub(crate) fn new(raft: Raft, handover: Handover) -> io::Result<Self> {
        // Another server, or this one before it was restarted, has other numbers.
        let last = AtomicU64::new(getrandom::u64().map_err(failed)?);
        Ok(Self { raft, handover, last, has_failed: watch::Sender::new(false) })
    }

    /// Accepts proposals again. To be called when this server begins to lead, with a registry that has all entries.
    pub fn begin(&self) {
        self.has_failed.send_replace(false);
    }

    /// Whether a proposal has failed since [`begin`](Self::begin).
    #[must_use]
    pub fn has_failed(&self) -> bool {
        *self.has_failed.borrow()
    }

    /// Waits until a proposal has failed. The server has to stop leading then.
    pub async fn failed(&self) {
        let mut failed = self.has_failed.subscribe();
        // `self` holds the sender, so this does not fail.
        let _ = failed.wait_for(|has_failed| *has_failed).await;
    }

    /// Waits until a majority has stored the changeset of the leader's open transaction.
    ///
    /// # Errors
    /// [`NotLeading`]; all further proposals fail too, until [`begin`](Self::begin).
    pub async fn agree(&self, changeset: Changeset) -> Result<Agreed, NotLeading> {
        // The change would be made on a registry that lacks the one before, which may still be agreed upon.
        if self.has_failed() {
            return Err(NotLeading);
        }
        let proposal = self.last.fetch_add(1, Ordering::Relaxed);
        let agreed = self.handover.wait_for(proposal);
        let write = self.raft.client_write(Change { proposal, changeset: Arc::new(changeset) });
        tokio::select! {
            biased;
            Ok(agreed) = agreed => return Ok(agreed),
            outcome = write => {
                if let Err(error) = outcome {
                    warn!(%error, "failed to replicate change");
                }
            }
            () = sleep(AGREEMENT_TIMEOUT) => warn!("lost quorum; stepping down as leader"),
        }
        self.handover.forget();
        self.has_failed.send_replace(true);
        Err(NotLeading)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::consensus::{ELECTION_TIMEOUT, raft_config};
    use crate::handle::until;
    use crate::log::Log;
    use crate::machine::Machine;
    use crate::participant::Participant;
    use crate::state_machine::StateMachine;
    use crate::types::Address;
    use crate::{LOG_FILE, testing};

    /// A failed change may still be agreed upon, and the next one would be made without it: no server could apply both.
    #[tokio::test]
    async fn proposals_are_refused_after_a_failed_one() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(&dir.path().join(LOG_FILE)).await.expect("a log");
        let machine = StateMachine::new(log.clone(), testing::registry(dir.path()), dir.path());
        let network = testing::network(machine.registry.clone(), log);
        let started =
            Participant::start(1, raft_config(ELECTION_TIMEOUT), network, Machine::Registry(machine.clone()));
        let raft = started.await.expect("a server").raft;
        let proposer = Proposer::new(raft.clone(), machine.handover.clone());
        let proposer = proposer.expect("the leading side");
        let agree = async || proposer.agree(Changeset::new()).await;
        assert!(agree().await.is_err(), "nobody leads");

        raft.initialize(BTreeMap::from([(1, Address::default())])).await.expect("it founds a service");
        until(&raft, None, |now| now.current_leader == Some(1)).await.expect("it leads");
        assert!(matches!(agree().await, Err(NotLeading)), "it does not know its registry");
        proposer.begin();
        agree().await.expect("it begins to lead").committed.send(true).expect("it is applied");
        raft.shutdown().await.expect("a clean end");
    }
}
