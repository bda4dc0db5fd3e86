//! UDP ports that are offered, and ports of this machine that lead to them.
//!
//! Each forwarded port has a connection of its own, so that a busy one does not delay others. It begins with a stream, by which the offer is
//! asked for as one for TCP is. All else are QUIC datagrams, which get lost and overtake each other as those of UDP do.
//!
//! Each program that sends to the port is a flow, with a number, and with a socket of its own where the offer is. So the offer can tell
//! them apart, and answers each.
//!
//! * `listen`: the port. `offer`: the side that offers.
//! * `parts`: datagrams that are too large for one of QUIC. `flows`: which there are, and when they end.

mod flows;
mod listen;
mod offer;
mod parts;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint::Connection;
use nix::sys::socket::{setsockopt, sockopt};
use parking_lot::Mutex;
use tokio::net::UdpSocket;

pub(super) use listen::listen;
pub(super) use offer::serve_guest;

/// The protocol (ALPN) of these connections.
pub(super) const PROTOCOL: &str = "udp-offers/1";
/// The largest payload of UDP, over IPv6. Over IPv4 it is 65,507 bytes.
const MAX_LEN: usize = 65_527;
/// Bytes that may wait for a slow path: as much as a UDP socket of Linux holds, so that a burst arrives as it would on one machine, but no
/// datagram comes much too late.
const MAX_WAITING: usize = 212_992;
/// Time between two looks at which flows have been silent for too long.
const SILENCE_CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// A socket with as much room for bursts as the system gives without rights: twice the usual.
pub(super) async fn bind(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(addr).await?;
    setsockopt(&socket, sockopt::RcvBuf, &MAX_WAITING)?;
    Ok(socket)
}

/// Sends the datagrams of all flows of a connection.
struct Out {
    connection: Connection,
    /// The number of the next datagram. Held until all parts of one are sent, so that parts of different ones do not mix.
    next: Mutex<u32>,
}

impl Out {
    fn new(connection: &Connection) -> Self {
        Self { connection: connection.clone(), next: Mutex::default() }
    }

    /// Sends a datagram, or drops it if too many wait.
    fn send(&self, flow: u32, payload: &[u8]) -> io::Result<()> {
        let mut next = self.next.lock();
        if self.connection.waiting_datagram_bytes() > MAX_WAITING {
            return Ok(());
        }
        let max_len = self.connection.max_datagram_size().unwrap_or_default();
        for part in parts::split(flow, *next, payload, max_len) {
            self.connection.send_datagram(part.into()).map_err(io::Error::other)?;
        }
        *next = next.wrapping_add(1);
        Ok(())
    }
}
