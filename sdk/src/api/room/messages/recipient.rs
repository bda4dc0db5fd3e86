//! Everything that is waiting to be sent to one member.
//!
//! The server reports a member as having left as soon as it disconnects. Such a member is
//! *absent*: it may have been removed, so nothing is sent to it, but its messages are kept in case
//! it returns.

use std::sync::Arc;

use bytes::Bytes;
use meetpoint_proto::SortedMap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use web_time::Instant;

use super::latecomers::CatchUp;
use super::mailbox::Mailbox;
use super::queue::{DELIVERY_TIMEOUT, Pace, Queue, STALL_TIMEOUT};
use super::{Messenger, Missed, MissedReason, Payload, until, wire};
use crate::api::connection::Connection;
use crate::api::room::RoomMember;
use crate::clock;

#[derive(Debug)]
pub(super) struct Recipient {
    pub(super) state: Mutex<State>,
    /// Notified when `state` changes.
    pub(super) changed: Notify,
    /// Holds a permit if something has been sent since the connection was last checked.
    pub(super) used: Notify,
    /// Canceled if the member has left and nothing is kept for it.
    pub(super) removed: CancellationToken,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) member: Arc<RoomMember>,
    /// The queue of each reliable channel, with the mailbox for its reports. None is ever removed.
    pub(super) queues: Vec<(Arc<Mailbox>, Queue)>,
    /// The newest unreliable message of each channel, while there is no connection.
    datagrams: SortedMap<Arc<str>, Bytes>,
    pub(super) connection: Option<Connection>,
    /// The ID of the member's stay in the room, once it has responded.
    stay_id: Option<u64>,
    present_since: Instant,
    pub(super) absent_since: Option<Instant>,
    first_absent_at: Option<Instant>,
    /// How often the member has returned after being absent.
    pub(super) returns: u64,
    /// Why new messages are rejected.
    failure: Option<MissedReason>,
    /// Why the most recent attempt to connect has failed, until another one succeeds.
    pub(super) connect_error: Option<String>,
}

impl Recipient {
    pub(super) fn new(member: Arc<RoomMember>) -> Self {
        let state = State {
            member,
            queues: Vec::new(),
            datagrams: SortedMap::new(),
            connection: None,
            stay_id: None,
            present_since: clock::now(),
            absent_since: None,
            first_absent_at: None,
            returns: 0,
            failure: None,
            connect_error: None,
        };
        Self {
            state: Mutex::new(state),
            changed: Notify::new(),
            used: Notify::new(),
            removed: CancellationToken::new(),
        }
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.state.lock());
        self.changed.notify_waiters();
        result
    }

    pub(super) async fn wait_for(&self, is_met: impl Fn(&State) -> bool) {
        until(&self.changed, move || is_met(&self.state.lock()).then_some(())).await;
    }

    pub(super) fn push(
        &self,
        messenger: &Messenger,
        mailbox: &Arc<Mailbox>,
        data: &Payload,
        is_broadcast: bool,
    ) -> Result<(), Missed> {
        let now = clock::now();
        self.used.notify_one();

        self.update(|state| {
            state.check()?;
            let queue = state.queue_for(now, messenger, mailbox);
            let Err(reason) = queue.push(now, data.clone()) else { return Ok(()) };

            // A call to `send` fails instead, so the member has not missed anything.
            if is_broadcast {
                queue.skip(now);
            }
            Err(state.missed(1, reason))
        })
    }

    /// Queues the broadcasts that were made while this node did not know the member.
    pub(super) fn catch_up(&self, messenger: &Messenger, catch_up: CatchUp) {
        for (mailbox, data) in catch_up.broadcasts {
            if let Err(missed) = self.push(messenger, &mailbox, &data, true) {
                mailbox.report(missed);
            }
        }

        let now = clock::now();
        let mut state = self.state.lock();
        for (mailbox, count) in catch_up.gaps {
            state.queue_for(now, messenger, &mailbox).skip(now);
            if count > 0 {
                mailbox.report(state.missed(count, MissedReason::QueueFull));
            }
        }
    }

    pub(super) fn push_unreliable(&self, channel: &Arc<str>, data: &Payload) -> Result<(), Missed> {
        let mut state = self.state.lock();
        state.check()?;
        if state.is_absent() {
            return Ok(());
        }

        let datagram = wire::encode_datagram(channel, data);
        if let Some(connection) = &state.connection {
            // If the connection has closed, the sending task is about to replace it.
            let _ = connection.send_datagram(datagram);
            self.used.notify_one();
        } else {
            state.datagrams.insert(Arc::clone(channel), datagram);
            self.changed.notify_waiters();
        }
        Ok(())
    }

    pub(super) fn set_present(&self, member: Arc<RoomMember>) {
        self.update(|state| {
            state.member = member;
            if state.absent_since.take().is_some() {
                state.returns += 1;
                state.failure = None;
                state.present_since = clock::now();
                for (_, queue) in &mut state.queues {
                    queue.on_return(clock::now());
                }
            }
        });
    }

    /// Reports the queued messages immediately, so that the next flush sees them, and stops the task.
    pub(super) fn remove(&self) {
        self.removed.cancel();
        self.update(|state| state.fail(MissedReason::MemberLeft));
    }

    /// Returns `false` if delivery could not resume after the member's return.
    pub(super) fn set_absent(&self, since: Instant) -> bool {
        self.update(|state| {
            state.absent_since = Some(since);
            state.first_absent_at.get_or_insert(since);
            state.datagrams.clear();
            state.failure.is_none()
        })
    }
}

