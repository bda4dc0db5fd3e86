//! Synthetic IPv6 addresses, derived from node IDs, that identify peers regardless of their path.
//!
//! QUIC addresses every peer by its synthetic address. The agent itself only uses this address when
//! it reaches a peer through a third node.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use meetpoint_proto::NodeId;

/// First byte of every synthetic address (RFC 4193, section 3.1).
const SYNTHETIC_PREFIX: u8 = 0xfd;

/// Port of every synthetic address; QUIC refuses none but zero.
const SYNTHETIC_PORT: u16 = 1;

/// Bytes of a peer's id in its address.
pub const TAIL_LEN: usize = 15;

/// A peer's address as QUIC sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct SyntheticAddr(Ipv6Addr);

impl SyntheticAddr {
    /// The address of a peer. Two ids that share one would share 120 bits of a public key.
    #[must_use]
    pub fn of(peer: &NodeId) -> Self {
        let mut tail = [0; TAIL_LEN];
        tail.copy_from_slice(&peer.as_bytes()[..TAIL_LEN]);
        Self::from_tail(tail)
    }

    /// The address in the form that QUIC's interfaces take.
    #[must_use]
    pub fn socket_addr(self) -> SocketAddr {
        SocketAddr::new(self.0.into(), SYNTHETIC_PORT)
    }

    /// Reads an address that QUIC gives back. `None` if it is not synthetic.
    #[must_use]
    pub fn from_socket_addr(addr: SocketAddr) -> Option<Self> {
        match addr.ip() {
            IpAddr::V6(ip) if ip.octets()[0] == SYNTHETIC_PREFIX && addr.port() == SYNTHETIC_PORT => {
                Some(Self(ip))
            }
            _ => None,
        }
    }

    /// The bytes that distinguish this synthetic address from others.
    #[must_use]
    pub fn tail(self) -> [u8; TAIL_LEN] {
        let [_, tail @ ..] = self.0.octets();
        tail
    }

    /// The address with this tail.
    #[must_use]
    pub fn from_tail(tail: [u8; TAIL_LEN]) -> Self {
        let mut octets = [SYNTHETIC_PREFIX; 16];
        octets[1..].copy_from_slice(&tail);
        Self(octets.into())
    }
}
