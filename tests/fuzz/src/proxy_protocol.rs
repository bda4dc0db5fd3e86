//! Fuzzes the parser of PROXY protocol headers.

use meetpoint_server::fuzzing::proxy_protocol::parse;

/// The client's address must only depend on the header, and not on the bytes that follow it.
pub fn proxy_protocol(bytes: &[u8]) {
    let Some(header) = parse(bytes) else { return };
    let own_bytes = &bytes[..header.len.min(bytes.len())];

    assert_eq!(parse(own_bytes), Some(header));
}
