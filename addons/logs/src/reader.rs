//! A reader of a group, as part of its connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use meetpoint_proto::logs::{
    GroupSettings, Job, MAX_PAGE_ENTRIES, MAX_TEXT_LEN, Refusal, Verdict, check_name,
};

use crate::batch::{Action, ClusterKey};
use crate::claims::ReaderId;
use crate::group::Group;
use crate::logs::{Logs, unreadable};
use crate::store::{LogKey, read};
use crate::term::{Lane, Term};

/// The longest time for which a reader can postpone an entry.
const MAX_DELAY: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The reader's entries go to others when it is dropped.
pub(crate) struct Reader {
    group: Arc<Group>,
    id: ReaderId,
    is_there: Arc<AtomicBool>,
}

/// What a reader joins, as in [`Operation::Join`](meetpoint_proto::logs::Operation::Join).
pub(crate) struct Join {
    pub(crate) cluster: ClusterKey,
    pub(crate) log: String,
    pub(crate) group: String,
    pub(crate) settings: Option<GroupSettings>,
    pub(crate) holding: Vec<u64>,
}

impl Reader {
    /// Joins a group. Its stored state is read after the lane's earlier commands, so that no entry is given out whose acknowledgement is on its way.
    pub(crate) async fn join(logs: &Logs, term: &Term, lane: Lane, join: Join) -> Result<Self, Refusal> {
        let Join { cluster, log, group, settings, holding } = join;
        check_name("log", &log).and(check_name("group", &group))?;
        settings.as_ref().map_or(Ok(()), GroupSettings::check)?;
        let (key, name) = (LogKey::log(cluster, &log), group.clone());
        let create = settings.map(|settings| Action::ConfigureGroup { cluster, log, group, settings }.into());
        let ended = |_| Refusal::Unavailable("this server is no longer the leader".to_owned());
        term.submit(lane, create).await.await.map_err(ended)??;
        let asked = (key.clone(), name.clone());
        let stored = logs.query(move |db| read::group(db, &asked.0, &asked.1)).await??;
        let group = term.open_group(key, &name, stored.id);
        *group.timeout.lock() = stored.settings.timeout_ms.map(Duration::from_millis);
        group.load(&logs.replica).await.map_err(unreadable)?;
        Ok(Self { id: group.add_reader(&holding), group, is_there: Arc::new(AtomicBool::new(true)) })
    }

    /// Waits for entries. The future claims none after the reader was dropped.
    pub(crate) fn take(
        &self,
        logs: &Logs,
        max: u32,
    ) -> impl Future<Output = Result<Vec<Job>, Refusal>> + use<> {
        let (group, id, is_there, replica) =
            (self.group.clone(), self.id, self.is_there.clone(), logs.replica.clone());
        let max = (max as usize).clamp(1, MAX_PAGE_ENTRIES);
        async move { group.take(&replica, id, max, || is_there.load(Relaxed)).await.map_err(unreadable)? }
    }

    /// Settles an entry, and returns the command to store. Only the entry's holder can fail or postpone it.
    pub(crate) fn settle(&self, number: u64, verdict: Verdict) -> Option<Action> {
        match verdict {
            Verdict::Done => {
                self.group.finish(number).then_some(Action::Finish { group: self.group.id, number })
            }
            Verdict::Failed(mut reason) => {
                reason.truncate(reason.floor_char_boundary(MAX_TEXT_LEN));
                self.fail(number, reason, true)
            }
            Verdict::Later(delay_ms) => {
                let is_held = self.group.claims().withdraw(self.id, number);
                if is_held {
                    self.group.release(number, Duration::from_millis(delay_ms).min(MAX_DELAY));
                }
                None
            }
        }
    }

    fn fail(&self, number: u64, reason: String, is_delayed: bool) -> Option<Action> {
        let is_held = self.group.claims().withdraw(self.id, number);
        is_held.then_some(Action::Fail { group: self.group.id, number, reason, is_delayed })
    }

    /// Fails the entries that the reader has held beyond the group's time limit.
    pub(crate) fn fail_overdue(&self) -> Vec<Action> {
        let Some(limit) = *self.group.timeout.lock() else {
            return Vec::new();
        };
        let overdue = self.group.claims().held_by(Instant::now(), self.id, limit);
        overdue
            .into_iter()
            .filter_map(|number| self.fail(number, format!("processing timed out after {limit:?}"), false))
            .collect()
    }

    /// Ends a reader that was lost without leaving. Only its oldest entry counts as failed: that one may have crashed the reader,
    /// which may not have started on the others.
    pub(crate) fn lose(self) -> Option<Action> {
        let oldest = *self.group.claims().held_by(Instant::now(), self.id, Duration::ZERO).first()?;
        self.fail(oldest, "the reader disconnected".to_owned(), false)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.is_there.store(false, Relaxed);
        self.group.remove_reader(self.id);
    }
}
