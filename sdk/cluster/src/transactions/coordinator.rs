//! The member that begins a transaction.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use meetpoint::LeaseError;
use meetpoint::clock::millis;
use thiserror::Error;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::{COMMIT, CoordinatorRequest, TransactionId, Transactions, message_name};
use crate::core::Core;
use crate::messages::{Message, Messenger, NotSent, REQUEST_TIMEOUT, RequestError, SendError, from_bytes};

/// The maximum number of old decisions that are deleted from the registry along with a new one.
const MAX_FORGOTTEN: usize = 64;
/// How long the decision is resent to a participant that has not acknowledged it. After that the participant asks the registry
/// itself.
const TELL_TIMEOUT: Duration = Duration::from_secs(30);
const TELL_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long [`Transactions::commit`] waits for the participants at most.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The part of one participant.
#[derive(Debug, Clone)]
pub(crate) struct Part {
    /// The member's name or id.
    pub(crate) member: String,
    pub(crate) participant: String,
    pub(crate) payload: Bytes,
}

/// Why a transaction was aborted, or why its outcome is unknown.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// A participant occurs twice. Nothing was done.
    #[error(
        "participant {participant} on {member} appears twice in the transaction; combine its two \
         parts into a single part"
    )]
    Twice {
        /// The member.
        member: String,
        /// The participant's name.
        participant: String,
    },
    /// A participant can't do its part. Nothing was done.
    #[error("participant {participant} on {member} rejected the transaction: {reason}")]
    Refused {
        /// The member.
        member: String,
        /// The participant's name.
        participant: String,
        /// The reason that the participant gave.
        reason: String,
    },
    /// A participant has not answered. Nothing was done.
    #[error("participant {participant} on {member} did not respond: {error}")]
    NoAnswer {
        /// The member.
        member: String,
        /// The participant's name.
        participant: String,
        /// The error of the request.
        error: RequestError,
    },
    /// The transaction took too long, and a participant has given up. Nothing was done.
    #[error("the transaction timed out and was aborted")]
    Late,
    /// The registry has not answered whether the transaction is committed. The participants will find out, and all do the same.
    #[error("failed to determine whether the transaction was committed: {0}")]
    Unknown(LeaseError),
}

impl Transactions {
    /// Does all parts, or none. When this returns, the transaction is committed, also if a member is lost now.
    pub(crate) async fn commit(
        self: &Arc<Self>,
        core: &Core,
        within: Duration,
        parts: Vec<Part>,
    ) -> Result<TransactionId, TransactionError> {
        let mut seen = BTreeSet::new();
        if let Some(part) = parts.iter().find(|part| !seen.insert((&part.member, &part.participant))) {
            let Part { member, participant, .. } = part.clone();
            return Err(TransactionError::Twice { member, participant });
        }
        let id = TransactionId::new(core.clock.unix_ms());
        let until = Instant::now() + within;
        let decided = match prepare(&core.messenger, id, until, &parts).await {
            Ok(()) => decide(core, self, id).await,
            Err(error) => Err(error),
        };
        let is_committed = match &decided {
            Ok(()) => true,
            // The participants ask the registry.
            Err(TransactionError::Unknown(_)) => return Err(decided.err().unwrap_or(TransactionError::Late)),
            Err(_) => false,
        };
        let told = broadcast_decision(core, self, id, is_committed, parts);
        if is_committed {
            // Wait for the participants, so that a read after the commit sees its outcome.
            let _ = timeout(COMMIT_TIMEOUT, told).await;
        }
        decided.map(|()| id)
    }
}

/// Phase one: asks all participants to prepare their parts.
async fn prepare(
    messenger: &Messenger,
    id: TransactionId,
    until: Instant,
    parts: &[Part],
) -> Result<(), TransactionError> {
    let vote = async |part: &Part| {
        let within = until.saturating_duration_since(Instant::now());
        let ask = CoordinatorRequest::Prepare { id, within_ms: millis(within), part: part.payload.clone() };
        let vote = ask_participant(messenger, part, &ask, within).await;

        let Part { member, participant, .. } = part.clone();
        match vote {
            Ok(Ok(())) => Ok(()),
            Ok(Err(reason)) => Err(TransactionError::Refused { member, participant, reason }),
            Err(error) => Err(TransactionError::NoAnswer { member, participant, error }),
        }
    };

    // The first error withdraws the other requests, so none of them can follow the decision.
    let mut votes = FuturesUnordered::new();
    for part in parts {
        votes.push(vote(part));
    }
    while votes.try_next().await?.is_some() {}
    Ok(())
}

async fn ask_participant(
    messenger: &Messenger,
    part: &Part,
    ask: &CoordinatorRequest,
    within: Duration,
) -> Result<Result<(), String>, RequestError> {
    let question = Message::encode(&message_name(&part.participant), ask)?;
    let member = messenger.find(&part.member).map_err(SendError::from)?;
    Ok(from_bytes(&messenger.request(member, question, within).await?)?)
}

/// From here on the transaction is committed, unless a participant has given up before.
async fn decide(core: &Core, transactions: &Transactions, id: TransactionId) -> Result<(), TransactionError> {
    let forget = transactions.take_ended(MAX_FORGOTTEN);
    let forget: Vec<&str> = forget.iter().map(String::as_str).collect();
    let decided = core.node.decide(&id.to_string(), COMMIT, &forget).await;
    match decided.map_err(TransactionError::Unknown)?.as_slice() {
        COMMIT => Ok(()),
        _ => Err(TransactionError::Late),
    }
}

/// Phase two: starts sending the decision to all participants. The returned channel closes when each
/// of them has acknowledged it or timed out.
fn broadcast_decision(
    core: &Core,
    transactions: &Arc<Transactions>,
    id: TransactionId,
    is_committed: bool,
    parts: Vec<Part>,
) -> oneshot::Receiver<()> {
    let (messenger, transactions) = (core.messenger.clone(), transactions.clone());
    let (done, all) = oneshot::channel();
    let drain_guard = messenger.drain_guard();
    core.messenger.tasks().spawn("transaction outcome", async move {
        let told = parts.iter().map(|part| send_decision(&messenger, part, id, is_committed));
        if join_all(told).await.into_iter().all(|is_done| is_done) {
            transactions.ended(id);
        }
        drop((done, drain_guard));
    });
    all
}

/// True if the participant has done it.
async fn send_decision(messenger: &Messenger, part: &Part, id: TransactionId, is_committed: bool) -> bool {
    let until = Instant::now() + TELL_TIMEOUT;
    while Instant::now() < until {
        let told =
            ask_participant(messenger, part, &CoordinatorRequest::End { id, is_committed }, REQUEST_TIMEOUT)
                .await;
        match told {
            Ok(_) => return true,
            Err(RequestError::Send(SendError::NotSent(NotSent::NoMember(_)))) => return false,
            Err(_) => sleep(TELL_RETRY_INTERVAL).await,
        }
    }
    false
}
