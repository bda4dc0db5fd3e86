//! One end of a tunnel's session, without sockets or timers: bytes of a link go in and come out, and streams are read and written.

use std::collections::{HashMap, VecDeque};
use std::io::{self, ErrorKind};
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::ReadBuf;

use super::flow::{Flow, Signal, WindowBudget, wake};
use super::frame::{self, Frame, HEADER_BYTES, Kind, Violation};
use super::replay::ReplayBuffer;
use crate::protocol::Visit;

/// The streams that an ingress keeps open in one tunnel.
pub(super) const MAX_STREAMS: usize = 16_384;
/// The streams that a node takes: it may still deliver the data of some that the ingress has dropped.
const MAX_ACCEPTED_STREAMS: usize = 2 * MAX_STREAMS;
/// Frames are collected up to this size for one write to the link.
const CHUNK_BYTES: usize = 48 * 1024;
/// Received bytes after which the peer gets an acknowledgement.
const ACK_INTERVAL_BYTES: u64 = 256 * 1024;
/// Streams pause while this many bytes are unacknowledged. Twice as many mean that the peer has stopped
/// acknowledging.
const MAX_UNACKNOWLEDGED_BYTES: u64 = 16 << 20;

/// The end of a tunnel. Only the ingress opens streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Ingress,
    Node,
}

pub(super) struct Mux {
    side: Side,
    flows: HashMap<u64, Flow>,
    last_id: u64,
    /// The streams that have frames to send, in their order. Each chunk has frames of both queues, so that neither starves.
    urgent: VecDeque<u64>,
    bulk: VecDeque<u64>,
    budget: WindowBudget,
    unaccepted: VecDeque<u64>,
    incoming_message: Option<Bytes>,
    outgoing_message: Option<Vec<u8>>,
    output: BytesMut,
    replay: ReplayBuffer,
    received: u64,
    /// The number in the last acknowledgement.
    reported: u64,
    is_ack_due: bool,
    is_closed: bool,
    is_close_due: bool,
    transmitter: Option<Waker>,
    acceptor: Option<Waker>,
    message_reader: Option<Waker>,
}

impl Mux {
    pub(super) fn new(side: Side) -> Self {
        Self {
            side,
            flows: HashMap::new(),
            last_id: 0,
            urgent: VecDeque::new(),
            bulk: VecDeque::new(),
            budget: WindowBudget::default(),
            unaccepted: VecDeque::new(),
            incoming_message: None,
            outgoing_message: None,
            output: BytesMut::new(),
            replay: ReplayBuffer::default(),
            received: 0,
            reported: 0,
            is_ack_due: false,
            is_closed: false,
            is_close_due: false,
            transmitter: None,
            acceptor: None,
            message_reader: None,
        }
    }

    /// The bytes of all complete frames that have arrived.
    pub(super) fn received(&self) -> u64 {
        self.received
    }

    /// Prepares for a new link to a peer that has received `peer_received` bytes. Returns false if the
    /// session can't resume at that offset.
    pub(super) fn resume(&mut self, peer_received: u64) -> bool {
        !self.is_closed && self.replay.rewind(peer_received)
    }

    /// Takes the complete frames out of `input`.
    pub(super) fn receive(&mut self, input: &mut BytesMut) -> Result<(), Violation> {
        while let Some(frame) = frame::parse(input)?.filter(|_| !self.is_closed) {
            let len = HEADER_BYTES + frame.payload.len();
            self.handle(&frame)?;
            self.received += len as u64;
            input.advance(len);
        }
        if self.received - self.reported >= ACK_INTERVAL_BYTES {
            self.acknowledge();
        }
        if self.replay.unacknowledged_bytes() > 2 * MAX_UNACKNOWLEDGED_BYTES {
            return Err(Violation("too much unacknowledged data"));
        }
        Ok(())
    }

