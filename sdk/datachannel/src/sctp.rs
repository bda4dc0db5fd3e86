//! The part of SCTP that a browser needs for one unordered channel without retransmissions.
//!
//! # Why this is not a library
//!
//! A complete SCTP runs its own congestion controller below that of QUIC, and halves its window for
//! random losses that Meetpoint's controller would tolerate. Below are downloads in Mbit/s on a
//! simulated 20 Mbit/s line with a round-trip time of 50 ms. The simulation ran in virtual time, so
//! CPU cost plays no part, and both ends used the same SCTP.
//!
//! | Transport | No loss | 1% loss, three runs |
//! |---|---|---|
//! | QUIC over UDP | 18.8 | 15.5 to 17.0 |
//! | QUIC over this module | 18.0 | 13.7 to 16.2 |
//! | QUIC over `sctp-proto` 0.10, the SCTP of str0m | 16.7 | 1.7 to 2.5 |
//! | A reliable `sctp-proto` stream without QUIC | 17.2 | 1.8 to 2.5 |
//!
//! # Deviations from RFC 9260
//!
//! These are deliberate, and only safe below QUIC. They are untested with Safari.
//!
//! * The sender has no congestion window, ignores the receive window and never retransmits.
//! * The receiver acknowledges everything up to the newest chunk, including lost chunks. The
//!   browser's SCTP therefore sees no loss, and leaves congestion control to QUIC. Duplicates are
//!   not filtered.
//! * COOKIE-ACK directly follows INIT-ACK, which saves a round trip. Cookies and random tags
//!   protect against forged packets, which DTLS already rules out.
//! * The node never sends INIT, because every browser does (RFC 8841).

pub(crate) mod packet;
mod receiver;
mod sender;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Instant;

use packet::{Chunk, Writer, u32_at};
use receiver::Receiver;
use sender::{SAFE_PACKET_LEN, Sender};

/// The length of the longest message in either direction (`a=max-message-size`).
pub const MAX_MESSAGE_LEN: usize = 16 << 10;

/// The verification tag of the page's packets.
pub(crate) const LOCAL_TAG: u32 = 1;
const FIRST_TSN: u32 = 1;
/// Messages are never buffered, so this only has to exceed what a page can have in flight.
const RECEIVE_WINDOW: u32 = 8 << 20;
/// One outbound and one inbound stream.
const STREAM_COUNTS: [u8; 4] = [0, 1, 0, 1];
/// The parameters of INIT-ACK, each as its type, length and value.
const STATE_COOKIE: [u8; 8] = [0, 7, 0, 8, 0, 0, 0, 0];
const FORWARD_TSN_SUPPORTED: [u8; 4] = [0xC0, 0, 0, 4];
const SUPPORTED_EXTENSIONS: [u8; 6] = [0x80, 8, 0, 6, packet::RE_CONFIG, packet::FORWARD_TSN];
/// The type of the RE-CONFIG parameter that closes a channel (RFC 6525, section 4.1).
const OUTGOING_RESET_REQUEST: [u8; 2] = [0, 13];
/// The error cause "User-Initiated Abort" (RFC 9260, section 3.3.10.12).
const USER_ABORT: [u8; 4] = [0, 12, 0, 4];
const MAX_HEARTBEAT_LEN: usize = SAFE_PACKET_LEN - packet::HEADER_LEN - packet::CHUNK_HEADER_LEN;

/// An association with a page. Its owner drains the packets and messages after every input.
pub(crate) struct Association {
    peer_tag: u32,
    sender: Sender,
    receiver: Receiver,
    is_closed: bool,
    packets: VecDeque<Vec<u8>>,
    messages: VecDeque<Vec<u8>>,
}

impl Association {
    /// Creates an association if `bytes` is an INIT packet.
    pub(crate) fn accept(now: Instant, bytes: &[u8]) -> Option<Self> {
        let (peer_tag, peer_tsn) = parse_init(bytes)?;

        let mut association = Self {
            peer_tag,
            sender: Sender::new(now, peer_tag, FIRST_TSN),
            receiver: Receiver::new(peer_tsn),
            is_closed: false,
            packets: VecDeque::new(),
            messages: VecDeque::new(),
        };
        association.respond_to_init();
        Some(association)
    }

