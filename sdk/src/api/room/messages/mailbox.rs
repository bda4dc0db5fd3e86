//! Holds the messages and reports of one channel until the application reads them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use super::{Message, Missed, Payload, until};
use crate::api::room::RoomMember;

const MAX_UNREAD_BYTES: usize = 4 << 20;
/// Reports are merged for each member and reason, so only a high turnover can reach this limit.
const MAX_REPORTS: usize = 1024;

#[derive(Debug)]
pub(super) struct Mailbox {
    pub(super) name: Arc<str>,
    unread: Mutex<VecDeque<Unread>>,
    /// One permit per free byte. Waiting senders are served in order.
    space: Arc<Semaphore>,
    arrived: Notify,
    closed: CancellationToken,
    /// The number of messages that have left `unread`. It only changes while that is locked.
    read_count: AtomicU64,
    /// The senders whose messages may be missing, each with the `read_count` at which that is due.
    gaps: Mutex<VecDeque<(Arc<RoomMember>, u64)>>,
    gap_due: Notify,
    reports: Mutex<VecDeque<Missed>>,
    /// The members that have been reported since the last flush.
    pub(super) reported: Mutex<VecDeque<Arc<RoomMember>>>,
    /// Notified when outgoing messages of this channel are acknowledged or reported.
    pub(super) settled: Notify,
}

#[derive(Debug)]
struct Unread {
    message: Message,
    is_reliable: bool,
    _space: OwnedSemaphorePermit,
}

impl Mailbox {
    pub(super) fn new(name: Arc<str>, closed: CancellationToken) -> Self {
        Self {
            name,
            unread: Mutex::default(),
            space: Arc::new(Semaphore::new(MAX_UNREAD_BYTES)),
            arrived: Notify::new(),
            closed,
            read_count: AtomicU64::new(0),
            gaps: Mutex::default(),
            gap_due: Notify::new(),
            reports: Mutex::default(),
            reported: Mutex::default(),
            settled: Notify::new(),
        }
    }

    /// Waits until there is space for a reliable message.
    pub(super) async fn reserve(&self, data: &Payload) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.space).acquire_many_owned(data.queued_bytes() as u32).await.ok()
    }

    /// Adds a reliable message if `accept` returns `true`. It is not called after the mailbox has
    /// closed, so that nothing is acknowledged after the reader has seen the end.
    pub(super) fn push(&self, message: Message, space: OwnedSemaphorePermit, accept: impl FnOnce() -> bool) {
        let mut unread = self.unread.lock();
        if !self.closed.is_cancelled() && accept() {
            unread.push_back(Unread { message, is_reliable: true, _space: space });
            drop(unread);
            self.arrived.notify_waiters();
        }
    }

    /// Adds an unreliable message, and drops older ones if there is no space.
    pub(super) fn push_unreliable(&self, message: Message) {
        let needed = message.data.queued_bytes() as u32;
        let mut unread = self.unread.lock();

        let space = loop {
            if let Ok(space) = Arc::clone(&self.space).try_acquire_many_owned(needed) {
                break space;
            }
            if unread.front().is_none_or(|oldest| oldest.is_reliable) {
                return;
            }
            self.pop(&mut unread);
        };

        unread.push_back(Unread { message, is_reliable: false, _space: space });
        drop(unread);
        self.arrived.notify_waiters();
    }

    /// Waits for a message. Returns `None` if the mailbox is closed and empty.
    pub(super) async fn next(&self) -> Option<Message> {
        let pop = || self.pop(&mut self.unread.lock());
        self.closed.run_until_cancelled(until(&self.arrived, pop)).await.or_else(pop)
    }

    fn pop(&self, unread: &mut VecDeque<Unread>) -> Option<Message> {
        let message = unread.pop_front()?.message;
        self.read_count.fetch_add(1, Relaxed);
        self.gap_due.notify_waiters();
        Some(message)
    }

    /// Records that messages from a member may be missing after those that have arrived so far.
    pub(super) fn report_gap(&self, from: &Arc<RoomMember>) {
        let unread = self.unread.lock();
        let due = self.read_count.load(Relaxed) + unread.len() as u64;

        let mut gaps = self.gaps.lock();
        gaps.retain(|(known, _)| known.id != from.id);
        push_bounded(&mut gaps, (Arc::clone(from), due));
        self.gap_due.notify_waiters();
    }

    /// Waits for a gap whose preceding messages have been read. Returns `None` if the mailbox is closed.
    pub(super) async fn next_gap(&self) -> Option<Arc<RoomMember>> {
        let pop = || Some(self.gaps.lock().pop_front_if(|(_, due)| *due <= self.read_count.load(Relaxed))?.0);
        self.closed.run_until_cancelled(until(&self.gap_due, pop)).await
    }

    pub(super) fn report(&self, missed: Missed) {
        let id = missed.member.id;
        let mut reported = self.reported.lock();
        if !reported.iter().any(|member| member.id == id) {
            // After leaving, the application is unlikely to read the report.
            if self.closed.is_cancelled() {
                tracing::warn!(channel = ?self.name, "{missed}");
            } else {
                tracing::info!(channel = ?self.name, "{missed}");
            }
            push_bounded(&mut reported, Arc::clone(&missed.member));
        }

        let mut reports = self.reports.lock();
        match reports.iter_mut().find(|known| known.member.id == id && known.reason == missed.reason) {
            Some(known) => *known = Missed { count: known.count + missed.count, ..missed },
            None => push_bounded(&mut reports, missed),
        }
        self.settled.notify_waiters();
    }

    pub(super) fn pop_report(&self) -> Option<Missed> {
        self.reports.lock().pop_front()
    }
}

fn push_bounded<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() == MAX_REPORTS {
        queue.pop_front();
    }
    queue.push_back(item);
}
