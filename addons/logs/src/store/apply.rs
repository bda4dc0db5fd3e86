//! Applies the commands of a batch. The result depends only on the stored state and on the batch, never on this server's clock or settings.

use std::collections::HashSet;

use meetpoint_proto::logs::{Change, Outcome, Refusal, Settings};
use rusqlite::Connection;
use serde::{Deserialize, Serialize};

use super::groups::Group;
pub(crate) use super::groups::Release;
use super::log::{Log, LogKey, LogState};
use super::sql::Sql as _;
use super::sweep::SWEEP_BYTES;
use super::writers::Writer;
use crate::batch::{Action, Batch, ClusterKey, Command, Decision, Member, serial};
use crate::error::Result;

pub(super) const DONE: Decision = Ok(Outcome::Done);

/// The effects of a batch.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Applied {
    /// The result of each command.
    pub(crate) decisions: Vec<Decision>,
    /// The logs and mailboxes whose readers have to look again.
    #[serde(skip)]
    pub(crate) changed: HashSet<LogKey>,
    pub(crate) releases: Vec<Release>,
    /// The new entries and kept messages.
    pub(crate) appended: u64,
    /// The kept messages that have expired.
    pub(crate) expired: u64,
}

/// Applies the batch with this number.
pub(super) fn batch(db: &Connection, number: u64, batch: Batch) -> Result<Applied> {
    let Batch { at_ms, quota, commands } = batch;
    let mut effects = Applied::default();
    let mut applier =
        Applier { db, now_ms: at_ms, quota, serial: 0, log: None, writer: None, effects: &mut effects };
    for (index, command) in commands.into_iter().enumerate() {
        applier.serial = serial(number, index);
        let decision = applier.command(command)?;
        applier.effects.decisions.push(decision);
    }
    applier.close_log()?;
    applier.writer.map_or(Ok(()), |writer| writer.save(db, at_ms))?;
    Ok(effects)
}

/// The state while a batch is applied. Consecutive commands mostly have the same log and writer, whose rows are written once.
pub(super) struct Applier<'a> {
    pub(super) db: &'a Connection,
    pub(super) now_ms: u64,
    pub(super) quota: u64,
    /// The serial of the present command.
    serial: u64,
    log: Option<Log<'a>>,
    writer: Option<Writer>,
    pub(super) effects: &'a mut Applied,
}

impl<'a> Applier<'a> {
    fn command(&mut self, Command { ticket, action }: Command) -> Result<Decision> {
        let Some(ticket) = ticket else { return self.action(action) };
        if let Some(other) = self.writer.take_if(|writer| writer.id != ticket.writer) {
            other.save(self.db, self.now_ms)?;
        }
        let mut writer = self.writer.take().map_or_else(|| Writer::load(self.db, ticket.writer), Ok)?;
        let decision = match writer.earlier(ticket) {
            Some(decision) => decision,
            None => self.action(action).inspect(|decision| writer.remember(ticket, decision.clone()))?,
        };
        self.writer = Some(writer);
        Ok(decision)
    }

    fn action(&mut self, action: Action) -> Result<Decision> {
        match action {
            Action::Change { cluster, by, change } => {
                let decision = self.change(cluster, by.as_deref(), change)?;
                self.effects.appended +=
                    u64::from(matches!(decision, Ok(Outcome::Appended { is_repeat: false, .. })));
                Ok(decision)
            }
            Action::Refuse(refusal) => Ok(Err(refusal)),
            Action::ConfigureGroup { cluster, log, group, settings } => {
                let id = self.serial;
                ok_or_refuse!(self.named(cluster, &log)?).configure_group(id, &group, &settings)
            }
            Action::Finish { group, number } => match self.group(group)? {
                Some((log, group)) => log.finish(group, number).map(|()| DONE),
                None => Ok(DONE),
            },
            Action::Fail { group, number, reason, is_delayed } => {
                let Some((log, group)) = self.group(group)? else { return Ok(DONE) };
                let release = log.fail(group, number, &reason)?;
                let release = release
                    .map(|release| if is_delayed { release } else { Release { delay_ms: 0, ..release } });
                self.effects.releases.extend(release);
                Ok(DONE)
            }
            Action::Sweep => self.sweep().map(|()| DONE),
            Action::DeleteCluster(cluster) => {
                self.delete_all(self.db.values("SELECT id FROM logs WHERE cluster = ?", (cluster.0,))?)
            }
        }
    }