    pub(crate) fn handle(&mut self, now: Instant, bytes: &[u8]) {
        if let Some((LOCAL_TAG, chunks)) = packet::parse(bytes) {
            for chunk in chunks {
                self.handle_chunk(now, chunk);
            }
            self.handle_timeout(now);
        } else if parse_init(bytes).is_some_and(|(tag, _)| tag == self.peer_tag) {
            self.respond_to_init();
        }
    }

    fn handle_chunk(&mut self, now: Instant, chunk: Chunk<'_>) {
        // A packet can hold hundreds of chunks, which must not each cause a response.
        let may_respond = self.packets.is_empty();

        match (chunk.kind, u32_at(chunk.value, 0)) {
            (packet::DATA, _) => self.messages.extend(self.receiver.handle_data(now, chunk)),
            (packet::SACK, Some(tsn)) => self.sender.handle_sack(tsn),
            (packet::FORWARD_TSN, Some(tsn)) => self.receiver.acknowledge(tsn, now),
            (packet::COOKIE_ECHO, _) if may_respond => {
                self.send_chunk(packet::COOKIE_ACK, &[]);
                self.packets.extend(self.sender.probe(now));
            }
            (packet::HEARTBEAT, _) if may_respond && chunk.value.len() <= MAX_HEARTBEAT_LEN => {
                self.send_chunk(packet::HEARTBEAT_ACK, &[chunk.value]);
            }
            (packet::HEARTBEAT_ACK, _) => self.sender.handle_heartbeat_ack(chunk.value),
            (packet::RE_CONFIG, _) if chunk.value.starts_with(&OUTGOING_RESET_REQUEST) => {
                self.is_closed = true;
            }
            (packet::ABORT | packet::SHUTDOWN, _) => self.is_closed = true,
            _ => {}
        }
    }

    pub(crate) fn send(&mut self, now: Instant, message: &[u8]) {
        self.sender.send(now, message, &mut self.packets);
    }

    pub(crate) const fn handle_new_path(&mut self, now: Instant) {
        self.sender.handle_new_path(now);
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if let Some(tsn) = self.receiver.take_sack(now) {
            let no_gaps_or_duplicates = [0; 4];
            self.send_chunk(
                packet::SACK,
                &[&tsn.to_be_bytes(), &RECEIVE_WINDOW.to_be_bytes(), &no_gaps_or_duplicates],
            );
        }
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        self.receiver.sack_due()
    }

    pub(crate) fn poll_packet(&mut self) -> Option<Vec<u8>> {
        self.packets.pop_front()
    }

    pub(crate) fn poll_message(&mut self) -> Option<Vec<u8>> {
        self.messages.pop_front()
    }

    /// Returns whether the page has closed the channel or the association.
    pub(crate) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns the packet that closes the page's end.
    pub(crate) fn abort(self) -> Vec<u8> {
        Writer::new(self.peer_tag).chunk(packet::ABORT, 0, &[&USER_ABORT]).finish()
    }

    fn respond_to_init(&mut self) {
        let fields = [
            &LOCAL_TAG.to_be_bytes()[..],
            &RECEIVE_WINDOW.to_be_bytes(),
            &STREAM_COUNTS,
            &FIRST_TSN.to_be_bytes(),
            &STATE_COOKIE,
            &FORWARD_TSN_SUPPORTED,
            &SUPPORTED_EXTENSIONS,
        ];
        self.send_chunk(packet::INIT_ACK, &fields);
        self.send_chunk(packet::COOKIE_ACK, &[]);
    }

    fn send_chunk(&mut self, kind: u8, fields: &[&[u8]]) {
        self.packets.push_back(Writer::new(self.peer_tag).chunk(kind, 0, fields).finish());
    }
}

/// Returns the initiate tag and the initial TSN of an INIT packet (RFC 9260, section 3.3.2).
fn parse_init(bytes: &[u8]) -> Option<(u32, u32)> {
    let (0, mut chunks) = packet::parse(bytes)? else { return None };
    let init = chunks.next().filter(|chunk| chunk.kind == packet::INIT)?;

    u32_at(init.value, 0).filter(|tag| *tag != 0).zip(u32_at(init.value, 12))
}
