//! Members that do parts of transactions.

use std::collections::HashMap;
use std::future::ready;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::NodeId;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{broadcast, oneshot};
use tokio::time::{sleep, timeout_at};
use tracing::{error, info};

use super::{ABORT, COMMIT, CoordinatorRequest, TransactionId, Transactions, message_name};
use crate::core::Core;
use crate::event::Event;
use crate::messages::{Mailbox, NameInUse, Received};

/// How long participants wait for the decision after the coordinator has given up.
const DECISION_TIMEOUT: Duration = Duration::from_secs(1);
/// Time until the registry is asked again if it could not answer.
const ASK_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A program's part of transactions. Registered by [`Cluster::participant`](crate::Cluster::participant).
///
/// For each transaction `prepare` is called first. If it gives `Ok`, either `commit` or `abort` follows, sooner or later. A program that
/// stores its data notes in `prepare` what it has promised, and gives that in `unfinished` when it is started again.
pub trait Participant: Send + Sync + 'static {
    /// Checks that the part can be done and reserves what it needs, but does not do it. After `Ok` the commit must remain
    /// possible. An error gives the reason for refusing.
    fn prepare(&self, id: TransactionId, part: Bytes) -> impl Future<Output = Result<(), String>> + Send;

    /// Does the part. After a restart it may be called for one that is done already.
    fn commit(&self, id: TransactionId) -> impl Future<Output = ()> + Send;

    /// Releases what was reserved. It may be called for a transaction that was never prepared.
    fn abort(&self, id: TransactionId) -> impl Future<Output = ()> + Send;

    /// Transactions that an earlier run of the program has prepared and not ended. None if it is not implemented.
    fn unfinished(&self) -> impl Future<Output = Vec<TransactionId>> + Send {
        ready(Vec::new())
    }
}

impl<P: Participant> Participant for Arc<P> {
    fn prepare(&self, id: TransactionId, part: Bytes) -> impl Future<Output = Result<(), String>> + Send {
        (**self).prepare(id, part)
    }

    fn commit(&self, id: TransactionId) -> impl Future<Output = ()> + Send {
        (**self).commit(id)
    }

    fn abort(&self, id: TransactionId) -> impl Future<Output = ()> + Send {
        (**self).abort(id)
    }

    fn unfinished(&self) -> impl Future<Output = Vec<TransactionId>> + Send {
        (**self).unfinished()
    }
}

/// Why a program takes no part in transactions.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParticipantError {
    /// The program has another participant of this name.
    #[error(transparent)]
    InUse(#[from] NameInUse),
}

/// The transactions whose part has not ended. Each has the sender of its decision and of the coordinator's request, until that is used.
/// A part whose `commit` or `abort` has panicked stays here.
type Prepared = Arc<Mutex<HashMap<TransactionId, Option<oneshot::Sender<(bool, Received)>>>>>;

impl Transactions {
    /// Registers a participant under this name. Unfinished transactions of an earlier run are recovered in the background.
    pub(crate) async fn participate(
        self: &Arc<Self>,
        core: &Arc<Core>,
        name: &str,
        participant: impl Participant,
    ) -> Result<(), ParticipantError> {
        let (participant, prepared) = (Arc::new(participant), Prepared::default());
        // Read these before receiving requests, so that no new transaction is mistaken for one of an earlier run.
        let unfinished = participant.unfinished().await;
        let mailbox = core.messenger.receive(&message_name(name))?;
        for id in unfinished {
            let (decided, decision) = oneshot::channel();
            prepared.lock().insert(id, Some(decided));
            let (member, participant, prepared) = (self.member(core), participant.clone(), prepared.clone());
            core.messenger.tasks().spawn_isolated("transaction participant", async move {
                recover(&member, &*participant, id, decision).await;
                prepared.lock().remove(&id);
            });
        }
        core.messenger
            .tasks()
            .spawn("transaction dispatcher", run(self.member(core), participant, mailbox, prepared));
        Ok(())
    }

    fn member(self: &Arc<Self>, core: &Arc<Core>) -> Member {
        Member { core: Arc::downgrade(core), transactions: self.clone() }
    }
}

/// The member that takes part. Tasks do not keep it alive.
#[derive(Clone)]
struct Member {
    core: Weak<Core>,
    transactions: Arc<Transactions>,
}

