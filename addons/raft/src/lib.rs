//! Raft consensus between Meetpoint servers that share one registry.
//!
//! The leader turns each transaction of its registry into a [`Changeset`] of the changed rows, and commits only after a majority has that
//! changeset on disk ([`Proposer`]). The other servers apply the changesets to their own registries ([`Registry`]). A snapshot is a copy of the
//! registry's file. [`Consensus`] is one server's part in all this; [`Recovery`] lets a server continue alone after a majority is lost for
//! good.
//!
//! Each further [`Store`], such as that of the logs, has a Raft group of its own, whose entries are commands ([`Replication`]).
//!
//! The algorithm is the library openraft. No other crate depends on it, and none of its types appears in this crate's interface.
//!
//! * `consensus`: start and end. `join`: founding or joining a service. `duplicate_id`: two servers started from one data directory.
//! * `types`: the replicated entries. `log`: entries and votes on disk. `state_machine`, `registry`: applying entries, and snapshots.
//! * `group`, `survey`, `store_machine`: a store's group, its founding, and its state machine.
//! * `participant`, `machine`: the parts that all groups share. `handle`: the running openraft instance. `codec`: serialisation.
//! * `proposer`, `handover`: the leader's own changes. `leadership`: waiting for, confirming and transferring leadership. `followers`: the
//!   leader lease.
//! * `lag`: how far each server is behind, and whether it is ready.
//! * `takeover`: the early election after the leader's process has exited.
//! * `confirmations`, `rollback`, `history`: protection against a server whose disk was rolled back.
//! * `membership`, `restart`: listing, adding, removing and restarting servers. `recover`: continuing without a majority.
//! * `stale`, `abandoned`: removed servers that start again, and services that were founded by mistake.
//! * `channel`, `release`, `rpc`: connections and messages between servers. `network`, `peer`, `rpc_server`: their client and server side.
//! * `tasks`: the owner of listeners' and connections' tasks.
//!
//! Deliberately absent: the registry's schema, HTTP, and the content of the connections that a [`Handler`] serves.

mod abandoned;
mod channel;
mod coalesce;
mod codec;
mod confirmations;
mod consensus;
mod duplicate_id;
mod followers;
mod group;
mod handle;
mod handover;
mod history;
mod join;
mod lag;
mod leadership;
mod log;
mod loss;
mod machine;
mod membership;
mod network;
mod participant;
mod peer;
mod proposer;
mod recover;
mod registry;
mod release;
#[cfg(test)]
mod released;
mod restart;
mod rollback;
mod rpc;
mod rpc_server;
mod stale;
mod state_machine;
mod store_machine;
mod survey;
mod takeover;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod types;

use std::time::Duration;

pub use channel::{Channel, Transport};
pub use consensus::{Consensus, Discovery, Ended, Settings, StartError};
pub use group::StoreSettings;
pub use leadership::LEADER_LOST_TIMEOUT;
pub use meetpoint_raft_types::{
    Agreed, Changeset, FIRST_SCHEMA, LOG_FILE, LOSS_NOTE, Lag, MoveAside, ProcessResponse, RemoveError,
    Replication, ServerState, Store, StoreState, TableChanges, Value,
};
pub use proposer::{NotLeading, Proposer};
pub use recover::Recovery;
pub use registry::{Downgrade, Registry, RegistryLock, RegistryWriter};
pub use release::ALPN;
pub use rpc::SiteAddresses;
pub use rpc_server::Handler;
pub use state_machine::Draft;
pub use types::Address;

/// The pause between two attempts to join, to reach the leader, and to lead.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The key in the log's file for this server's id.
const ID: &str = "id";
/// The key in the log's file for the newest confirmation of this server, stored while it lacks entries that it had confirmed.
const HAD: &str = "had";
/// The key in the log's file for the entry that a server must receive before it may campaign, after
/// it has given up its registry. Unlike [`HAD`], it is never set on a server that is really alone,
/// which must still elect itself.
const REJOIN_AT: &str = "rejoin_at";
/// The key in the log's file for the ids of the servers that a recovery has left behind.
const ABANDONED: &str = "abandoned";
/// The key in the log's file that is set once the service is no longer new.
const ESTABLISHED: &str = "established";
