//! The first frame on the stream of each client that a server passes on to the leader.
//!
//! Later releases have appended members, which earlier ones neither send nor read: first the address at which the client has arrived, then
//! the channel binding of a client whose TLS has ended.

use std::io;
use std::net::SocketAddr;

use meetpoint_proto::secret::channel::ChannelBinding;

use crate::http::listener::arrival::Security;

/// The facts about a client's connection that the leader can't see.
#[derive(Debug)]
pub(super) struct ClientHeader {
    pub(super) addr: SocketAddr,
    pub(super) security: Security,
    /// The address that the client has connected to.
    pub(super) arrived_at: Option<SocketAddr>,
}

impl ClientHeader {
    pub(super) fn to_frame(&self) -> io::Result<Vec<u8>> {
        let first = (self.addr, matches!(self.security, Security::Handshake));
        let frame = match (self.arrived_at, self.security) {
            (Some(at), Security::Terminated(binding)) => {
                postcard::to_vec(&(first, at, binding.map(ChannelBinding::to_bytes)))
            }
            (Some(at), _) => postcard::to_vec(&(first, at)),
            (None, _) => postcard::to_vec(&first),
        };
        frame.map_err(io::Error::other)
    }

    pub(super) fn from_frame(frame: &[u8]) -> Option<Self> {
        let ((addr, is_tls), rest): ((SocketAddr, bool), _) = postcard::take_from_bytes(frame).ok()?;
        let security = if is_tls { Security::Handshake } else { Security::Plain };
        let Ok((at, rest)) = postcard::take_from_bytes(rest) else {
            return Some(Self { addr, security, arrived_at: None });
        };
        let terminated = |binding: Option<_>| Security::Terminated(binding.map(ChannelBinding::from_bytes));
        let security = postcard::from_bytes(rest).map_or(security, terminated);
        Some(Self { addr, security, arrived_at: Some(at) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_of_all_releases_are_read() {
        let (addr, at): (SocketAddr, SocketAddr) = (([20, 0, 0, 1], 5).into(), ([20, 0, 0, 2], 6).into());
        let read = |frame: Vec<u8>| {
            let header = ClientHeader::from_frame(&frame).unwrap();
            assert_eq!((header.addr, header.to_frame().unwrap()), (addr, frame));
            (header.security, header.arrived_at)
        };
        assert!(matches!(read(postcard::to_vec(&(addr, true)).unwrap()), (Security::Handshake, None)));
        assert!(matches!(read(postcard::to_vec(&(addr, false, at)).unwrap()), (Security::Plain, Some(_))));
        for binding in [None, Some([7_u8; ChannelBinding::LEN])] {
            let (security, _) = read(postcard::to_vec(&(addr, false, at, binding)).unwrap());
            assert!(
                matches!(security, Security::Terminated(read) if read.map(ChannelBinding::to_bytes) == binding)
            );
        }
    }
}
