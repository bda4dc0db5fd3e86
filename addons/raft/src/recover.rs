//! Lets one server continue without the others, after a majority is lost for good (`meetpoint servers recover`).
//!
//! Unapplied entries in the server's log may have been acknowledged, so it applies all of them that the registry accepts. Then a snapshot
//! replaces the log, with this server as the only member. The next start elects it, and new servers can join.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use openraft::type_config::alias::{EntryOf, VoteOf};

use crate::abandoned::Abandoned;
use crate::codec::failed;
use crate::log::Log;
use crate::registry::Registry;
use crate::state_machine::StateMachine;
use crate::types::{Address, LogId, Members, Types};
use crate::{Changeset, ID, LOG_FILE};

/// The log and the registry of a stopped server that is to continue alone.
pub struct Recovery {
    log: Log,
    machine: StateMachine,
    id: u64,
    address: Address,
    /// Changes that may not be in the registry yet.
    entries: Vec<EntryOf<Types>>,
    others: Vec<String>,
    abandoned: Abandoned,
}

impl Recovery {
    /// Opens the log in `folder`. `None` if the server had not joined the others yet.
    ///
    /// # Errors
    /// The log or the registry can't be read.
    pub async fn open(folder: &Path, registry: Arc<dyn Registry>) -> io::Result<Option<Self>> {
        let mut log = Log::open(&folder.join(LOG_FILE)).await?;
        let mut machine = StateMachine::new(log.clone(), registry, folder);
        let (_, membership) = machine.applied_state().await?;
        let entries = log.try_get_log_entries(..).await?;
        let newer = entries.iter().rev().find_map(|entry| match &entry.payload {
            EntryPayload::Membership(members) => Some(members),
            _ => None,
        });
        let members = newer.unwrap_or_else(|| membership.membership());
        let id: Option<u64> = log.note(ID).await?;
        let known = id.and_then(|id| Some((id, members.get_node(&id)?.clone())));
        let Some((id, address)) = known else { return Ok(None) };
        let others = members.nodes().filter(|(other, _)| **other != id);
        let others = others.map(|(_, address)| address.name.clone()).collect();

        // A server whose removal is in the log but not applied may not know of it either.
        let mut abandoned = Abandoned::load(&log).await?;
        let known = members.nodes().chain(membership.nodes()).map(|(other, _)| *other);
        abandoned.0.extend(known.filter(|other| *other != id));
        Ok(Some(Self { log, machine, id, address, entries, others, abandoned }))
    }

    /// The names of the other servers, which do not belong to the service afterwards.
    #[must_use]
    pub fn others(&self) -> &[String] {
        &self.others
    }

    /// Makes this server the only one, and describes the changes of its log that the registry refuses. `audited` describes the audit
    /// entries in a changeset: after the first refusal, all changesets that have some are left out too. `amend` changes the registry
    /// before it becomes the snapshot.
    ///
    /// # Errors
    /// A file can't be read or written; the recovery can be repeated.
    pub async fn finish(
        mut self,
        audited: fn(&Changeset) -> Vec<String>,
        amend: impl Future<Output = io::Result<()>>,
    ) -> io::Result<Vec<String>> {
        let left_out = self.apply_log(audited).await?;
        amend.await?;
        self.replace_log().await?;
        Ok(left_out)
    }

