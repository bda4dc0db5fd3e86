//! The state of one stream, and its flow control.
//!
//! A receiver holds at most one window of unread bytes. The window begins small, and grows only if the reader has run dry while the sender
//! was out of credit. So a fast visitor on a long path gets a large window, and a slow one holds little memory and delays nobody.

use std::collections::HashMap;
use std::task::Waker;

use bytes::{Buf as _, BytesMut};
use meetpoint_relay::Source;

use super::frame::{self, Kind, Violation};
use crate::protocol::Visit;

pub(super) const INITIAL_WINDOW_BYTES: usize = 128 * 1024;
/// 1 Gbit/s at a round trip of 64 ms.
const MAX_WINDOW_BYTES: usize = 8 << 20;
const WINDOW_GROWTH_FACTOR: usize = 4;
/// The growth of all windows of one visitor, and of one tunnel.
const MAX_GROWTH_PER_VISITOR_BYTES: usize = 16 << 20;
const MAX_GROWTH_BYTES: usize = 128 << 20;
/// The bytes of one stream that wait for the link. They are sent as one frame, before the next stream has its turn.
const MAX_QUEUED_BYTES: usize = 64 * 1024;
/// A stream with no more bytes to send goes before those with more: requests and small answers do not wait for downloads.
const MAX_URGENT_BYTES: usize = 8 * 1024;

/// The growth of a tunnel's windows beyond [`INITIAL_WINDOW_BYTES`].
#[derive(Default)]
pub(super) struct WindowBudget {
    total: usize,
    by_visitor: HashMap<Source, usize>,
}

impl WindowBudget {
    /// Takes up to `wanted` bytes, and returns how many.
    fn take(&mut self, visitor: Source, wanted: usize) -> usize {
        let used = self.by_visitor.get(&visitor).copied().unwrap_or(0);
        let taken = wanted.min(MAX_GROWTH_BYTES - self.total).min(MAX_GROWTH_PER_VISITOR_BYTES - used);
        if taken > 0 {
            self.total += taken;
            self.by_visitor.insert(visitor, used + taken);
        }
        taken
    }

    /// Takes back the growth of a stream that has ended.
    pub(super) fn give_back(&mut self, flow: &Flow) {
        let (visitor, growth) = (flow.visitor(), flow.window - INITIAL_WINDOW_BYTES);
        let Some(used) = self.by_visitor.get_mut(&visitor) else { return };
        self.total -= growth;
        *used -= growth;
        if *used == 0 {
            self.by_visitor.remove(&visitor);
        }
    }
}

/// The progress of a frame that a stream sends once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Signal {
    Unneeded,
    Due,
    Sent,
}

impl Signal {
    pub(super) fn raise(&mut self) {
        if *self == Self::Unneeded {
            *self = Self::Due;
        }
    }

    fn take(&mut self) -> bool {
        let is_due = *self == Self::Due;
        if is_due {
            *self = Self::Sent;
        }
        is_due
    }
}

/// One stream.
pub(super) struct Flow {
    pub(super) visit: Visit,
    pub(super) incoming: BytesMut,
    window: usize,
    /// The bytes that the peer may still send.
    peer_credit: usize,
    /// The peer's last frame says that it is out of credit.
    pub(super) is_peer_blocked: bool,
    pub(super) has_peer_ended: bool,
    outgoing: BytesMut,
    /// The bytes that this side may still send.
    credit: usize,
    open: Signal,
    blocked: Signal,
    pub(super) end: Signal,
    pub(super) reset: Signal,
    /// Either side has reset the stream.
    pub(super) is_broken: bool,
    /// The stream's handle is dropped.
    pub(super) is_released: bool,
    /// The stream is in a queue of the sender.
    pub(super) is_queued: bool,
    pub(super) reader: Option<Waker>,
    pub(super) writer: Option<Waker>,
}