async fn run(member: Member, participant: Arc<impl Participant>, mut mailbox: Mailbox, prepared: Prepared) {
    while let Some(received) = mailbox.next().await {
        let Some(core) = member.core.upgrade() else { return };
        match received.decode() {
            Ok(CoordinatorRequest::Prepare { id, within_ms, part }) => {
                let (decided, decision) = oneshot::channel();
                prepared.lock().insert(id, Some(decided));
                let job = Job {
                    id,
                    coordinator: received.from,
                    until: Instant::now() + Duration::from_millis(within_ms) + DECISION_TIMEOUT,
                    events: core.events(),
                    decision,
                };
                let (member, participant, prepared) = (member.clone(), participant.clone(), prepared.clone());
                core.messenger.tasks().spawn_isolated("transaction participant", async move {
                    job.run(&member, &*participant, received, part).await;
                    prepared.lock().remove(&id);
                });
            }
            Ok(CoordinatorRequest::End { id, is_committed }) => {
                match prepared.lock().get_mut(&id).map(Option::take) {
                    Some(Some(decided)) => drop(decided.send((is_committed, received))),
                    // A repeated request gets no answer while the part is not done: the registry would forget the outcome, and after a
                    // crash the part would be aborted.
                    Some(None) => {}
                    // The part is done already.
                    None => answer(received, &Ok(())),
                }
            }
            // A message of a newer release. The sender learns that there is no answer.
            Err(_) => {}
        }
    }
}

fn answer(request: Received, answer: &Result<(), String>) {
    // All answers can be written.
    let _ = request.answer_with(answer);
}

/// One transaction at one participant.
struct Job {
    id: TransactionId,
    coordinator: NodeId,
    /// The deadline for the coordinator's decision.
    until: Instant,
    events: broadcast::Receiver<Event>,
    decision: oneshot::Receiver<(bool, Received)>,
}

impl Job {
    async fn run(mut self, member: &Member, participant: &impl Participant, request: Received, part: Bytes) {
        let vote = participant.prepare(self.id, part).await;
        answer(request, &vote);
        if vote.is_err() {
            return;
        }
        let decided = tokio::select! {
            decided = timeout_at(self.until.into(), &mut self.decision) => decided.ok().and_then(Result::ok),
            () = is_lost(&mut self.events, self.coordinator) => None,
        };
        match decided {
            Some((is_committed, request)) => {
                end(participant, self.id, is_committed).await;
                answer(request, &Ok(()));
            }
            None => recover(member, participant, self.id, self.decision).await,
        }
    }
}

async fn end(participant: &impl Participant, id: TransactionId, is_committed: bool) {
    if is_committed {
        participant.commit(id).await;
    } else {
        participant.abort(id).await;
    }
}

/// Waits until a member does not answer.
async fn is_lost(events: &mut broadcast::Receiver<Event>, node: NodeId) {
    loop {
        match events.recv().await {
            Ok(Event::Suspected(member) | Event::Down { member, .. }) if member.id == node => return,
            Ok(_) | Err(broadcast::error::RecvError::Lagged(_)) => {}
            Err(broadcast::error::RecvError::Closed) => return std::future::pending().await,
        }
    }
}

/// Ends a transaction as the registry says. If nothing is decided, it is aborted now. The coordinator, which may tell the same, gets its
/// answer only after that: it then lets the registry forget the transaction.
async fn recover(
    member: &Member,
    participant: &impl Participant,
    id: TransactionId,
    mut decision: oneshot::Receiver<(bool, Received)>,
) {
    let Some(unix_ms) = member.core.upgrade().map(|core| core.clock.unix_ms()) else { return };
    if !id.is_remembered(unix_ms) {
        error!(
            transaction = %id,
            "transaction is more than a week old and its outcome is no longer stored; resolve it manually"
        );
        return;
    }
    loop {
        let Some(core) = member.core.upgrade() else { return };
        let asked = core.node.decide(&id.to_string(), ABORT, &[]);
        drop(core);
        match asked.await.as_deref() {
            Ok(decided) => {
                let is_committed = decided == COMMIT;
                info!(transaction = %id, is_committed, "recovered transaction outcome from the registry");
                end(participant, id, is_committed).await;
                if let Ok((_, request)) = decision.try_recv() {
                    answer(request, &Ok(()));
                }
                member.transactions.recoveries.fetch_add(1, Relaxed);
                return;
            }
            Err(error) => {
                tracing::warn!(
                    transaction = %id,
                    %error,
                    "failed to fetch transaction outcome from the registry; retrying"
                );
                sleep(ASK_RETRY_INTERVAL).await;
            }
        }
    }
}
