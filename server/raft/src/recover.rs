//! How one server goes on without the others, when a majority is lost for good (`meetpoint servers recover`).
//!
//! Changes in its log that it has not applied yet may have been acknowledged, so it applies all of them that the registry takes. Then a
//! snapshot takes the place of the log, which says that this server is the only one. The next start elects it, and new servers can join.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftStateMachine as _};
use openraft::type_config::alias::{EntryOf, VoteOf};
use sqlx::ConnectOptions as _;
use sqlx::sqlite::SqliteConnectOptions;
use thiserror::Error;

use super::log::{Log, failed};
use super::machine::Machine;
use super::types::{Address, LogId, Members, Types};
use super::{ID, RAFT_FOLDER, RAFT_LOG};
use crate::data_dir::files;
use crate::data_dir::{DataDir, DataError};
use crate::store::image;

/// A server can't go on alone. Nothing was changed, unless the cause is of the disk: then the command can be repeated.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The directory is not that of one of several servers.
    #[error("--data {}: not the directory of one of several servers", .0.display())]
    Alone(PathBuf),
    /// A server uses the directory, or it can't be used.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The server had not joined the others yet.
    #[error("--data {}: this server had not joined the others; take another one", .0.display())]
    Stranger(PathBuf),
    /// A file can't be read or written.
    #[error("--data {}: {source}", path.display())]
    Io {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// A server that is left. It has the data directory until it is dropped.
pub struct Survivor {
    data: PathBuf,
    log: Log,
    machine: Machine,
    id: u64,
    address: Address,
    /// Changes that may not be in the registry yet.
    entries: Vec<EntryOf<Types>>,
    others: Vec<String>,
    newest_ms: Option<i64>,
}

impl Survivor {
    /// Looks at a server that does not run.
    ///
    /// # Errors
    /// [`RecoverError`]
    pub async fn open(data: &Path) -> Result<Self, RecoverError> {
        let folder = data.join(RAFT_FOLDER);
        if !folder.join(RAFT_LOG).exists() {
            return Err(RecoverError::Alone(data.into()));
        }
        // Tells whether a server runs. The registry takes the directory again below.
        drop(DataDir::open(data)?);
        let at = |source| RecoverError::Io { path: data.into(), source };
        let mut log = Log::open(&folder.join(RAFT_LOG)).await.map_err(at)?;
        let mut machine = Machine::new(log.clone(), data);
        let (_, membership) = machine.applied_state().await.map_err(at)?;
        let entries = log.try_get_log_entries(..).await.map_err(at)?;
        let newer = entries.iter().rev().find_map(|entry| match &entry.payload {
            EntryPayload::Membership(members) => Some(members),
            _ => None,
        });
        let members = newer.unwrap_or_else(|| membership.membership());
        let id: Option<u64> = log.note(ID).await.map_err(at)?;
        let known = id.and_then(|id| Some((id, members.get_node(&id)?.clone())));
        let (id, address) = known.ok_or_else(|| RecoverError::Stranger(data.into()))?;
        let others = members.nodes().filter(|(other, _)| **other != id);
        let others = others.map(|(_, address)| address.name.clone()).collect();
        let newest_ms = newest(&data.join(files::REGISTRY)).await.map_err(at)?;
        Ok(Self { data: data.into(), log, machine, id, address, entries, others, newest_ms })
    }

    /// The names of the other servers, which do not belong to the service afterwards.
    #[must_use]
    pub fn others(&self) -> &[String] {
        &self.others
    }

    /// When the newest change of the registry was made, in milliseconds since 1970.
    #[must_use]
    pub fn newest_ms(&self) -> Option<i64> {
        self.newest_ms
    }

    /// Makes this server the only one. Tells which changes of its log the registry does not take.
    ///
    /// # Errors
    /// [`RecoverError::Io`]; the command can be repeated.
    pub async fn go_on_alone(mut self) -> Result<Vec<String>, RecoverError> {
        let outcome = async {
            let left_out = self.apply_log().await?;
            self.replace_log().await?;
            Ok(left_out)
        };
        outcome.await.map_err(|source| RecoverError::Io { path: self.data, source })
    }

    async fn apply_log(&mut self) -> io::Result<Vec<String>> {
        let (mut last, _) = self.machine.applied_state().await?;
        let purged = self.log.get_log_state().await?.last_purged_log_id;
        let mut left_out = Vec::new();
        if last < purged {
            // The registry is from a backup that is older than the log.
            match self.machine.get_current_snapshot().await? {
                Some(newer) if newer.meta.last_log_id > last => {
                    self.machine.registry.lock().await.replace(&newer.snapshot).await?;
                    last = newer.meta.last_log_id;
                }
                _ => left_out.push("changes that are neither in the registry nor in the log".to_owned()),
            }
        }
        for entry in std::mem::take(&mut self.entries) {
            let EntryPayload::Normal(change) = &entry.payload else { continue };
            if Some(entry.log_id) <= last {
                continue;
            }
            let audited = image::audited(&change.image);
            // An entry of the audit log covers the one before.
            let follows_a_gap = !left_out.is_empty() && !audited.is_empty();
            let applied = match follows_a_gap {
                true => Err(io::ErrorKind::InvalidData.into()),
                false => self.machine.registry.lock().await.apply(&entry.log_id, &change.image).await,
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
        let leader = leader.ok_or_else(|| failed("the log is empty"))?;
        let log_id = LogId::new(leader, last.map_or(0, |last| last.index + 1));
        let alone = Members::from(BTreeMap::from([(self.id, self.address.clone())]));
        self.machine.begin_alone(log_id, alone).await?;
        self.machine.registry.lock().await.close().await
    }
}

/// When the newest change was made, by the nodes and the audit log.
async fn newest(registry: &Path) -> io::Result<Option<i64>> {
    let options = SqliteConnectOptions::new().filename(registry).read_only(true).disable_statement_logging();
    let mut conn = options.connect().await.map_err(failed)?;
    let sql = "SELECT max(at) FROM (SELECT max(last_seen_ms) AS at FROM nodes UNION ALL SELECT max(at_ms) FROM audit)";
    sqlx::query_scalar(sql).fetch_one(&mut conn).await.map_err(failed)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use openraft::entry::RaftEntry as _;
    use openraft::type_config::alias::LeaderIdOf;
    use serde_json::json;

    use super::super::types::Change;
    use super::*;

    /// A change that adds an entry to the audit log.
    fn audited(seq: i64, action: &str) -> Change {
        let text = |text: &str| json!({ "Text": text });
        let (seq, at_ms) = (json!({ "Integer": seq }), json!({ "Integer": 1_000 }));
        let row = json!([seq, at_ms, text("server"), "Null", text(action), text("default"), text("{}"), { "Blob": vec![0; 32] }]);
        let columns = ["seq", "at_ms", "actor", "source", "action", "target", "detail", "hash"];
        let image = json!([{ "table": "audit", "columns": columns, "rows": [row], "gone": [] }]);
        Change { proposal: 0, image: Arc::new(serde_json::from_value(image).expect("an image")) }
    }

    /// Two servers, or one twice, may have made a change without the one before: then two entries of the audit log have one number.
    #[tokio::test]
    async fn a_server_goes_on_with_the_changes_that_fit() {
        let dir = tempfile::tempdir().expect("a directory");
        let folder = dir.path().join(RAFT_FOLDER);
        std::fs::create_dir(&folder).expect("a directory");
        let log = Log::open(&folder.join(RAFT_LOG)).await.expect("a log");
        log.set_note(ID, &1_u64).await.expect("a note");
        let other = Address { name: "other".to_owned(), ..Address::default() };
        let members = Members::from(BTreeMap::from([(1, Address::default()), (2, other)]));
        let log_id = |index| LogId::new(LeaderIdOf::<Types> { term: 1, node_id: 1 }, index);
        let change = |index, seq, action| EntryOf::<Types>::new_normal(log_id(index), audited(seq, action));
        let changes = [change(1, 1, "first"), change(2, 1, "second"), change(3, 2, "third")];
        let entries = [vec![EntryOf::<Types>::new_membership(log_id(0), members)], changes.into()].concat();
        log.store(entries).await.expect("entries");

        for (others, left_out) in
            [(vec!["other"], vec!["change 2: second default", "change 3: third default"]), (vec![], vec![])]
        {
            let survivor = Survivor::open(dir.path()).await.expect("one of several servers");
            assert_eq!(survivor.others(), others);
            assert_eq!(survivor.go_on_alone().await.expect("it goes on"), left_out);
        }
    }
}
