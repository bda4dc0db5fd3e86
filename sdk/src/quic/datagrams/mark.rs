//! The prefix that distinguishes WebRTC flow packets from application datagrams.

use bytes::{BufMut, Bytes, BytesMut};

/// First byte of each datagram that is not an unchanged message of the application. No protocol that is used over datagrams
/// begins with it: STUN, DTLS, RTP and QUIC are below 0xC0 or not sent inside of connections (RFC 7983).
pub(crate) const MARK: u8 = 0xF7;
/// Follows the mark, in place of a flow's number, if the rest is the application's.
pub(crate) const APPLICATION: u8 = 0;
/// An empty part of a flow's packet, which completes none. The receiver only acknowledges it.
pub(crate) const NUDGE: [u8; 2] = [MARK, 0xFF];
/// Another empty part, which requests a [`NUDGE`] and the [`OPENED`] streams. It is sent after an
/// outage, and by a receiver that is short of memory.
pub(crate) const RESUME: [u8; 2] = [MARK, 0xFE];
/// An invalid part, followed by the ID of the sender's newest stream of one kind.
pub(crate) const OPENED: [u8; 3] = [MARK, 0xFF, 0x0F];
/// Mark and number.
pub(crate) const MARK_LEN: usize = 2;

/// The owner of a datagram that has arrived ([`APPLICATION`], or the number of a flow) and its content.
pub(crate) fn read(mut datagram: Bytes) -> (u8, Bytes) {
    match datagram.first_chunk() {
        Some(&[MARK, number]) => {
            let rest = datagram.split_off(MARK_LEN);
            (number, rest)
        }
        _ => (APPLICATION, datagram),
    }
}

/// Returns whether a datagram has no reader, because it only serves the transport.
pub(crate) fn is_internal(datagram: &[u8]) -> bool {
    datagram == NUDGE || datagram == RESUME || datagram.starts_with(&OPENED)
}

/// An application's message as it is sent.
pub(crate) fn plain(message: Bytes) -> Bytes {
    if message.first() != Some(&MARK) {
        return message;
    }
    let mut marked = BytesMut::with_capacity(MARK_LEN + message.len());
    marked.put_slice(&[MARK, APPLICATION]);
    marked.put(message);
    marked.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_application_message_survives_marking() {
        for (message, on_the_wire) in [
            (&b""[..], &b""[..]),
            (b"hello", b"hello"),
            (b"\xF6\xF7\x01", b"\xF6\xF7\x01"),
            (b"\xF7", b"\xF7\0\xF7"),
            (b"\xF7\x01packet", b"\xF7\0\xF7\x01packet"),
            (b"\xF7\0", b"\xF7\0\xF7\0"),
        ] {
            let sent = plain(Bytes::from_static(message));
            assert_eq!(sent, on_the_wire, "{message:?}");
            assert_eq!(read(sent), (APPLICATION, Bytes::from_static(message)));
        }
    }

    #[test]
    fn every_datagram_is_assigned_to_an_owner() {
        for (datagram, owner, rest) in [
            (&b"\xF7\x01packet"[..], 1, &b"packet"[..]),
            (b"\xF7\xFF", 255, b""),
            (b"\xF7\0", APPLICATION, b""),
            // Nobody sends it so; it is harmless.
            (b"\xF7", APPLICATION, b"\xF7"),
        ] {
            assert_eq!(read(Bytes::from_static(datagram)), (owner, Bytes::from_static(rest)), "{datagram:?}");
        }
    }
}