    fn handle(&mut self, frame: &Frame<'_>) -> Result<(), Violation> {
        let Frame { kind: Some(kind), number, payload } = *frame else { return Ok(()) };
        // A stream that this side has dropped may still get frames.
        match (kind, self.flows.get_mut(&number)) {
            (Kind::Ack, _) => {
                self.replay.acknowledge(number).then_some(()).ok_or(Violation("invalid acknowledgment"))?;
                if !self.urgent.is_empty() || !self.bulk.is_empty() {
                    wake(&mut self.transmitter);
                }
            }
            (Kind::Message, _) => {
                self.incoming_message = Some(Bytes::copy_from_slice(payload));
                wake(&mut self.message_reader);
            }
            (Kind::Close, _) => self.end(),
            (Kind::Open, _) => self.opened(number, payload)?,
            (_, None) => {}
            (Kind::Credit, Some(flow)) => {
                flow.add_credit(u32::from_be_bytes(
                    payload.try_into().map_err(|_| Violation("malformed credit frame"))?,
                ));
                wake(&mut flow.writer);
            }
            (Kind::Data, Some(flow)) => {
                flow.receive(payload)?;
                wake(&mut flow.reader);
            }
            (Kind::Blocked, Some(flow)) => {
                flow.is_peer_blocked = true;
                wake(&mut flow.reader);
            }
            (Kind::End, Some(flow)) => {
                flow.has_peer_ended = !flow.is_broken;
                wake(&mut flow.reader);
            }
            (Kind::Reset, Some(flow)) => {
                flow.is_broken = true;
                flow.wake();
            }
        }
        Ok(())
    }

    fn opened(&mut self, id: u64, payload: &[u8]) -> Result<(), Violation> {
        if self.side == Side::Ingress
            || self.flows.contains_key(&id)
            || self.flows.len() >= MAX_ACCEPTED_STREAMS
        {
            return Err(Violation("unexpected request to open a stream"));
        }
        let visit = serde_json::from_slice(payload).map_err(|_| Violation("malformed stream header"))?;
        self.flows.insert(id, Flow::new(visit, Signal::Unneeded));
        self.unaccepted.push_back(id);
        wake(&mut self.acceptor);
        Ok(())
    }

