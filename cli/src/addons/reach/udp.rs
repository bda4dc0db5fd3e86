//! Offered UDP ports, and the local ports that are forwarded to them.
//!
//! Each forwarded port has a connection of its own, so that a busy one does not delay others. The connection begins with a stream that
//! requests the offer, as for TCP. The rest are QUIC datagrams, which can be lost and reordered like those of UDP.
//!
//! Each program that sends to the port is a flow, with a number, and with a socket of its own on the offering machine. So the offered
//! service can tell the programs apart, and answer each.
//!
//! * `listen`: the local port. `offer`: the offering side. `service`: its socket for a flow.
//! * `parts`: fragments of datagrams that are too large for QUIC. `flows`: the table of flows and their expiry.

mod flows;
mod listen;
mod offer;
mod parts;
mod service;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint::Connection;
use parking_lot::Mutex;
use tokio::net::UdpSocket;

pub(super) use listen::listen;
pub(super) use offer::serve_user;

/// The protocol (ALPN) of these connections.
pub(super) const PROTOCOL: &str = "udp-offers/1";
/// The largest payload of UDP, over IPv6. Over IPv4 it is 65,507 bytes.
const MAX_LEN: usize = 65_527;
/// The size of a socket's buffers: Linux's default, so that a burst arrives as it would on one machine.
const SOCKET_BUFFER_LEN: usize = 212_992;
/// Time between two checks for idle flows.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// Binds a socket with the largest buffer that the system grants without privileges: twice the default.
pub(super) async fn bind(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind(addr).await?;
    let options = socket2::SockRef::from(&socket);
    options.set_recv_buffer_size(SOCKET_BUFFER_LEN)?;
    // macOS refuses datagrams that are longer than the buffer, which has 9 KiB there.
    options.set_send_buffer_size(SOCKET_BUFFER_LEN)?;
    Ok(socket)
}

/// Sends the datagrams of all flows of a connection.
struct FlowSender {
    connection: Connection,
    /// The number of the next datagram. Held until all parts of one are sent, so that parts of different ones do not mix.
    next: Mutex<u32>,
}

impl FlowSender {
    fn new(connection: &Connection) -> Self {
        Self { connection: connection.clone(), next: Mutex::default() }
    }

    /// Sends a datagram, or drops it if too many are queued.
    fn send(&self, flow: u32, payload: &[u8]) -> io::Result<()> {
        let mut next = self.next.lock();
        let max_len = self.connection.max_datagram_size().unwrap_or_default();
        for part in parts::split(flow, *next, payload, max_len) {
            self.connection.send_datagram(part.into()).map_err(io::Error::other)?;
        }
        *next = next.wrapping_add(1);
        Ok(())
    }
}
