//! The logs of a running server: its terms as their leader, and the calls of the REST interface.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_proto::logs::{
    Change, DeadLetter, LogInfo, MAX_PAGE_ENTRIES, Outcome, Page, Read, Refusal, Source,
};
use meetpoint_raft_types::{Replication, Store as _};
use rusqlite::Connection;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::batch::{Action, ClusterKey, Command, Member};
use crate::error::{Error, Result};
use crate::leader::{Counters, Leader};
use crate::replica::Replica;
use crate::store::read::{self, Described, LIST_LEN, MailboxInfo, Totals};
use crate::store::{LogKey, millis, standing, unix_ms};
use crate::term::{Lane, SHARED_LANE, Term};

/// How long a caller waits for a takeover before it is told that the logs can only be read.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two attempts to lead.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// A copy of this age is behind. A leader sends several heartbeats in that time.
const MAX_CURRENT_AGE: Duration = Duration::from_secs(2);

/// Who asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// The cluster whose logs are meant.
    pub cluster: ClusterKey,
    /// `None` for an operator.
    pub member: Option<Member>,
}

impl Caller {
    /// Checks a change, and makes it a command.
    pub(crate) fn action(&self, change: Change) -> Result<Action, Refusal> {
        change.check()?;
        let by = match change {
            Change::Keep(_) | Change::Taken { .. } => self.member.clone().map(Box::new),
            Change::DeleteMailboxes { .. } if self.member.is_some() => {
                return Err(Refusal::Invalid("only an operator can delete stored messages".to_owned()));
            }
            _ => None,
        };
        Ok(Action::Change { cluster: self.cluster, by, change })
    }

    fn key(&self, source: &Source) -> Result<LogKey, Refusal> {
        match (source, &self.member) {
            (Source::Log(name), _) => Ok(LogKey::log(self.cluster, name)),
            (Source::Mailbox(name), Some(member)) => Ok(LogKey::mailbox(self.cluster, &member.name, name)),
            (Source::Mailbox(_), None) => Err(Refusal::Invalid("only nodes have mailboxes".to_owned())),
        }
    }
}

/// Why a change has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ChangeError {
    /// Nothing was changed.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The change may have been made.
    #[error("this server lost leadership before a majority confirmed the change")]
    Unknown,
}

/// The figures for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Metrics {
    /// What is stored.
    pub totals: Totals,
    /// The most bytes of one cluster.
    pub quota: u64,
    /// Whether changes are taken.
    pub is_writable: bool,
    /// The entries and kept messages that were stored since this server began to lead.
    pub appended: u64,
    /// The kept messages that have expired since then.
    pub expired: u64,
    /// The changes that were refused since then because a limit was reached.
    pub refused_full: u64,
}

/// Whether this server leads the logs.
#[derive(Clone)]
pub(crate) enum Role {
    TakingOver,
    Leading(Arc<Term>),
    Following,
    /// The logs can only be read, for this reason.
    Reading(String),
}

impl Role {
    pub(crate) fn term(&self) -> Result<&Arc<Term>, Refusal> {
        match self {
            Self::Leading(term) => Ok(term),
            Self::TakingOver => Err(Refusal::Unavailable(
                "this server is still catching up with the other servers".to_owned(),
            )),
            Self::Following => Err(Refusal::Unavailable("this server is not the leader".to_owned())),
            Self::Reading(reason) => Err(Refusal::Unavailable(reason.clone())),
        }
    }
}

/// The logs of a running server. Clones share their state.
#[derive(Clone)]
pub struct Logs {
    pub(crate) replica: Replica,
    /// `None` on a single server.
    replication: Option<Arc<dyn Replication>>,
    last_lane: Arc<AtomicU64>,
    quota: u64,
    role: watch::Sender<Role>,
    counters: Arc<Counters>,
}

impl Logs {
    /// The logs of a server that is to [`lead`](Self::lead). `quota` limits the bytes of each cluster.
    #[must_use]
    pub fn new(replica: Replica, replication: Option<Arc<dyn Replication>>, quota: u64) -> Self {
        let role = watch::Sender::new(Role::TakingOver);
        Self { replica, replication, last_lane: Arc::default(), quota, role, counters: Arc::default() }
    }

    /// The logs of a server that does not lead. It reads its own copy, after a read index.
    #[must_use]
    pub fn following(replica: Replica, replication: Arc<dyn Replication>) -> Self {
        Self { role: watch::Sender::new(Role::Following), ..Self::new(replica, Some(replication), 0) }
    }

