//! Additional UDP sockets for hole punching through a symmetric NAT.
//!
//! The node opens many sockets while it is guessing ports. Afterward, it keeps only the ones that
//! passed a connectivity check.
//!
//! Each socket is read by its own task, one datagram at a time. These sockets also carry QUIC
//! traffic, using the peer's usual synthetic address, so a path can move between them and the main
//! socket without QUIC noticing.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meetpoint_agent::Socket;
use meetpoint_proto::{addr, stun};
use parking_lot::RwLock;
use quinn::udp::Transmit;
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::demux::StunDatagram;
use super::receive::receive;
use crate::clock;
use crate::network::datagram_socket::DatagramSocket;
use crate::network::descriptors::free_descriptors;
use crate::network::egress::Egress;
use crate::tasks::Tasks;

/// Larger than any datagram of a peer's: QUIC's have 1,200 bytes.
const MAX_DATAGRAM_LEN: usize = 2_048;

/// Packets for QUIC that wait, over all such sockets: 150 KB. More are dropped, which QUIC repairs.
const QUIC_QUEUE: usize = 128;

/// A datagram that is not STUN, and where it came from.
pub(crate) type ReceivedDatagram = (SocketAddr, Box<[u8]>);

/// The sockets besides the main one, and which of them carries the data to which address.
#[derive(Debug)]
pub(crate) struct PunchSockets {
    table: RwLock<Table>,
    /// True if a path goes by one of them. Otherwise the table need not be read for each packet.
    carries: AtomicBool,
    egress: Arc<Egress>,
    stun: mpsc::Sender<StunDatagram>,
    quic: mpsc::Sender<ReceivedDatagram>,
}

#[derive(Debug, Default)]
struct Table {
    sockets: HashMap<u16, Extra>,
    /// The socket that carries the data to each remote address.
    carriers: HashMap<SocketAddr, u16>,
}

/// A socket and its reader, which ends with it.
#[derive(Debug)]
struct Extra {
    socket: Arc<DatagramSocket>,
    _reader: DropGuard,
}

impl PunchSockets {
    /// Without any socket yet. STUN goes to `stun`; packets for QUIC come out of the returned channel.
    pub(crate) fn new(
        egress: Arc<Egress>,
        stun: mpsc::Sender<StunDatagram>,
    ) -> (Self, mpsc::Receiver<ReceivedDatagram>) {
        let (quic, arrived) = mpsc::channel(QUIC_QUEUE);
        let (table, carries) = (RwLock::default(), AtomicBool::new(false));
        (Self { table, carries, egress, stun, quic }, arrived)
    }

    /// Opens up to `count` sockets, each on a fresh port, and returns their number.
    pub(crate) fn open(&self, first: u16, count: u16, ipv6: bool, tasks: &Tasks) -> u16 {
        let sockets = open_spare_sockets(count, ipv6 || self.egress.nat64.is_active());
        let opened = u16::try_from(sockets.len()).unwrap_or(count);

        let mut table = self.table.write();
        for (offset, socket) in (0..).zip(sockets) {
            let number = first.wrapping_add(offset);
            let socket = Arc::new(socket);
            let cancel = CancellationToken::new();
            let reader = read(Arc::clone(&socket), number, self.stun.clone(), self.quic.clone());
            let reader = cancel.clone().run_until_cancelled_owned(reader);
            tasks.spawn("punch socket", async { reader.await.unwrap_or_default() });
            table.sockets.insert(number, Extra { socket, _reader: cancel.drop_guard() });
        }
        opened
    }

    /// Closes all but these.
    pub(crate) fn close_others(&self, keep: &[u16]) {
        let mut table = self.table.write();
        table.sockets.retain(|number, _| keep.contains(number));
        table.carriers.retain(|_, number| keep.contains(number));
        self.carries.store(!table.carriers.is_empty(), Ordering::Relaxed);
    }

    /// Sends a datagram of the driver's.
    ///
    /// # Errors
    /// The error of the operating system or the gate; `NotFound` for a socket that is closed.
    pub(crate) fn send_to(
        &self,
        number: u16,
        to: SocketAddr,
        bytes: &[u8],
        ttl: Option<u8>,
    ) -> io::Result<()> {
        let table = self.table.read();
        let extra = table.sockets.get(&number).ok_or(io::ErrorKind::NotFound)?;
        extra.socket.send_to(&self.egress, to, bytes, ttl)
    }

