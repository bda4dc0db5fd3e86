//! Parses the unencrypted parts of QUIC's long header (RFC 9000, section 17.2).

/// The upper half of a packet's first byte.
pub(super) const INITIAL: u8 = 0xC;
pub(super) const HANDSHAKE: u8 = 0xE;

/// Returns the type of the first packet in a datagram.
pub(super) fn packet_type(datagram: &[u8]) -> Option<u8> {
    datagram.first().map(|first| first >> 4)
}

/// Splits a datagram into its first packet and the packets that are coalesced with it. Returns
/// `None` unless the first one is a complete Initial or Handshake packet.
pub(super) fn split_first(datagram: &[u8]) -> Option<(&[u8], &[u8])> {
    // The version is followed by both connection IDs, an Initial packet's token, and the payload.
    let is_varint: &[bool] = match packet_type(datagram)? {
        INITIAL => &[false, false, true, true],
        HANDSHAKE => &[false, false, true],
        _ => return None,
    };

    let rest = is_varint.iter().copied().try_fold(datagram.get(5..)?, skip_field)?;
    Some(datagram.split_at(datagram.len() - rest.len()))
}

/// Skips a field that starts with its length, as a byte or as a variable-length integer.
fn skip_field(bytes: &[u8], is_varint: bool) -> Option<&[u8]> {
    let (&first, rest) = bytes.split_first()?;
    if !is_varint {
        return rest.get(first.into()..);
    }

    let (more, rest) = rest.split_at_checked((1 << (first >> 6)) - 1)?;
    let len = more.iter().fold(u64::from(first & 0x3F), |len, byte| len << 8 | u64::from(*byte));
    rest.get(usize::try_from(len).ok()?..)
}
