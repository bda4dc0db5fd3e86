//! The wire format and rate limit for datagrams that a node forwards between two of its peers.
//!
//! The forwarding node is called the carrier. A forwarded datagram has a 16-byte header, which
//! consists of a type byte and the last 15 bytes of a synthetic address ([`SyntheticAddr`]). The
//! sender puts the receiver's address in the header, and the carrier replaces it with the sender's
//! address before passing the datagram on.
//!
//! The type byte is in the range 4 to 15, which STUN, QUIC and TURN ChannelData never use as a
//! first byte (RFC 7983). The payload is encrypted and authenticated end to end, so the carrier
//! cannot read it.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use meetpoint_agent::TAIL_LEN;
use meetpoint_proto::rate::FixedWindow;
use parking_lot::Mutex;
use web_time::{Duration, Instant};

use super::paths::SyntheticAddr;

pub(crate) const HEADER_LEN: usize = 1 + TAIL_LEN;
const KIND_TO: u8 = 4;
const KIND_FROM: u8 = 5;

/// Datagrams that a node forwards in a second: about 500 Mbit/s. More are dropped, and the peers go on without it.
const MAX_PER_SECOND: u32 = 50_000;

/// The other end of a forwarded datagram, as its header names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ForwardHeader {
    /// The receiver, on the way to the carrier.
    To(SyntheticAddr),
    /// The sender, on the way from the carrier.
    From(SyntheticAddr),
}

impl ForwardHeader {
    pub(crate) fn header(self) -> [u8; HEADER_LEN] {
        let (kind, peer) = match self {
            Self::To(peer) => (KIND_TO, peer),
            Self::From(peer) => (KIND_FROM, peer),
        };
        let mut header = [kind; HEADER_LEN];
        header[1..].copy_from_slice(&peer.tail());
        header
    }
}

/// True for what [`read`] reads.
pub(crate) fn is_forwarded(datagram: &[u8]) -> bool {
    datagram.len() > HEADER_LEN && matches!(datagram[0], KIND_TO | KIND_FROM)
}

/// Splits a forwarded datagram into header and content.
pub(crate) fn read(datagram: &[u8]) -> Option<(ForwardHeader, &[u8])> {
    let (header, content) = datagram.split_first_chunk::<HEADER_LEN>()?;
    let [kind, tail @ ..] = *header;
    let peer = SyntheticAddr::from_tail(tail);
    match kind {
        KIND_TO => Some((ForwardHeader::To(peer), content)),
        KIND_FROM => Some((ForwardHeader::From(peer), content)),
        _ => None,
    }
}

/// Whether this node forwards datagrams, and how many it has forwarded lately.
#[derive(Debug)]
pub(crate) struct Forwarding {
    is_on: AtomicBool,
    rate: Mutex<FixedWindow>,
}

impl Default for Forwarding {
    fn default() -> Self {
        let rate = FixedWindow::new(MAX_PER_SECOND, Duration::from_secs(1));
        Self { is_on: AtomicBool::new(false), rate: Mutex::new(rate) }
    }
}

impl Forwarding {
    pub(crate) fn set(&self, is_on: bool) {
        self.is_on.store(is_on, Relaxed);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    /// Counts one more datagram. False if that is too many.
    pub(crate) fn take(&self, now: Instant) -> bool {
        self.rate.lock().take(now).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::NodeId;

    use super::*;

    #[test]
    fn header_names_the_other_end() {
        let peer = SyntheticAddr::of(&NodeId::from_bytes([7; 32]));
        for third in [ForwardHeader::To(peer), ForwardHeader::From(peer)] {
            let datagram = [&third.header()[..], b"x"].concat();
            assert!(is_forwarded(&datagram));
            assert_eq!(read(&datagram), Some((third, &b"x"[..])));
        }
        for other in [&[4; 16][..], &[3; 40], &[0x40; 40], &[]] {
            assert!(!is_forwarded(other), "{other:?}");
        }
    }

    #[test]
    fn forwarding_is_rate_limited() {
        let (forwarding, now) = (Forwarding::default(), crate::clock::now());
        let taken = (0..MAX_PER_SECOND + 10).filter(|_| forwarding.take(now)).count();
        assert_eq!(taken, MAX_PER_SECOND as usize);
        assert!(forwarding.take(now + Duration::from_secs(1)));
    }
}