impl State {
    pub(super) fn is_absent(&self) -> bool {
        self.absent_since.is_some()
    }

    pub(super) fn has_queued(&self) -> bool {
        self.queues.iter().any(|(_, queue)| !queue.is_empty())
    }

    pub(super) fn needs_connection(&self) -> bool {
        let is_new = self.stay_id.is_none() && clock::since(self.present_since) < DELIVERY_TIMEOUT;
        let has_gap = self.queues.iter().any(|(_, queue)| queue.has_recent_gap(clock::now()));
        !self.is_absent() && (is_new || has_gap || self.has_queued() || !self.datagrams.is_empty())
    }

    /// Returns the index of a channel's queue.
    pub(super) fn position(&self, mailbox: &Arc<Mailbox>) -> Option<usize> {
        self.queues.iter().position(|(known, _)| Arc::ptr_eq(known, mailbox))
    }

    fn queue_for(&mut self, now: Instant, messenger: &Messenger, mailbox: &Arc<Mailbox>) -> &mut Queue {
        let index = self.position(mailbox).unwrap_or_else(|| {
            self.queues.push((Arc::clone(mailbox), Queue::new(messenger.new_id(), now)));
            self.queues.len() - 1
        });
        self.queue(index)
    }

    pub(super) fn queue(&mut self, index: usize) -> &mut Queue {
        &mut self.queues[index].1
    }

    pub(super) fn pace(&self, now: Instant, mailbox: &Arc<Mailbox>) -> Option<Pace> {
        let (_, queue) = &self.queues[self.position(mailbox)?];
        if self.failure.is_some() { None } else { queue.pace(now) }
    }

    pub(super) fn set_connection(&mut self, connection: &Connection) {
        while let Some((_, datagram)) = self.datagrams.pop_first() {
            let _ = connection.send_datagram(datagram);
        }
        self.connection = Some(connection.clone());
        self.connect_error = None;
    }

    /// Abandons the messages for an earlier stay. If the member disappeared before its first
    /// response, only the age of its stay shows whether it has entered anew since then.
    pub(super) fn set_stay(&mut self, stay: wire::Stay, requested_at: Instant) {
        let is_new = match self.stay_id.replace(stay.id) {
            Some(known) => known != stay.id,
            None => {
                self.first_absent_at.is_some_and(|at| stay.age < requested_at.saturating_duration_since(at))
            }
        };

        if is_new {
            self.report_each(MissedReason::MemberLeft, Queue::on_new_stay);
        }
    }

    pub(super) fn disconnect(&mut self) {
        if let Some(connection) = self.connection.take() {
            connection.close(0, "");
        }
    }

    /// Abandons the messages that have expired. Returns `true` if the member is no longer awaited.
    pub(super) fn expire(&mut self, now: Instant, is_leaving: bool) -> bool {
        if let Some(since) = self.absent_since {
            return now >= since + if is_leaving { STALL_TIMEOUT } else { DELIVERY_TIMEOUT };
        }

        for index in 0..self.queues.len() {
            if let Some(reason) = self.queue(index).expiry(now, is_leaving) {
                let count = self.queue(index).abandon(now);
                self.report(index, count, reason);
            } else if self.unreachable_cause().is_some() {
                let count = self.queue(index).on_unreachable(now);
                self.report(index, count, MissedReason::Unreachable);
            }
        }
        false
    }

    /// Reports all queued messages as missed, and rejects further ones.
    pub(super) fn fail(&mut self, reason: MissedReason) {
        self.failure = Some(reason);
        self.disconnect();
        self.report_each(reason, |queue| queue.abandon(clock::now()));
    }

    pub(super) fn report(&self, index: usize, count: usize, reason: MissedReason) {
        if count > 0 {
            self.queues[index].0.report(self.missed(count, reason));
        }
    }

    /// Reports the messages that `abandon` gives up in each queue.
    fn report_each(&mut self, reason: MissedReason, abandon: impl Fn(&mut Queue) -> usize) {
        for index in 0..self.queues.len() {
            let count = abandon(self.queue(index));
            self.report(index, count, reason);
        }
    }

    fn check(&self) -> Result<(), Missed> {
        self.failure.map_or(Ok(()), |reason| Err(self.missed(1, reason)))
    }

    fn missed(&self, count: usize, reason: MissedReason) -> Missed {
        let is_about_path =
            matches!(reason, MissedReason::Unreachable | MissedReason::TimedOut | MissedReason::SenderLeft);
        let cause = if is_about_path { self.unreachable_cause().map(str::to_owned) } else { None };
        Missed { member: Arc::clone(&self.member), count: count as u64, reason, cause }
    }

    fn unreachable_cause(&self) -> Option<&str> {
        match &self.connection {
            Some(connection) if connection.has_path() => None,
            Some(_) => Some("the path to it has stopped working"),
            None => self.connect_error.as_deref(),
        }
    }
}
