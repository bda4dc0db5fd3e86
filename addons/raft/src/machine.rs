//! openraft's state machine traits, for the registry and for stores. One type for both lets all groups share their code.

use std::io;
use std::path::PathBuf;

use futures_util::{Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};

use crate::codec::failed;
use crate::log::Log;
use crate::state_machine::StateMachine;
use crate::store_machine::StoreMachine;
use crate::types::{Checkpoint, LogId, Membership, Types};

#[derive(Clone)]
pub(crate) enum Machine {
    Registry(StateMachine),
    Store(StoreMachine),
}

/// The content of a snapshot.
pub(crate) enum Content {
    /// A copy of the registry.
    File(PathBuf),
    /// The live store, which has at least the commands of the checkpoint.
    Store(Box<(StoreMachine, Checkpoint)>),
}

pub(crate) type Snapshot = SnapshotOf<Types, Content>;

pub(crate) fn of_file(file: SnapshotOf<Types, PathBuf>) -> Snapshot {
    Snapshot { meta: file.meta, snapshot: Content::File(file.snapshot) }
}

pub(crate) fn of_store(machine: &StoreMachine, checkpoint: Checkpoint) -> Snapshot {
    let meta = SnapshotMetaOf::<Types> {
        last_log_id: checkpoint.last,
        last_membership: checkpoint.membership.clone(),
    };
    Snapshot { meta, snapshot: Content::Store(Box::new((machine.clone(), checkpoint))) }
}

impl Machine {
    pub(crate) fn log(&self) -> &Log {
        match self {
            Self::Registry(machine) => &machine.log,
            Self::Store(machine) => &machine.log,
        }
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Content;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        match self {
            Self::Registry(machine) => machine.build_snapshot().await.map(of_file),
            Self::Store(machine) => Ok(of_store(machine, machine.save(None).await?)),
        }
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Content;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        match self {
            Self::Registry(machine) => machine.applied_state().await,
            Self::Store(machine) => {
                let saved = machine.checkpoint().await?.unwrap_or_default();
                Ok((saved.last, saved.membership))
            }
        }
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            let outcome = match self {
                Self::Registry(machine) => machine.apply(entry).await.map(|()| Vec::new())?,
                Self::Store(machine) => machine.apply(entry).await?,
            };
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, content: Content) -> io::Result<()> {
        match (self, content) {
            (Self::Registry(machine), Content::File(file)) => machine.install_snapshot(meta, file).await,
            (Self::Store(machine), Content::Store(store)) => machine.save(Some(store.1)).await.map(drop),
            _ => Err(failed("the snapshot belongs to a different replication group")),
        }
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(match self {
            Self::Registry(machine) => machine.get_current_snapshot().await?.map(of_file),
            Self::Store(machine) => machine.checkpoint().await?.map(|saved| of_store(machine, saved)),
        })
    }
}
