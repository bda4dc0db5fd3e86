//! The rules of kept messages: their limits, their removal, and the notice to their senders when they expire.

use std::collections::BTreeMap;

use meetpoint_proto::logs::{Append, EXPIRED_NAME, Envelope, Expired, Keep, Limit, Refusal, Settings};
use meetpoint_proto::name::folded_name;

use super::apply::{Applier, DONE};
use super::log::{Cause, Log, LogKey, split};
use super::sql::{Sql as _, decoded};
use super::sweep::{SWEEP_BYTES, SWEEP_ROWS};
use crate::batch::{ClusterKey, Decision, Member, encode};
use crate::error::Result;

/// The most bytes of the messages of one name for one member.
const MAX_MAILBOX_BYTES: u64 = 512 << 20;
/// The most bytes of all messages for one member. The message that reaches the limit is still kept.
const MAX_MEMBER_BYTES: u64 = 1 << 30;
/// The most names of the messages for one member.
const MAX_NAMES: usize = 256;
/// How long a notice of expired messages waits for their sender.
const NOTICE_KEEP_MS: u64 = 7 * 24 * 60 * 60 * 1_000;

impl Applier<'_> {
    pub(super) fn keep(&mut self, cluster: ClusterKey, by: &Member, keep: Keep) -> Result<Decision> {
        let Keep { member, name, payload, id, keep_ms, details } = keep;
        let (key, now_ms, quota) = (LogKey::mailbox(cluster, &member, &name), self.now_ms, self.quota);
        let own = self.open(&key)?.map(|log| {
            Ok::<_, crate::error::Error>((log.state.bytes, log.number_of(id.as_deref(), now_ms)?))
        });
        let own = own.transpose()?;
        if own.is_none_or(|(_, repeated)| repeated.is_none()) {
            ok_or_refuse!(self.check_member(&key, own.map(|(bytes, _)| bytes))?);
        }
        let settings =
            Settings { max_bytes: Some(MAX_MAILBOX_BYTES), refuses_when_full: true, ..Settings::default() };
        ok_or_refuse!(self.create(&key, &member, settings)?);
        let envelope =
            Envelope { from: by.id, from_name: by.name.clone(), details, until_ms: now_ms + keep_ms };
        let entry = Append { payload, id, ..Append::default() };
        let log = ok_or_refuse!(self.open(&key)?.ok_or(Refusal::NoLog(name)));
        // An empty mailbox stays for a while, so that a busy one is not deleted and created again all the time.
        log.state.ids_until_ms = log.state.ids_until_ms.max(now_ms + log.state.settings.id_window_ms);
        log.append(now_ms, quota, &entry, Some(&envelope))
    }

    /// Checks the limits for all mailboxes of a member. `own_bytes` is the size of the addressed one, if that exists.
    fn check_member(&self, key: &LogKey, own_bytes: Option<u64>) -> Result<Decision> {
        let sql = "SELECT state FROM logs WHERE cluster = ? AND member = ? AND name != ?";
        let bytes_of = |row: &rusqlite::Row<'_>| Ok(decoded::<super::log::LogState>(row, 0)?.bytes);
        let others = self.db.rows(sql, (key.cluster.0, &key.member, &key.name), bytes_of)?;
        Ok(if own_bytes.is_none() && others.len() >= MAX_NAMES {
            Err(Refusal::Full(Limit::Names(MAX_NAMES as u64)))
        } else if others.into_iter().chain(own_bytes).sum::<u64>() >= MAX_MEMBER_BYTES {
            Err(Refusal::Full(Limit::Member(MAX_MEMBER_BYTES)))
        } else {
            DONE
        })
    }

    /// Removes messages that their member has taken. The numbers of a mailbox that was deleted meanwhile mean nothing in its successor.
    pub(super) fn taken(&mut self, key: &LogKey, created_ms: u64, numbers: &[u64]) -> Result<Decision> {
        if let Some(log) = self.open(key)?.filter(|log| log.state.created_ms == created_ms) {
            numbers.iter().try_for_each(|number| log.remove(*number, Cause::Obsolete).map(drop))?;
        }
        Ok(DONE)
    }

    /// Removes some expired messages, and leaves a notice for each of their senders.
    pub(super) fn expire_messages(&mut self) -> Result<()> {
        let sql = "SELECT id, envelope FROM entries WHERE until_ms <= ? ORDER BY until_ms, id LIMIT ?";
        let expired = self
            .db
            .rows(sql, (self.now_ms, SWEEP_ROWS), |row| Ok((row.get(0)?, decoded::<Envelope>(row, 1)?)))?;
        let (mut counts, mut bytes) = (BTreeMap::<(u64, String), u64>::new(), 0);
        for (row_id, envelope) in expired {
            let (id, number) = split(row_id);
            let Some(log) = self.open_id(id)? else {
                self.db.run("DELETE FROM entries WHERE id = ?", (row_id,))?;
                continue;
            };
            bytes += log.remove(number, Cause::Obsolete)?;
            if log.key.name != EXPIRED_NAME {
                log.state.expired += 1;
                *counts.entry((id, folded_name(&envelope.from_name))).or_default() += 1;
            }
            if bytes >= SWEEP_BYTES {
                break;
            }
        }
        counts.into_iter().try_for_each(|((id, sender), count)| self.notify_sender(id, sender, count))
    }

    fn notify_sender(&mut self, mailbox: u64, sender: String, count: u64) -> Result<()> {
        self.effects.expired += count;
        let Some(Log { key, state, .. }) = self.open_id(mailbox)? else { return Ok(()) };
        let (cluster, notice) =
            (key.cluster, Expired { member: state.shown_name.clone(), name: key.name.clone(), count });
        let keep = Keep {
            member: sender,
            name: EXPIRED_NAME.to_owned(),
            payload: encode(&notice).into(),
            id: None,
            keep_ms: NOTICE_KEEP_MS,
            details: bytes::Bytes::new(),
        };
        // A notice for which there is no room is left out. The mailbox's counter still has the messages.
        self.keep(cluster, &Member { id: [0; 32], name: String::new() }, keep).map(drop)
    }
}
