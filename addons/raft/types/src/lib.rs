//! The types that a server's registry and REST interface share with `meetpoint-raft`.
//!
//! They are a crate of their own so that a server without replication does not depend on the consensus.

mod changeset;
mod move_aside;
mod servers;
mod store;

use tokio::sync::oneshot;

pub use changeset::{Changeset, TableChanges, Value};
pub use move_aside::MoveAside;
pub use servers::{Lag, ProcessResponse, RemoveError, ServerState};
pub use store::{Replication, Store, StoreState};

/// The name of the log's file in the folder of the consensus.
pub const LOG_FILE: &str = "log.db";
/// The file beside a diverged copy that says what was lost.
pub const LOSS_NOTE: &str = "loss.txt";

/// The newest migration of the first release that could be one of several servers.
pub const FIRST_SCHEMA: i64 = 10;

/// A change that a majority has stored, so it can't be undone. The leader now has to commit its open transaction.
#[derive(Debug)]
pub struct Agreed {
    /// The change's position, to be stored in that transaction.
    pub position: Vec<u8>,
    /// Receives whether the commit succeeded. `false` ends the consensus; if it is dropped, the state machine applies the changeset itself.
    pub committed: oneshot::Sender<bool>,
}