    /// Whether this server's copy has lately had all changes.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.age().is_some_and(|age| age < MAX_CURRENT_AGE)
    }

    fn age(&self) -> Option<Duration> {
        self.replication.as_ref().map_or(Some(Duration::ZERO), |group| group.age())
    }

    pub(crate) fn new_lane(&self) -> Lane {
        self.last_lane.fetch_add(1, Relaxed) + 1
    }

    /// Makes the logs read-only, for this reason. Reads then report the age of this server's copy.
    pub fn only_read(&self, reason: &str) {
        self.role.send_if_modified(|role| {
            let was_reading = matches!(role, Role::Reading(_));
            *role = Role::Reading(reason.to_owned());
            !was_reading
        });
    }

    /// This server's copy.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Leads the logs, and begins again after each failure. Never returns.
    pub async fn lead(&self) {
        loop {
            let Err(error) = self.lead_term().await;
            if !matches!(*self.role.borrow(), Role::Reading(_)) {
                warn!(%error, "logs are not writable; retrying");
            }
            self.only_read(&error.to_string());
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn lead_term(&self) -> Result<std::convert::Infallible> {
        let replica = &self.replica;
        let replication = self.replication.as_deref();
        match replication {
            Some(group) => group.lead().await?,
            None if replica.exists() => replica.adopt(Vec::new()).await?,
            None => {}
        }
        let (term, queue) = Term::new(replica.read(standing).await?.0.number);
        if matches!(self.role.send_replace(Role::Leading(term.clone())), Role::Reading(_)) {
            info!("logs are writable again");
        }
        Leader { replica, replication, quota: self.quota, counters: &self.counters, term: &term }
            .run(queue)
            .await
    }

    /// The present role, after a short wait for a takeover. The receiver tells when the role has changed.
    pub(crate) async fn role(&self) -> (Role, watch::Receiver<Role>) {
        let mut changes = self.role.subscribe();
        let _ = timeout(TAKEOVER_TIMEOUT, changes.wait_for(|role| !matches!(role, Role::TakingOver)))
            .await
            .map(drop);
        let role = changes.borrow_and_update().clone();
        (role, changes)
    }

    async fn submit(&self, command: Option<Command>) -> Result<Outcome, ChangeError> {
        let answer = self.role().await.0.term()?.submit(SHARED_LANE, command).await;
        Ok(answer.await.map_err(|_| ChangeError::Unknown)??)
    }

    /// Makes a change, and waits until a majority of the servers has it on disk.
    ///
    /// # Errors
    /// [`ChangeError`]
    pub async fn change(&self, caller: &Caller, change: Change) -> Result<Outcome, ChangeError> {
        self.submit(Some(caller.action(change)?.into())).await
    }

    /// Deletes the logs and mailboxes of the clusters that `exists` does not know.
    ///
    /// # Errors
    /// [`ChangeError`]
    pub async fn retain_clusters(&self, exists: impl Fn(ClusterKey) -> bool) -> Result<(), ChangeError> {
        if self.replica.exists() {
            for cluster in self.query(read::clusters).await?.into_iter().filter(|cluster| !exists(*cluster)) {
                self.submit(Some(Action::DeleteCluster(cluster).into())).await?;
            }
        }
        Ok(())
    }

    /// Waits until this server has applied every acknowledged change. If it can't know that, returns the age of its copy in milliseconds.
    async fn catch_up(&self) -> Result<Option<u64>, Refusal> {
        let follows = matches!(*self.role.borrow(), Role::Following);
        let is_confirmed = match &self.replication {
            Some(group) if follows => group.catch_up().await.is_ok(),
            _ => self.submit(None).await.is_ok(),
        };
        if is_confirmed {
            return Ok(None);
        }
        let changed_ms = self.query(standing).await?.0.at_ms;
        let since_change = if changed_ms == 0 { 0 } else { unix_ms().saturating_sub(changed_ms) };
        Ok(Some(self.age().map_or(since_change, millis)))
    }

    pub(crate) async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Connection) -> Result<T> + Send + 'static,
    ) -> Result<T, Refusal> {
        self.replica.read(query).await.map_err(unreadable)
    }

    fn complete(&self, (mut info, groups): Described, age_ms: Option<u64>) -> LogInfo {
        if let Role::Leading(term) = &*self.role.borrow() {
            for (info, id) in info.groups.iter_mut().zip(groups) {
                term.group(id).inspect(|group| group.describe(info));
            }
        }
        LogInfo { age_ms, ..info }
    }

    /// The state of a log.
    ///
    /// # Errors
    /// [`Refusal::NoLog`], [`Refusal::Unreadable`]
    pub async fn describe(&self, cluster: ClusterKey, log: &str) -> Result<LogInfo, Refusal> {
        let (age_ms, key) = (self.catch_up().await?, LogKey::log(cluster, log));
        let described = self.query(move |db| read::describe(db, &key)).await?;
        Ok(self.complete(described.ok_or_else(|| Refusal::NoLog(log.to_owned()))?, age_ms))
    }

    /// Up to `limit` logs whose names follow `after`. Only an empty list is the end.
    ///
    /// # Errors
    /// [`Refusal::Unreadable`]
    pub async fn list(
        &self,
        cluster: ClusterKey,
        after: &str,
        limit: usize,
    ) -> Result<Vec<LogInfo>, Refusal> {
        let (age_ms, after) = (self.catch_up().await?, LogKey::log(cluster, after));
        let logs = self.query(move |db| read::list(db, &after, limit.min(LIST_LEN))).await?;
        Ok(logs.into_iter().map(|log| self.complete(log, age_ms)).collect())
    }

    /// Up to `limit` mailboxes that follow the one with this member and name.
    ///
    /// # Errors
    /// [`Refusal::Unreadable`]
    pub async fn mailboxes(
        &self,
        cluster: ClusterKey,
        (member, name): (&str, &str),
        limit: usize,
    ) -> Result<Vec<MailboxInfo>, Refusal> {
        let after = LogKey::mailbox(cluster, member, name);
        self.catch_up().await?;
        self.query(move |db| read::mailboxes(db, &after, limit)).await
    }

    /// Up to `limit` of a group's dead letters after the number `after`. Only an empty list is the end.
    ///
    /// # Errors
    /// [`Refusal::NoLog`], [`Refusal::NoGroup`], [`Refusal::Unreadable`]
    pub async fn dead_letters(
        &self,
        cluster: ClusterKey,
        log: &str,
        group: &str,
        after: u64,
        limit: usize,
    ) -> Result<Vec<DeadLetter>, Refusal> {
        let (key, group) = (LogKey::log(cluster, log), group.to_owned());
        self.catch_up().await?;
        self.query(move |db| read::dead_letters(db, &key, &group, after, limit.min(LIST_LEN))).await?
    }

    /// A page of a log, or of one of the caller's mailboxes. A read that does not wait includes every acknowledged entry, or
    /// reports the age of this server's copy.
    ///
    /// # Errors
    /// [`Refusal`]. A copy that may be old answers [`Refusal::Unavailable`] for a log or a number that it does not know.
    pub async fn read(&self, caller: &Caller, read: Read) -> Result<Page, Refusal> {
        let key = caller.key(&read.source)?;
        let mut changes = self.replica.watch(&key);
        let (role, _) = self.role().await;
        let mut is_confirmed = !read.waits || matches!(role, Role::TakingOver | Role::Reading(_));
        let mut age_ms = if is_confirmed { self.catch_up().await? } else { None };
        if key.is_mailbox() && age_ms.is_some() {
            // An old copy may have messages that were taken since.
            role.term()?;
        }
        let asked = Arc::new((key, read));
        loop {
            let (shared, max) = (asked.clone(), (asked.1.max as usize).clamp(1, MAX_PAGE_ENTRIES));
            match self.query(move |db| read::page(db, &shared.0, &shared.1, max)).await? {
                Ok(page) if page.entries.is_empty() && asked.1.waits => changes.changed().await,
                Ok(page) => return Ok(Page { age_ms, ..page }),
                Err(_) if !is_confirmed => (age_ms, is_confirmed) = (self.catch_up().await?, true),
                Err(_) if age_ms.is_some() => {
                    return Err(Refusal::Unavailable(
                        "this server cannot reach a quorum, and its local replica does not have \
                         the requested data"
                            .to_owned(),
                    ));
                }
                Err(refusal) => return Err(refusal),
            }
        }
    }

    /// The figures for metrics. They wait for no other server.
    ///
    /// # Errors
    /// [`Refusal::Unreadable`]
    pub async fn metrics(&self) -> Result<Metrics, Refusal> {
        let totals = if self.replica.exists() { self.query(read::totals).await? } else { Totals::default() };
        let Counters { appended, expired, refused_full } = &*self.counters;
        Ok(Metrics {
            totals,
            quota: self.quota,
            is_writable: matches!(*self.role.borrow(), Role::Leading(_)) && self.replica.has_room(),
            appended: appended.load(Relaxed),
            expired: expired.load(Relaxed),
            refused_full: refused_full.load(Relaxed),
        })
    }
}

#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub(crate) fn unreadable(error: Error) -> Refusal {
    Refusal::Unreadable(error.to_string())
}
