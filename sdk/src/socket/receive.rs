//! Tells occasional read errors apart from a socket that has stopped working.

use std::net::SocketAddr;

use crate::network::datagram_socket::DatagramSocket;

/// The number of failed reads without a datagram in between, after which a socket is given up.
/// Some systems report each ICMP error as a failed read, so this allows for a round of port guesses.
pub(super) const MAX_READ_FAILURES: usize = 4_096;

/// Receives a datagram on a temporary socket. Returns `None` if the socket has stopped working.
pub(crate) async fn receive(socket: &DatagramSocket, buffer: &mut [u8]) -> Option<(usize, SocketAddr)> {
    for _ in 0..MAX_READ_FAILURES {
        if let Ok(received) = socket.recv_from(buffer).await {
            return Some(received);
        }
    }

    tracing::debug!("abandoning a temporary UDP socket because reads keep failing");
    None
}
