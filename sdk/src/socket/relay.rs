//! Relayed data: headers of ChannelData, packets on their way to QUIC, and frames for streams to the relay.
//!
//! Which channel belongs to which peer is in [`crate::socket::paths`]. The agent decides whether a peer is relayed, and makes all
//! requests to the relay.

use std::collections::{HashMap, VecDeque};
use std::io::IoSliceMut;
use std::task::{Context, Poll, Waker};

use meetpoint_agent::StreamId;
use meetpoint_stun::{CHANNEL_HEADER_LEN, channel_header};
use parking_lot::Mutex;
use quinn::udp::RecvMeta;
use tokio::sync::mpsc;

use super::paths::SyntheticAddr;

/// Packets of relays that wait for QUIC: 1.2 MB, or 6.6 MB of long ones. More are dropped, which QUIC repairs.
const MAX_WAITING: usize = 1024;
/// Frames that wait for a stream. More are dropped, as in a full queue of the network.
const FRAME_QUEUE: usize = 256;

/// A batch of packets of one size, each behind a header that depends on its length.
pub(crate) fn wrap<const N: usize>(
    contents: &[u8],
    segment: usize,
    header: impl Fn(usize) -> [u8; N],
) -> Vec<u8> {
    let count = contents.len().div_ceil(segment);
    let mut wrapped = Vec::with_capacity(contents.len() + count * N);
    for packet in contents.chunks(segment) {
        wrapped.extend_from_slice(&header(packet.len()));
        wrapped.extend_from_slice(packet);
    }
    wrapped
}

/// A batch of packets, each with the ChannelData header of this channel.
pub(crate) fn wrap_for_channel(number: u16, contents: &[u8], segment: usize) -> Vec<u8> {
    // A packet is shorter than 64 KiB, as all datagrams are.
    let header = |len| -> [u8; CHANNEL_HEADER_LEN] { channel_header(number, len as u16) };
    wrap(contents, segment, header)
}

/// A packet as a frame of a stream, which is padded to a multiple of four (RFC 8656, section 12.5).
pub(crate) fn frame(number: u16, packet: &[u8]) -> Box<[u8]> {
    let mut frame = wrap_for_channel(number, packet, packet.len().max(1));
    frame.resize(frame.len().next_multiple_of(4), 0);
    frame.into()
}

/// Packets that came by a relay and wait for QUIC.
#[derive(Debug, Default)]
pub(crate) struct Relayed(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    packets: VecDeque<(SyntheticAddr, Box<[u8]>)>,
    waker: Option<Waker>,
}

impl Relayed {
    pub(crate) fn push(&self, sender: SyntheticAddr, packet: &[u8]) {
        let mut waiting = self.0.lock();
        if waiting.packets.len() >= MAX_WAITING {
            waiting.packets.pop_front();
        }
        waiting.packets.push_back((sender, packet.into()));
        let waker = waiting.waker.take();
        drop(waiting);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Fills as many buffers as there are packets; pending if there are none.
    pub(crate) fn poll(
        &self,
        cx: &Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<usize> {
        let mut waiting = self.0.lock();
        let mut filled = 0;
        for (buffer, meta) in buffers.iter_mut().zip(metas) {
            let Some((sender, packet)) = waiting.packets.pop_front() else { break };
            let len = packet.len().min(buffer.len());
            buffer[..len].copy_from_slice(&packet[..len]);
            *meta = RecvMeta { addr: sender.socket_addr(), len, stride: len, ecn: None, dst_ip: None };
            filled += 1;
        }
        if filled > 0 {
            return Poll::Ready(filled);
        }
        waiting.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// The writing ends of the streams to a relay. Dropping one closes its stream.
#[derive(Debug, Default)]
pub(crate) struct Streams(Mutex<HashMap<StreamId, mpsc::Sender<Box<[u8]>>>>);

impl Streams {
    /// Adds a stream. Its frames come out of the receiver.
    pub(crate) fn open(&self, stream: StreamId) -> mpsc::Receiver<Box<[u8]>> {
        let (sender, frames) = mpsc::channel(FRAME_QUEUE);
        self.0.lock().insert(stream, sender);
        frames
    }

    /// False if the frame is lost.
    pub(crate) fn send(&self, stream: StreamId, frame: Box<[u8]>) -> bool {
        self.0.lock().get(&stream).is_some_and(|frames| frames.try_send(frame).is_ok())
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
        let relayed = Relayed::default();
        let sender = SyntheticAddr::of(&meetpoint_proto::NodeId::from_bytes([1; 32]));
        for n in 0..2 * MAX_WAITING {
            relayed.push(sender, &n.to_be_bytes());
        }
        assert_eq!(relayed.0.lock().packets.len(), MAX_WAITING);
    }
}
