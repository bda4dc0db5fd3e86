//! Messages that the servers keep until their member takes them.
//!
//! They are at the servers, not at the sender and a backup: a message then outlives any number of members, a member that returns on another
//! machine has one place to ask, and the messages of all senders have one order. The price is that they need a majority of the servers.
//!
//! Each name that the program receives has a task that hands over its kept messages, one at a time.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use bytes::Bytes;
use meetpoint::NodeId;
use meetpoint::logs::{LogError, Logs};
use meetpoint_proto::logs::{EXPIRED_NAME, Entry, Envelope, Expired, Keep};
use parking_lot::Mutex;
use tokio::sync::{broadcast, oneshot};
use tokio::time::sleep;

use super::mailbox::{Delivery, Receipt};
use super::message::{Message, NotSent, Received, SendError, from_bytes};
use super::trace::Trace;
use super::{Messenger, check};
use crate::event::Event;
use crate::member::Member;

/// The pause after the server has failed, and before a message that the program has dropped is handed over again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Kept {
    logs: Logs,
    events: broadcast::WeakSender<Event>,
    /// The names that have a task.
    names: Mutex<HashSet<String>>,
}

impl Kept {
    pub(super) fn new(logs: Logs, events: broadcast::WeakSender<Event>) -> Self {
        Self { logs, events, names: Mutex::default() }
    }
}

impl Messenger {
    /// Has the servers keep a message for the member with this name or id.
    pub(crate) async fn keep(&self, to: &str, message: Message, keep: Duration) -> Result<(), SendError> {
        check(&message.name, &message.payload)?;
        self.check_running()?;
        let (member, details) = {
            let members = self.members().lock();
            let name_of = |id| members.member(&id).map(|known| known.profile.name.to_string());
            let member = to.parse().map_or_else(|_| Some(to.to_owned()), name_of);
            (
                member.ok_or_else(|| NotSent::NoMember(to.to_owned()))?,
                Bytes::copy_from_slice(members.details()),
            )
        };
        self.watch_expiries();
        let (Message { name, payload, id, .. }, _drain_guard) = (message, self.drain_guard());
        let keep_ms = keep.as_millis().try_into().unwrap_or(u64::MAX);
        self.0.kept.logs.keep(Keep { member, name, payload, id, keep_ms, details }).await.map_err(|error| {
            match error {
                LogError::Unknown(_) | LogError::NodeEnded => SendError::Unknown,
                error => NotSent::NotKept(error).into(),
            }
        })
    }

    /// Hands over the kept messages of a name, for as long as the program receives it.
    pub(crate) fn receive_kept(&self, name: &str) {
        self.watch_expiries();
        if !self.0.kept.names.lock().insert(name.to_owned()) {
            return;
        }
        let (messenger, name) = (self.clone(), name.to_owned());
        self.tasks().spawn("kept messages", async move {
            loop {
                tokio::select! {
                    () = messenger.mailboxes().wait_until_gone(&name) => {}
                    () = messenger.hand_over_all(&name) => return,
                }
                let mut names = messenger.0.kept.names.lock();
                if !messenger.mailboxes().has(&name) {
                    names.remove(&name);
                    return;
                }
            }
        });
    }

    /// Returns when the node has ended.
    async fn hand_over_all(&self, name: &str) {
        let mut kept = self.0.kept.logs.kept(name);
        while let Some(entry) = next(&mut kept).await {
            while !kept.has_expired(&entry) && !self.hand_over(name, &entry, kept.removal(entry.number)).await
            {
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Puts a message into the program's mailbox, and waits until it is taken. False if it is not.
    async fn hand_over(&self, name: &str, entry: &Entry, removal: meetpoint::logs::kept::Removal) -> bool {
        let Some(Envelope { from, from_name, details, .. }) = entry.envelope.as_deref() else { return true };
        let (from, from_name) = (NodeId::from_bytes(*from), from_name.clone());
        if !self.rules().allow(name, || Some(self.sender_of(from, &from_name, details))) {
            tracing::warn!(
                from = from_name,
                name,
                "dropped stored message: sender is not allowed to use this message name"
            );
            removal.send();
            return true;
        }
        let Some(room) = self.room_for(entry.payload.len()).await.filter(|_| !self.is_leaving()) else {
            return false;
        };
        let (payload, kept, trace) = (entry.payload.clone(), Some(entry.number), Trace::default());
        let received = Received {
            from,
            from_name,
            name: name.to_owned(),
            payload,
            key: None,
            shared_by: 1,
            answer: None,
            kept,
            trace,
        };
        let (done, outcome) = oneshot::channel();
        self.mailboxes()
            .put(name, Delivery { received, receipt: Receipt::kept(removal, done), _room: room })
            .await;
        outcome.await == Ok(Ok(()))
    }

    /// The sender of a kept message for the access rules: as it is known, or else as it described itself.
    fn sender_of(&self, id: NodeId, name: &str, details: &[u8]) -> Member {
        let known = self.members().lock().member(&id).map(|known| Member::new(Instant::now(), known));
        known.unwrap_or_else(|| Member::gone(id, name, details))
    }

    /// Tells the program of its messages that have expired, from now on.
    fn watch_expiries(&self) {
        let Kept { logs, events, names } = &self.0.kept;
        if names.lock().contains(EXPIRED_NAME) || !names.lock().insert(EXPIRED_NAME.to_owned()) {
            return;
        }
        let (mut kept, events) = (logs.kept(EXPIRED_NAME), events.clone());
        self.tasks().spawn("expired messages", async move {
            while let Some(entry) = next(&mut kept).await {
                kept.removal(entry.number).send();
                let Ok(Expired { member, name, count }) = from_bytes(&entry.payload) else { continue };
                tracing::warn!(to = member, name, count, "stored messages expired before delivery");
                if let Some(events) = events.upgrade() {
                    // Nobody may be listening.
                    let _ = events.send(Event::Expired { to: member, name, count });
                }
            }
        });
    }
}

/// The next kept message. `None` once the node has ended.
async fn next(kept: &mut meetpoint::logs::kept::Kept) -> Option<Entry> {
    loop {
        match kept.next().await {
            Ok(entry) => return Some(entry),
            Err(LogError::NodeEnded) => return None,
            Err(error) => tracing::warn!(%error, "failed to read stored messages; retrying"),
        }
        sleep(10 * RETRY_INTERVAL).await;
    }
}