    async fn apply_log(&mut self, audited: fn(&Changeset) -> Vec<String>) -> io::Result<Vec<String>> {
        let (mut last, _) = self.machine.applied_state().await?;
        let purged = self.log.get_log_state().await?.last_purged_log_id;
        let mut left_out = Vec::new();
        if last < purged {
            // The registry is from a backup that is older than the log.
            match self.machine.get_current_snapshot().await? {
                Some(newer) if newer.meta.last_log_id > last => {
                    self.machine.writer.lock().await.replace(&newer.snapshot).await?;
                    last = newer.meta.last_log_id;
                }
                _ => left_out
                    .push("changes that are missing from both the registry and the Raft log".to_owned()),
            }
        }
        for entry in std::mem::take(&mut self.entries) {
            let EntryPayload::Normal(change) = &entry.payload else { continue };
            if Some(entry.log_id) <= last {
                continue;
            }
            let audited = audited(&change.changeset);
            // The hash of each entry of the audit log covers the entry before.
            let follows_a_gap = !left_out.is_empty() && !audited.is_empty();
            let applied = match follows_a_gap {
                true => Err(io::ErrorKind::InvalidData.into()),
                false => self.machine.writer.lock().await.apply(&entry.log_id, &change.changeset).await,
            };
            match applied {
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    let what = if audited.is_empty() { change.to_string() } else { audited.join(", ") };
                    left_out.push(format!("change {}: {what}", entry.log_id.index));
                }
                applied => applied?,
            }
        }
        Ok(left_out)
    }

    async fn replace_log(&mut self) -> io::Result<()> {
        let (applied, _) = self.machine.applied_state().await?;
        let last = self.log.newest().await?.max(applied);
        let vote: Option<VoteOf<Types>> = self.log.read_vote().await?;
        let leader = last.map(|last| last.leader_id).max(vote.map(|vote| vote.leader_id));
        let leader = leader.ok_or_else(|| failed("the Raft log is empty"))?;
        let log_id = LogId::new(leader, last.map_or(0, |last| last.index + 1));
        let alone = Members::from(BTreeMap::from([(self.id, self.address.clone())]));
        self.machine.begin_alone(log_id, alone, &self.abandoned).await?;
        self.machine.writer.lock().await.close().await
    }
}

#[cfg(test)]
mod tests {
    use openraft::entry::RaftEntry as _;
    use openraft::type_config::alias::LeaderIdOf;

    use super::*;
    use crate::testing;
    use crate::types::Change;
    use crate::{Changeset, TableChanges, Value};

    /// A change that stands for an entry of the audit log with this number.
    fn audited(seq: i64, action: &str) -> Change {
        let (table, columns) = (action.to_owned(), vec!["seq".to_owned()]);
        let changeset =
            vec![TableChanges { table, columns, rows: vec![vec![Value::Integer(seq)]], gone: Vec::new() }];
        Change { proposal: 0, changeset: Arc::new(changeset) }
    }

    fn actions(changeset: &Changeset) -> Vec<String> {
        changeset.iter().map(|part| part.table.clone()).collect()
    }

    /// Two servers, or one twice, may have made a change without the one before: then two entries of the audit log have one number.
    #[tokio::test]
    async fn recovery_applies_the_changes_that_fit_and_lists_the_others() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(&dir.path().join(LOG_FILE)).await.expect("a log");
        log.set_note(ID, &1_u64).await.expect("a note");
        let other = Address { name: "other".to_owned(), ..Address::default() };
        let members = Members::from(BTreeMap::from([(1, Address::default()), (2, other)]));
        let log_id = |index| LogId::new(LeaderIdOf::<Types> { term: 1, node_id: 1 }, index);
        let change = |index, seq, action| EntryOf::<Types>::new_normal(log_id(index), audited(seq, action));
        let changes = [change(1, 1, "first"), change(2, 1, "second"), change(3, 2, "third")];
        let entries = [vec![EntryOf::<Types>::new_membership(log_id(0), members)], changes.into()].concat();
        log.store(entries).await.expect("entries");

        for (others, left_out) in
            [(vec!["other"], vec!["change 2: second", "change 3: third"]), (vec![], vec![])]
        {
            let survivor = Recovery::open(dir.path(), testing::registry(dir.path())).await.expect("its log");
            let survivor = survivor.expect("one of several servers");
            assert_eq!(survivor.others(), others);
            assert_eq!(survivor.finish(actions, async { Ok(()) }).await.expect("it goes on"), left_out);
        }
    }
}
