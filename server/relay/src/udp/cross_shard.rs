//! Carries relayed packets and state machine messages between shards.
//!
//! A packet crosses shards when its sender and receiver are served by different threads. Each
//! iteration of the event loop batches all packets bound for the same shard into a single message.
//! If that shard's inbox is full, the batch is dropped, which clients see as ordinary packet loss.

use std::net::SocketAddr;

use meetpoint_turn::{Holder, ShardId};
use tracing::trace;

use super::batch::Batch;
use super::inbox::{Inboxes, Message};

/// When this many bytes wait for one shard, they are sent before the round is over.
const MAX_WAITING_BYTES: usize = 256 * 1024;

/// The links to all shards: their inboxes, and the packets that go there at the end of a round.
pub(super) struct ShardLinks {
    inboxes: Inboxes,
    /// One batch for each shard, at the shard's index.
    batches: Vec<Batch>,
}

impl ShardLinks {
    pub(super) fn new(inboxes: Inboxes) -> Self {
        let batches = inboxes.iter().map(|_| Batch::default()).collect();
        Self { inboxes, batches }
    }

    /// Adds a packet from one relayed address to another.
    pub(super) fn push(
        &mut self,
        shard: ShardId,
        from: SocketAddr,
        holder: Holder,
        to: SocketAddr,
        payload: &[u8],
    ) {
        let Some(batch) = self.batches.get_mut(usize::from(shard.0)) else { return };
        batch.push(from, holder, to, payload);
        if batch.payload_bytes() >= MAX_WAITING_BYTES {
            self.flush();
        }
    }

    pub(super) fn flush(&mut self) {
        for (batch, inbox) in self.batches.iter_mut().zip(self.inboxes.iter()) {
            if !batch.is_empty() && !inbox.try_send(Message::Inside(std::mem::take(batch))) {
                trace!("shard queue is full; dropping relayed datagrams");
            }
        }
    }

    /// Sends a message that may be lost: the STUN servers have timeouts for that.
    pub(super) fn send(&self, shard: ShardId, message: Message) {
        let is_sent = self.inboxes.at(shard).is_some_and(|inbox| inbox.try_send(message));
        if !is_sent {
            trace!("shard queue is full; dropping message");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::inbox::Inbox;
    use super::*;

    #[test]
    fn batch_delivers_its_packets_once_and_in_order() {
        let (inbox, mut messages) = Inbox::new().unwrap();
        let (other, _other_messages) = Inbox::new().unwrap();
        let mut links = ShardLinks::new(Inboxes::new(vec![other, inbox]));
        let from: SocketAddr = "20.0.0.1:50000".parse().unwrap();
        let to: SocketAddr = "20.0.0.1:50001".parse().unwrap();
        let payloads: [&[u8]; 3] = [b"one", b"", b"three"];
        for payload in payloads {
            links.push(ShardId(1), from, Holder::Other, to, payload);
        }
        links.flush();
        links.flush();
        let Some(Message::Inside(batch)) = messages.next() else { panic!("nothing came") };
        let mut seen = Vec::new();
        batch.unpack(|from, holder, to, payload| seen.push((from, holder, to, payload.to_vec())));
        assert_eq!(seen, payloads.map(|payload| (from, Holder::Other, to, payload.to_vec())));
        assert!(messages.next().is_none(), "it was sent once");
    }

    #[test]
    fn packets_for_an_ended_or_unknown_shard_are_dropped() {
        let (inbox, messages) = Inbox::new().unwrap();
        drop(messages);
        let mut links = ShardLinks::new(Inboxes::new(vec![inbox]));
        let addr: SocketAddr = "20.0.0.1:50000".parse().unwrap();
        links.push(ShardId(0), addr, Holder::Other, addr, &vec![0; MAX_WAITING_BYTES]);
        links.push(ShardId(7), addr, Holder::Other, addr, b"there is no such shard");
        links.flush();
    }
}
