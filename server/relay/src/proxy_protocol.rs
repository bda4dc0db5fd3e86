//! Parses PROXY protocol headers (versions 1 and 2).
//!
//! A proxy that forwards TCP without terminating TLS may send this header at the start of each
//! connection to report the client's address. If the header comes from anyone other than a trusted
//! proxy, the connection is rejected.
//!
//! See <https://www.haproxy.org/download/2.6/doc/proxy-protocol.txt> for the specification.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use meetpoint_proto::addr;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const V1_SIGNATURE: &[u8] = b"PROXY ";
const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The longest header of version 1. A header of version 2 has its addresses within these bytes too; optional fields may follow them.
const PEEK_BYTES: usize = 107;

/// A header at the beginning of a connection.
#[derive(Debug, PartialEq, Eq)]
pub struct Header {
    /// The header's length in bytes.
    pub len: usize,
    /// `None`: the proxy itself connects, for example to see whether this server is there.
    pub client: Option<SocketAddr>,
}

/// Consumes the header of a connection from `peer` and returns the client's address, or `peer` if there is no header or it names no client.
/// Senders have to send the header in one piece.
///
/// # Errors
/// `PermissionDenied` if there is a header and the peer is not trusted; `InvalidData` if the header is incomplete or malformed.
pub async fn read_client_addr(
    stream: &mut TcpStream,
    peer: SocketAddr,
    is_trusted: bool,
) -> io::Result<SocketAddr> {
    let mut first = [0; PEEK_BYTES];
    let len = stream.peek(&mut first).await?;
    let first = &first[..len];
    if !first.starts_with(V1_SIGNATURE) && !first.starts_with(V2_SIGNATURE) {
        return Ok(peer);
    }
    if !is_trusted {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let Header { len, client } = parse(first).ok_or(io::ErrorKind::InvalidData)?;
    stream.read_exact(&mut vec![0; len]).await?;
    Ok(client.map_or(peer, addr::unmap))
}

/// Parses the header at the start of a connection. Returns `None` if it is missing or malformed.
#[must_use]
pub fn parse(first: &[u8]) -> Option<Header> {
    if first.starts_with(V1_SIGNATURE) {
        parse_v1(first)
    } else if first.starts_with(V2_SIGNATURE) {
        parse_v2(first)
    } else {
        None
    }
}

/// Parses the text form: `PROXY TCP4 192.0.2.7 192.0.2.1 40001 443`, followed by CR and LF.
fn parse_v1(first: &[u8]) -> Option<Header> {
    let len = first.windows(2).position(|end| end == b"\r\n")?;
    let mut words = std::str::from_utf8(&first[V1_SIGNATURE.len()..len]).ok()?.split(' ');
    let client = match words.next()? {
        "TCP4" | "TCP6" => {
            let (ip, _) = (words.next()?.parse::<IpAddr>().ok()?, words.next()?);
            Some(SocketAddr::new(ip, words.next()?.parse().ok()?))
        }
        "UNKNOWN" => None,
        _ => return None,
    };
    Some(Header { len: len + 2, client })
}

/// Parses the binary form: version and command, address family, length of the rest; then both addresses and both ports, the client's first.
fn parse_v2(first: &[u8]) -> Option<Header> {
    let (&[command, family, high, low], rest) = first[V2_SIGNATURE.len()..].split_first_chunk()?;
    let declared = usize::from(u16::from_be_bytes([high, low]));
    let len = V2_SIGNATURE.len() + 4 + declared;

    // The bytes after the header come from the client, so they must not supply the address.
    let rest = &rest[..declared.min(rest.len())];
    let port = |at: usize| Some(u16::from_be_bytes(*rest.get(at..)?.first_chunk()?));
    let client = match (command, family) {
        (0x20, _) => None,
        (0x21, 0x11) => Some(SocketAddr::new(Ipv4Addr::from(*rest.first_chunk::<4>()?).into(), port(8)?)),
        (0x21, 0x21) => Some(SocketAddr::new(Ipv6Addr::from(*rest.first_chunk::<16>()?).into(), port(32)?)),
        // Another address family, such as a Unix socket.
        (0x21, _) => None,
        _ => return None,
    };
    Some(Header { len, client })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_name_the_client() {
        let v1 = |text: &str| {
            parse_v1(text.as_bytes()).map(|header| header.client.map(|client| client.to_string()))
        };
        let is = |client: &str| Some(Some(client.to_owned()));
        assert_eq!(v1("PROXY TCP4 20.0.0.9 10.0.0.1 40001 443\r\nGET /"), is("20.0.0.9:40001"));
        assert_eq!(v1("PROXY TCP6 2a00::9 2a00::1 40001 443\r\n"), is("[2a00::9]:40001"));
        assert_eq!(v1("PROXY UNKNOWN\r\n"), Some(None));
        for wrong in [
            "PROXY TCP4 20.0.0.9",
            "PROXY TCP4 a b 1 2\r\n",
            "PROXY UDP4 1.1.1.1 1.1.1.1 1 2\r\n",
            "PROXY \r\n",
        ] {
            assert_eq!(v1(wrong), None, "{wrong:?}");
        }

        let v2 = |rest: &[u8]| {
            parse_v2(&[V2_SIGNATURE, rest].concat())
                .map(|Header { len, client }| (len, client.map(|client| client.to_string())))
        };
        let v4 =
            [&[0x21, 0x11, 0, 15][..], &[20, 0, 0, 9, 10, 0, 0, 1, 0x9c, 0x41, 1, 0xbb, 4, 0, 0]].concat();
        assert_eq!(v2(&v4), Some((31, Some("20.0.0.9:40001".to_owned()))));
        let mut v6 = vec![0x21, 0x21, 0, 36];
        v6.extend([[0x2a; 16], [0x2b; 16]].concat());
        v6.extend([0x9c, 0x41, 1, 0xbb]);
        assert_eq!(v2(&v6), Some((52, Some("[2a2a:2a2a:2a2a:2a2a:2a2a:2a2a:2a2a:2a2a]:40001".to_owned()))));
        assert_eq!(v2(&[0x20, 0, 0, 0]), Some((16, None)));
        for wrong in [&v4[..10], &[0x21], &[0x31, 0x11, 0, 0]] {
            assert_eq!(v2(wrong), None, "{wrong:?}");
        }
    }
}
