//! The probe socket for NAT behavior discovery (RFC 5780).
//!
//! The tests need a NAT mapping that has never sent anything to the server's alternate address.
//! Binding the socket to a new port guarantees this.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};
use web_time::Instant;

use crate::clock;
use crate::network::datagram_socket::DatagramSocket;
use crate::network::egress::Egress;
use crate::socket::receive::receive;
use crate::tasks::Tasks;

/// Larger than any STUN answer, which a network without fragments bounds.
const MAX_DATAGRAM_LEN: usize = 2048;

/// A datagram that arrived on a probe socket.
#[derive(Debug)]
pub(super) struct ProbeDatagram {
    pub(super) number: u64,
    pub(super) source: SocketAddr,
    pub(super) bytes: Box<[u8]>,
    pub(super) received: Instant,
}

/// A probe socket. Dropping it closes it.
#[derive(Debug)]
pub(super) struct Probe {
    socket: Arc<DatagramSocket>,
    egress: Arc<Egress>,
    number: u64,
    _reader: DropGuard,
}

impl Probe {
    /// A socket on a fresh port, whose datagrams go to `datagrams`; `None` if the system gives none.
    pub(super) fn open(
        ipv6: bool,
        egress: Arc<Egress>,
        datagrams: mpsc::Sender<ProbeDatagram>,
        tasks: &Tasks,
    ) -> Option<Self> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let socket = match DatagramSocket::fresh(ipv6 || egress.nat64.is_active()) {
            Ok(socket) => Arc::new(socket),
            Err(error) => {
                tracing::debug!(%error, "failed to open probe socket");
                return None;
            }
        };
        let cancel = CancellationToken::new();
        let reader = cancel.clone().run_until_cancelled_owned(read(Arc::clone(&socket), number, datagrams));
        tasks.spawn("probe socket", async { reader.await.unwrap_or_default() });
        Some(Self { socket, egress, number, _reader: cancel.drop_guard() })
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// The socket's local port.
    pub(super) fn port(&self) -> Option<u16> {
        self.socket.local_addr().ok().map(|addr| addr.port())
    }

    pub(super) fn send_to(&self, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        self.socket.send_to(&self.egress, to, bytes, None)
    }
}

async fn read(socket: Arc<DatagramSocket>, number: u64, datagrams: mpsc::Sender<ProbeDatagram>) {
    let mut buffer = vec![0; MAX_DATAGRAM_LEN];
    while let Some((len, source)) = receive(&socket, &mut buffer).await {
        let datagram = ProbeDatagram { number, source, bytes: buffer[..len].into(), received: clock::now() };
        if datagrams.send(datagram).await.is_err() {
            return;
        }
    }
}
