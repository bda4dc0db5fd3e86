//! Framing and queues for QUIC packets that travel through a TURN relay.
//!
//! Outgoing packets are wrapped in ChannelData messages. If the node reaches the relay over a
//! stream, the messages are then queued in [`StreamQueues`]. Incoming packets are normally handed
//! to QUIC directly from the socket's receive buffer. Packets that cannot be delivered directly,
//! such as those that arrive on a stream, wait in [`ReceiveQueue`].
//!
//! [`crate::socket::paths`] maps channels to peers. The agent decides whether a peer is relayed and
//! sends all requests to the relay.

use std::collections::{HashMap, VecDeque};
use std::io::IoSliceMut;
use std::task::{Context, Poll, Waker};

use meetpoint_agent::StreamId;
use meetpoint_io::frame_queue;
use meetpoint_stun::{CHANNEL_HEADER_LEN, channel_header};
use parking_lot::Mutex;
use quinn::udp::RecvMeta;

use super::paths::SyntheticAddr;

/// The space for relayed packets that are waiting for QUIC, which is enough for one full packet
/// from each of 5,000 peers. When it is full, the oldest packets are dropped.
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// The approximate memory that a queued packet needs in addition to its contents.
const PACKET_OVERHEAD_BYTES: usize = 64;

/// Splits `contents` into packets of `segment_size` bytes and prepends a header to each one.
///
/// The last packet may be shorter, so `header` is called with the length of each packet.
pub(crate) fn wrap<const N: usize>(
    contents: &[u8],
    segment_size: usize,
    header: impl Fn(usize) -> [u8; N],
) -> Vec<u8> {
    let count = contents.len().div_ceil(segment_size);
    let mut wrapped = Vec::with_capacity(contents.len() + count * N);

    for packet in contents.chunks(segment_size) {
        wrapped.extend_from_slice(&header(packet.len()));
        wrapped.extend_from_slice(packet);
    }

    wrapped
}

/// Wraps each packet of a batch in a ChannelData message for channel `number`.
pub(crate) fn wrap_for_channel(number: u16, contents: &[u8], segment_size: usize) -> Vec<u8> {
    // The cast cannot truncate, because every datagram is shorter than 64 KiB.
    let header = |len| -> [u8; CHANNEL_HEADER_LEN] { channel_header(number, len as u16) };
    wrap(contents, segment_size, header)
}

/// Wraps a packet in a ChannelData message for a stream, padded to a multiple of four bytes
/// (RFC 8656, section 12.5).
pub(crate) fn frame(number: u16, packet: &[u8]) -> Vec<u8> {
    let mut frame = wrap_for_channel(number, packet, packet.len().max(1));
    frame.resize(frame.len().next_multiple_of(4), 0);
    frame
}

/// A bounded queue of relayed packets that QUIC has not read yet.
#[derive(Debug, Default)]
pub(crate) struct ReceiveQueue(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    packets: VecDeque<(SyntheticAddr, Box<[u8]>)>,
    bytes: usize,
    waker: Option<Waker>,
}

impl Queue {
    fn pop(&mut self) -> Option<(SyntheticAddr, Box<[u8]>)> {
        let (sender, packet) = self.packets.pop_front()?;
        self.bytes -= packet.len() + PACKET_OVERHEAD_BYTES;
        Some((sender, packet))
    }
}

impl ReceiveQueue {
    /// Queues a packet and wakes the reader. Drops the oldest packet if the queue is full.
    pub(crate) fn push(&self, sender: SyntheticAddr, packet: &[u8]) {
        let mut queue = self.0.lock();
        queue.packets.push_back((sender, packet.into()));
        queue.bytes += packet.len() + PACKET_OVERHEAD_BYTES;
        while queue.bytes > MAX_QUEUED_BYTES {
            queue.pop();
        }

        // Release the lock first, so that the woken task does not contend for it.
        let waker = queue.waker.take();
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Copies queued packets into `buffers` and returns how many were filled, or `Poll::Pending` if
    /// the queue is empty.
    pub(crate) fn poll(
        &self,
        cx: &Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<usize> {
        let mut queue = self.0.lock();
        let mut filled = 0;
        for (buffer, meta) in buffers.iter_mut().zip(metas) {
            let Some((sender, packet)) = queue.pop() else { break };
            let len = packet.len().min(buffer.len());
            buffer[..len].copy_from_slice(&packet[..len]);
            *meta = RecvMeta { addr: sender.socket_addr(), len, stride: len, ecn: None, dst_ip: None };
            filled += 1;
        }

        if filled > 0 {
            return Poll::Ready(filled);
        }

        queue.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// The send queues of all open relay streams. Dropping a queue's sender closes its stream.
#[derive(Debug, Default)]
pub(crate) struct StreamQueues(Mutex<HashMap<StreamId, frame_queue::Sender>>);

impl StreamQueues {
    /// Registers a stream and returns the receiver for the frames to write to it.
    pub(crate) fn open(&self, stream: StreamId) -> frame_queue::Receiver {
        let (sender, frames) = frame_queue::channel();
        self.0.lock().insert(stream, sender);
        frames
    }

    /// Queues a frame. Returns `false` if it was dropped because the stream is closed or its queue
    /// is full.
    pub(crate) fn send(&self, stream: StreamId, frame: Vec<u8>) -> bool {
        self.0.lock().get(&stream).is_some_and(|frames| frames.send(frame))
    }

    pub(crate) fn close(&self, stream: StreamId) {
        self.0.lock().remove(&stream);
    }

    pub(crate) fn close_all(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_wrapped_packet_by_packet() {
        assert_eq!(
            wrap_for_channel(0x4001, b"aaabbbc", 3),
            b"\x40\x01\0\x03aaa\x40\x01\0\x03bbb\x40\x01\0\x01c"
        );
        assert_eq!(wrap_for_channel(0x4001, b"", 1), b"");
        assert_eq!(frame(0x4001, b"aaaaa")[..], b"\x40\x01\0\x05aaaaa\0\0\0"[..]);
        assert_eq!(frame(0x4001, b"aaaa")[..], b"\x40\x01\0\x04aaaa"[..]);
    }

    #[test]
    fn queue_of_relayed_packets_is_bounded() {
        let relayed = ReceiveQueue::default();
        let sender = SyntheticAddr::of(&meetpoint_proto::NodeId::from_bytes([1; 32]));
        for _ in 0..2 * MAX_QUEUED_BYTES / 1024 {
            relayed.push(sender, &[0; 1024 - PACKET_OVERHEAD_BYTES]);
        }

        assert_eq!(relayed.0.lock().packets.len(), MAX_QUEUED_BYTES / 1024);
    }
}
