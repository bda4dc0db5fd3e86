//! Logs and kept messages: ordered entries on the disks of a majority of the servers.
//!
//! All logs and mailboxes of a server are one SQLite database, changed only by *batches* of commands that every server applies in the same
//! order. An idle log is a row in it. With several servers, each batch is an entry of the logs' Raft group (`meetpoint-raft`): it is
//! applied, read and answered only after a majority has it on stable storage. A single server applies it directly.
//!
//! From the bottom:
//!
//! * `batch`, `error`: the types. `claims`: which reader has which entry; pure.
//! * `store`: the database and the rules of the commands. `replica`: the same for asynchronous code. `replicated`: the same for Raft.
//! * `group`, `term`, `leader`: giving out entries, the queue of commands, and making batches.
//! * `logs`, `reader`, `connection`: what operators and nodes call.
//!
//! Deliberately absent: HTTP, authentication, and the consensus.

/// Unwraps a `Result<T, Refusal>`, or returns `Ok(Err(refusal))`. The outer `Result` is for disk errors.
macro_rules! ok_or_refuse {
    ($result:expr) => {
        match $result {
            Ok(value) => value,
            Err(refusal) => return Ok(Err(refusal)),
        }
    };
}

mod batch;
mod claims;
mod connection;
mod error;
mod group;
mod leader;
mod logs;
mod reader;
mod replica;
mod replicated;
mod store;
mod term;

pub use batch::{ClusterKey, Member};
pub use connection::End;
pub use logs::{Caller, ChangeError, Logs, Metrics};
pub use replica::Replica;
pub use store::copy::{add_to_backup, count_in_backup, move_from_backup};
pub use store::read::{MailboxInfo, Totals};