    /// From now on QUIC's data to `remote` goes by this socket, or by the main one.
    pub(crate) fn carry(&self, remote: SocketAddr, number: Option<u16>) {
        let (remote, mut table) = (addr::unmap(remote), self.table.write());
        match number {
            Some(number) => table.carriers.insert(remote, number),
            None => table.carriers.remove(&remote),
        };
        self.carries.store(!table.carriers.is_empty(), Ordering::Relaxed);
    }

    /// Sends QUIC's data if one of these sockets carries it. False if none does.
    pub(crate) fn try_send(&self, remote: SocketAddr, transmit: &Transmit<'_>) -> bool {
        if !self.carries.load(Ordering::Relaxed) {
            return false;
        }
        let table = self.table.read();
        let number = table.carriers.get(&addr::unmap(remote));
        let Some(extra) = number.and_then(|number| table.sockets.get(number)) else { return false };
        let size = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
        for datagram in transmit.contents.chunks(size) {
            // If the socket is full the datagram is lost, as it may be anywhere in the network.
            if let Err(error) = extra.socket.send_to(&self.egress, remote, datagram, None) {
                tracing::trace!(%remote, %error, "send failed");
            }
        }
        true
    }
}

/// Opens up to `count` sockets, but leaves half of the free file descriptors to the application.
fn open_spare_sockets(count: u16, ipv6: bool) -> Vec<DatagramSocket> {
    let spare = free_descriptors().map_or(usize::MAX, |free| free / 2);
    let mut sockets = Vec::new();

    for _ in 0..spare.min(count.into()) {
        match DatagramSocket::fresh(ipv6) {
            Ok(socket) => sockets.push(socket),
            Err(error) => {
                tracing::debug!(%error, "failed to open a socket for hole punching");
                sockets.truncate(sockets.len() / 2);
                break;
            }
        }
    }

    if sockets.len() < count.into() {
        tracing::warn!(
            wanted = count,
            opened = sockets.len(),
            "hole punching may take longer, because the process is close to its limit on open files; \
             raise the limit, for example with `ulimit -n 2048`"
        );
    }
    sockets
}

async fn read(
    socket: Arc<DatagramSocket>,
    number: u16,
    stun: mpsc::Sender<StunDatagram>,
    quic: mpsc::Sender<ReceivedDatagram>,
) {
    let mut buffer = vec![0; MAX_DATAGRAM_LEN];
    while let Some((len, source)) = receive(&socket, &mut buffer).await {
        let bytes: Box<[u8]> = buffer[..len].into();
        // If the receiver is behind, the datagram is dropped.
        if stun::is_stun(&bytes) {
            let (socket, received) = (Socket::Extra(number), clock::now());
            let _ = stun.try_send(StunDatagram { socket, source, bytes, received });
        } else {
            let _ = quic.try_send((source, bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Weak;

    use meetpoint_test_support::binary::STEP_TIMEOUT;

    use super::*;

    const SOCKET_COUNT: u16 = 256;

    fn sockets(punch_sockets: &PunchSockets) -> Vec<Weak<DatagramSocket>> {
        let table = punch_sockets.table.read();
        table.sockets.values().map(|extra| Arc::downgrade(&extra.socket)).collect()
    }

    /// A closed socket is dropped, and its reader is gone.
    async fn left(
        punch_sockets: &PunchSockets,
        tasks: &Tasks,
        sockets: &[Weak<DatagramSocket>],
        kept: usize,
    ) {
        assert_eq!(punch_sockets.table.read().sockets.len(), kept);
        let ended = async {
            while tasks.count() > kept {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(STEP_TIMEOUT, ended).await.expect("the readers end");
        assert_eq!(sockets.iter().filter_map(Weak::upgrade).count(), kept);
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "exceeds the default limit for open files")]
    async fn closing_frees_the_socket_and_ends_its_reader() {
        let (stun, _stun) = mpsc::channel(1);
        let (punch_sockets, _quic) = PunchSockets::new(Arc::new(Egress::new(false)), stun);
        let tasks = Tasks::in_current_runtime();
        assert_eq!(punch_sockets.open(0, SOCKET_COUNT, false, &tasks), SOCKET_COUNT);
        let sockets = sockets(&punch_sockets);
        let remote = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        punch_sockets.carry(remote, Some(7));
        punch_sockets.close_others(&[7]);
        left(&punch_sockets, &tasks, &sockets, 1).await;
        assert!(punch_sockets.carries.load(Ordering::Relaxed));
        punch_sockets.close_others(&[]);
        left(&punch_sockets, &tasks, &sockets, 0).await;
        assert!(!punch_sockets.carries.load(Ordering::Relaxed));
    }
}