impl Flow {
    pub(super) fn new(visit: Visit, open: Signal) -> Self {
        Self {
            visit,
            incoming: BytesMut::new(),
            window: INITIAL_WINDOW_BYTES,
            peer_credit: INITIAL_WINDOW_BYTES,
            is_peer_blocked: false,
            has_peer_ended: false,
            outgoing: BytesMut::new(),
            credit: INITIAL_WINDOW_BYTES,
            open,
            blocked: Signal::Unneeded,
            end: Signal::Unneeded,
            reset: Signal::Unneeded,
            is_broken: false,
            is_released: false,
            is_queued: false,
            reader: None,
            writer: None,
        }
    }

    fn visitor(&self) -> Source {
        Source::of(self.visit.ends.visitor.ip())
    }

    pub(super) fn receive(&mut self, data: &[u8]) -> Result<(), Violation> {
        self.peer_credit =
            self.peer_credit.checked_sub(data.len()).ok_or(Violation("flow control limit exceeded"))?;
        self.is_peer_blocked = false;
        if !self.is_released && !self.is_broken && !self.has_peer_ended {
            self.incoming.extend_from_slice(data);
        }
        Ok(())
    }

    /// Notes that the reader has found nothing, and widens the window if that was the cause.
    pub(super) fn ran_dry(&mut self, budget: &mut WindowBudget) {
        if std::mem::take(&mut self.is_peer_blocked) {
            let wanted = (self.window * WINDOW_GROWTH_FACTOR).min(MAX_WINDOW_BYTES) - self.window;
            self.window += budget.take(self.visitor(), wanted);
        }
    }

    pub(super) fn add_credit(&mut self, bytes: u32) {
        self.credit = self.credit.saturating_add(bytes as usize);
        self.blocked = Signal::Unneeded;
    }

    /// Queues as much of `data` as credit and room allow, and returns how much.
    pub(super) fn write(&mut self, data: &[u8]) -> usize {
        let len = data.len().min(self.credit).min(MAX_QUEUED_BYTES - self.outgoing.len());
        self.outgoing.extend_from_slice(&data[..len]);
        self.credit -= len;
        if self.credit == 0 {
            self.blocked.raise();
        }
        len
    }

    /// The credit that the peer gets now. Small amounts are collected.
    fn due_credit(&self) -> Option<usize> {
        let free = self.window - self.peer_credit - self.incoming.len();
        (free >= self.window / 4 && !self.has_peer_ended && !self.is_released).then_some(free)
    }

    pub(super) fn has_frames(&self) -> bool {
        let is_signalling = [self.open, self.blocked, self.end].contains(&Signal::Due);
        self.reset == Signal::Due
            || !self.is_broken && (is_signalling || !self.outgoing.is_empty() || self.due_credit().is_some())
    }

    pub(super) fn is_urgent(&self) -> bool {
        self.outgoing.len() <= MAX_URGENT_BYTES
    }

    /// Appends all frames that are due.
    pub(super) fn put_frames(&mut self, id: u64, output: &mut BytesMut) {
        if self.open.take() {
            // Texts and addresses always have a JSON form.
            frame::put(output, Kind::Open, id, &serde_json::to_vec(&self.visit).unwrap_or_default());
        }
        if !self.outgoing.is_empty() {
            frame::put(output, Kind::Data, id, &self.outgoing);
            self.outgoing.advance(self.outgoing.len());
        }
        if let Some(credit) = self.due_credit() {
            self.peer_credit += credit;
            frame::put(output, Kind::Credit, id, &(credit as u32).to_be_bytes());
        }
        let signals =
            [(Kind::Blocked, &mut self.blocked), (Kind::End, &mut self.end), (Kind::Reset, &mut self.reset)];
        for (kind, signal) in signals {
            if signal.take() {
                frame::put(output, kind, id, &[]);
            }
        }
    }

    pub(super) fn wake(&mut self) {
        wake(&mut self.reader);
        wake(&mut self.writer);
    }
}

pub(super) fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}