    /// The next bytes for the link; `None` once the session has ended.
    pub(super) fn poll_transmit(&mut self, cx: &Context<'_>) -> Poll<Option<Bytes>> {
        if self.is_closed {
            if !std::mem::take(&mut self.is_close_due) {
                return Poll::Ready(None);
            }
            frame::put(&mut self.output, Kind::Close, 0, &[]);
            return Poll::Ready(Some(self.output.split().freeze()));
        }
        if let Some(chunk) = self.replay.replay() {
            return Poll::Ready(Some(chunk));
        }
        if std::mem::take(&mut self.is_ack_due) {
            self.reported = self.received;
            frame::put(&mut self.output, Kind::Ack, self.received, &[]);
        }
        if self.replay.unacknowledged_bytes() < MAX_UNACKNOWLEDGED_BYTES {
            self.put_frames();
        }
        if self.output.is_empty() {
            self.transmitter = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let chunk = self.output.split().freeze();
        self.replay.push(chunk.clone());
        Poll::Ready(Some(chunk))
    }

    fn put_frames(&mut self) {
        if let Some(message) = self.outgoing_message.take() {
            frame::put(&mut self.output, Kind::Message, 0, &message);
        }
        while let Some(id) = self.urgent.pop_front() {
            self.put_frames_of(id);
            if self.output.len() >= CHUNK_BYTES {
                break;
            }
        }
        while let Some(id) = self.bulk.pop_front() {
            self.put_frames_of(id);
            if self.output.len() >= CHUNK_BYTES {
                break;
            }
        }
    }

    fn put_frames_of(&mut self, id: u64) {
        let Some(flow) = self.flows.get_mut(&id) else { return };
        flow.is_queued = false;
        flow.put_frames(id, &mut self.output);
        wake(&mut flow.writer);
        self.schedule(id);
    }

    /// Queues a stream that has frames to send, or forgets one that is done.
    fn schedule(&mut self, id: u64) {
        let Some(flow) = self.flows.get_mut(&id).filter(|flow| !flow.is_queued) else { return };
        if flow.has_frames() && !self.is_closed {
            flow.is_queued = true;
            if flow.is_urgent() { &mut self.urgent } else { &mut self.bulk }.push_back(id);
            wake(&mut self.transmitter);
        } else if flow.is_released {
            self.budget.give_back(flow);
            self.flows.remove(&id);
        }
    }

    /// Sends an acknowledgement, which also shows the peer that the link works.
    pub(super) fn acknowledge(&mut self) {
        self.is_ack_due = true;
        wake(&mut self.transmitter);
    }

    /// Wakes the link's task, so that it notices that another link has replaced it.
    pub(super) fn interrupt_link(&mut self) {
        wake(&mut self.transmitter);
    }

    /// Ends the session, and tells the peer if there is a link.
    pub(super) fn close(&mut self) {
        self.is_close_due |= !self.is_closed;
        self.end();
    }

    fn end(&mut self) {
        self.is_closed = true;
        for flow in self.flows.values_mut() {
            flow.is_broken = true;
            flow.wake();
        }
        self.replay = ReplayBuffer::default();
        [&mut self.transmitter, &mut self.acceptor, &mut self.message_reader].into_iter().for_each(wake);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(super) fn send_message(&mut self, message: Vec<u8>) {
        self.outgoing_message = Some(message);
        wake(&mut self.transmitter);
    }

    /// The peer's newest message; `None` once the session has ended.
    pub(super) fn poll_message(&mut self, cx: &Context<'_>) -> Poll<Option<Bytes>> {
        if self.incoming_message.is_none() && !self.is_closed {
            self.message_reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(self.incoming_message.take())
    }

    /// Opens a stream, which can be written at once.
    pub(super) fn open(&mut self, visit: Visit) -> io::Result<u64> {
        if self.is_closed || self.flows.len() >= MAX_STREAMS {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        self.last_id += 1;
        self.flows.insert(self.last_id, Flow::new(visit, Signal::Due));
        self.schedule(self.last_id);
        Ok(self.last_id)
    }

    /// The next stream of the peer; `None` once the session has ended.
    pub(super) fn poll_accept(&mut self, cx: &Context<'_>) -> Poll<Option<(u64, Visit)>> {
        if self.unaccepted.is_empty() && !self.is_closed {
            self.acceptor = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(self.unaccepted.pop_front().and_then(|id| Some((id, self.flows.get(&id)?.visit.clone()))))
    }

    pub(super) fn poll_read(
        &mut self,
        id: u64,
        cx: &Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let flow = self.flows.get_mut(&id).ok_or(ErrorKind::NotConnected)?;
        let outcome = if !flow.incoming.is_empty() || flow.has_peer_ended {
            let len = buf.remaining().min(flow.incoming.len());
            buf.put_slice(&flow.incoming[..len]);
            flow.incoming.advance(len);
            Poll::Ready(Ok(()))
        } else if flow.is_broken {
            Poll::Ready(Err(ErrorKind::ConnectionReset.into()))
        } else {
            flow.ran_dry(&mut self.budget);
            flow.reader = Some(cx.waker().clone());
            Poll::Pending
        };
        self.schedule(id);
        outcome
    }

    pub(super) fn poll_write(&mut self, id: u64, cx: &Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let is_open = |flow: &&mut Flow| !flow.is_broken && flow.end == Signal::Unneeded;
        let flow = self.flows.get_mut(&id).filter(is_open).ok_or(ErrorKind::BrokenPipe)?;
        let len = flow.write(data);
        let is_waiting = len == 0 && !data.is_empty();
        if is_waiting {
            flow.writer = Some(cx.waker().clone());
        }
        self.schedule(id);
        if is_waiting { Poll::Pending } else { Poll::Ready(Ok(len)) }
    }

    /// Ends this side's direction of a stream.
    pub(super) fn finish(&mut self, id: u64) -> io::Result<()> {
        self.flows.get_mut(&id).filter(|flow| !flow.is_broken).ok_or(ErrorKind::BrokenPipe)?.end.raise();
        self.schedule(id);
        Ok(())
    }

    /// Drops a stream. Data that was written is still sent.
    pub(super) fn release(&mut self, id: u64) {
        let Some(flow) = self.flows.get_mut(&id) else { return };
        flow.is_released = true;
        flow.incoming = BytesMut::new();
        let is_complete = flow.has_peer_ended && flow.end != Signal::Unneeded;
        if !flow.is_broken && !is_complete {
            flow.reset.raise();
        }
        self.schedule(id);
    }

    /// Breaks off all streams with such a purpose.
    pub(super) fn reset_all(&mut self, is_meant: impl Fn(&Visit) -> bool) {
        let mut ids = Vec::new();
        for (id, flow) in self.flows.iter_mut().filter(|(_, flow)| !flow.is_broken && is_meant(&flow.visit)) {
            flow.is_broken = true;
            flow.reset.raise();
            flow.wake();
            ids.push(*id);
        }
        ids.into_iter().for_each(|id| self.schedule(id));
    }
}

#[cfg(test)]
mod tests;
