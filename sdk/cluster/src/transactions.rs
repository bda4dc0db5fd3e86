//! Transactions over several members: all of them do their part, or none.
//!
//! This is two-phase commit that does not block on a failed coordinator. If all participants have prepared their parts, "commit"
//! is written to the server's registry before any of them is told. The first decision written there is final. A participant that
//! has waited too long proposes "abort" there, and so learns the outcome.
//!
//! * `coordinator`: the member that begins a transaction. `participant`: those that do its parts.

mod coordinator;
mod participant;

use std::fmt;
use std::str::FromStr;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::access::TRANSACTION_PREFIX;
pub(crate) use coordinator::Part;
pub use coordinator::TransactionError;
pub use participant::{Participant, ParticipantError};

/// The maximum age of a transaction that is looked up in the registry. The registry forgets decisions after a week, and would
/// then give a wrong answer.
const MAX_AGE: Duration = Duration::from_secs(6 * 24 * 60 * 60);
/// The maximum number of ended transactions queued for deletion from the registry. Any others expire there after a week.
const MAX_ENDED: usize = 10_000;
const COMMIT: &[u8] = b"commit";
const ABORT: &[u8] = b"abort";

/// Names a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TransactionId {
    began_unix_s: u64,
    chance: u64,
}

/// The text is no transaction's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid transaction ID: expected a value such as tx-0000000067690f00-89abcdef01234567")]
pub struct ParseTransactionError;

impl TransactionId {
    /// The id of a transaction that begins now, by the cluster's time.
    fn new(unix_ms: u64) -> Self {
        Self { began_unix_s: unix_ms / 1_000, chance: getrandom::u64().unwrap_or_default() }
    }

    fn is_remembered(&self, unix_ms: u64) -> bool {
        (unix_ms / 1_000).saturating_sub(self.began_unix_s) < MAX_AGE.as_secs()
    }
}

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tx-{:016x}-{:016x}", self.began_unix_s, self.chance)
    }
}

impl FromStr for TransactionId {
    type Err = ParseTransactionError;

    fn from_str(text: &str) -> Result<Self, ParseTransactionError> {
        let numbers = text.strip_prefix("tx-").and_then(|numbers| numbers.split_once('-'));
        let (began, chance) = numbers.ok_or(ParseTransactionError)?;
        let number = |text: &str| u64::from_str_radix(text, 16).map_err(|_| ParseTransactionError);
        Ok(Self { began_unix_s: number(began)?, chance: number(chance)? })
    }
}

/// A request of the coordinator to a participant, which answers [`CoordinatorRequest::Prepare`] by `Ok` or why not, and [`CoordinatorRequest::End`] when that is done.
#[derive(Debug, Serialize, Deserialize)]
enum CoordinatorRequest {
    Prepare {
        id: TransactionId,
        /// When the coordinator gives up.
        within_ms: u64,
        part: Bytes,
    },
    End {
        id: TransactionId,
        is_committed: bool,
    },
}

/// The message by which a participant is told.
fn message_name(participant: &str) -> String {
    format!("{TRANSACTION_PREFIX}{participant}")
}

/// A member's state for transactions, its own and those of others.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    /// Transactions that all participants have ended. The registry may forget them.
    ended: Mutex<Vec<TransactionId>>,
    /// Participants that had to find out themselves what is decided.
    pub(crate) recoveries: AtomicU64,
}

impl Transactions {
    fn ended(&self, id: TransactionId) {
        let mut ended = self.ended.lock();
        if ended.len() < MAX_ENDED {
            ended.push(id);
        }
    }

    /// Removes and returns up to `most` of the ended transactions.
    fn take_ended(&self, most: usize) -> Vec<String> {
        let mut ended = self.ended.lock();
        let rest = ended.len().saturating_sub(most);
        ended.drain(rest..).map(|id| id.to_string()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_written() {
        let id = TransactionId { began_unix_s: 0x6769_0f00, chance: 7 };
        let text = id.to_string();
        assert_eq!(text, "tx-0000000067690f00-0000000000000007");
        assert_eq!(text.parse(), Ok(id));
        for bad in ["", "tx-", "tx-1", "1-2", "tx-x-y"] {
            assert_eq!(bad.parse::<TransactionId>(), Err(ParseTransactionError), "{bad}");
        }
    }
}