    fn change(&mut self, cluster: ClusterKey, by: Option<&Member>, change: Change) -> Result<Decision> {
        let (now_ms, quota) = (self.now_ms, self.quota);
        let by = || by.ok_or_else(|| Refusal::Invalid("only nodes have mailboxes".to_owned()));
        match change {
            Change::Append { log, entry } => {
                ok_or_refuse!(self.named(cluster, &log)?).append(now_ms, quota, &entry, None)
            }
            Change::Create { log, settings } => self.create(&LogKey::log(cluster, &log), &log, settings),
            Change::Configure { log, settings } => {
                ok_or_refuse!(self.create(&LogKey::log(cluster, &log), &log, settings.clone())?);
                Ok(configure(ok_or_refuse!(self.named(cluster, &log)?), settings))
            }
            Change::Delete { log } => {
                let id = ok_or_refuse!(self.named(cluster, &log)?).id;
                self.delete_all(vec![id])
            }
            Change::Trim { log, before } => {
                let log = ok_or_refuse!(self.named(cluster, &log)?);
                log.state.trim_before = log.state.trim_before.max(before.min(log.state.last + 1));
                log.trim(now_ms, SWEEP_BYTES).map(|_| DONE)
            }
            Change::DeleteGroup { log, group } => {
                let log = ok_or_refuse!(self.named(cluster, &log)?);
                log.delete_group(&ok_or_refuse!(log.group(&group)?)).map(|()| DONE)
            }
            Change::Retry { log, group, number } => {
                let (log, mut releases) = (ok_or_refuse!(self.named(cluster, &log)?), Vec::new());
                let decision = log.retry(ok_or_refuse!(log.group(&group)?), number, &mut releases);
                self.effects.releases.append(&mut releases);
                decision
            }
            Change::Dismiss { log, group, number } => {
                let log = ok_or_refuse!(self.named(cluster, &log)?);
                log.dismiss(ok_or_refuse!(log.group(&group)?), number)
            }
            Change::Keep(keep) => self.keep(cluster, ok_or_refuse!(by()), keep),
            Change::Taken { name, created_ms, numbers } => {
                self.taken(&LogKey::mailbox(cluster, &ok_or_refuse!(by()).name, &name), created_ms, &numbers)
            }
            Change::DeleteMailboxes { member } => {
                let member = LogKey::mailbox(cluster, &member, "").member;
                self.delete_all(
                    self.db.values(
                        "SELECT id FROM logs WHERE cluster = ? AND member = ?",
                        (cluster.0, member),
                    )?,
                )
            }
        }
    }

    /// Creates a log or a mailbox unless it exists.
    pub(super) fn create(&mut self, key: &LogKey, shown_name: &str, settings: Settings) -> Result<Decision> {
        if self.open(key)?.is_some() {
            return Ok(DONE);
        }
        let state = LogState {
            shown_name: shown_name.to_owned(),
            created_ms: self.now_ms,
            settings,
            ..LogState::default()
        };
        Ok(Log::create(self.db, key, &state)?.and(DONE))
    }

    pub(super) fn delete_all(&mut self, mut ids: Vec<u64>) -> Result<Decision> {
        ids.sort_unstable();
        for id in ids {
            self.open_id(id)?;
            if let Some(log) = self.log.take() {
                self.effects.changed.insert(log.key.clone());
                log.delete()?;
            }
        }
        Ok(DONE)
    }

    fn named(&mut self, cluster: ClusterKey, name: &str) -> Result<Result<&mut Log<'a>, Refusal>> {
        Ok(self.open(&LogKey::log(cluster, name))?.ok_or_else(|| Refusal::NoLog(name.to_owned())))
    }

    fn group(&mut self, id: u64) -> Result<Option<(&mut Log<'a>, Group)>> {
        let Some(group) = Group::by_id(self.db, id)? else { return Ok(None) };
        Ok(self.open_id(group.log)?.map(|log| (log, group)))
    }

    pub(super) fn open(&mut self, key: &LogKey) -> Result<Option<&mut Log<'a>>> {
        if self.log.as_ref().is_none_or(|log| log.key != *key) {
            self.close_log()?;
            self.log = Log::find(self.db, key)?;
        }
        Ok(self.log.as_mut())
    }

    pub(super) fn open_id(&mut self, id: u64) -> Result<Option<&mut Log<'a>>> {
        if self.log.as_ref().is_none_or(|log| log.id != id) {
            self.close_log()?;
            self.log = Log::by_id(self.db, id)?;
        }
        Ok(self.log.as_mut())
    }

    /// Writes the open log's row, so that queries see it.
    pub(super) fn close_log(&mut self) -> Result<()> {
        if let Some(log) = self.log.take() {
            log.save()?;
            self.effects.changed.insert(log.key);
        }
        Ok(())
    }
}

fn configure(log: &mut Log<'_>, settings: Settings) -> Decision {
    if settings.is_compacted != log.state.settings.is_compacted {
        return Err(Refusal::Invalid(
            "cannot enable or disable compaction on an existing log; create a new log instead".to_owned(),
        ));
    }
    log.state.recheck_from = settings.is_kept_until_read.then_some(0);
    log.state.settings = settings;
    DONE
}
