//! The operating system sockets behind the node's main socket, one per address family.
//!
//! `quinn-udp` is used to send and receive several datagrams per system call, with ECN support.
//! Emulators, sandboxes and old kernels may reject the socket options that it needs. In that case,
//! the socket falls back to plain calls that handle one datagram each.

use std::fmt;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};
use quinn::udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use thiserror::Error;
use tokio::io::Interest;

use super::replace::Fault;
use super::send_buffer::{SendBuffer, duplicate_of};
use crate::network::datagram_socket::DatagramSocket;
use crate::network::udp::UdpSocket;
use crate::socket::batch::unbatched;

/// Kernel buffers asked for, in bytes: 10 ms at 1.6 Gbit/s. The system may grant less.
const SOCKET_BUFFER_LEN: usize = 2 << 20;

/// Why the socket could not be had.
#[derive(Debug, Error)]
#[error(
    "failed to bind UDP socket to {addr}: {source}; choose another port, or use port 0 to pick a free one"
)]
pub(crate) struct BindError {
    addr: SocketAddr,
    source: io::Error,
}

/// One address family's socket.
pub(super) struct Family {
    /// `None` once it is closed, and while it is being replaced.
    socket: RwLock<Option<Arc<DatagramSocket>>>,
    /// `None` for a plain socket.
    state: Option<UdpSocketState>,
    local: Mutex<SocketAddr>,
    /// The address that the user asked for. Its port is 0 unless the port is fixed.
    requested: SocketAddr,
    /// Set while the socket is waiting for a successor.
    fault: Mutex<Option<Fault>>,
    read_failures: AtomicUsize,
    /// Whether the system has rejected a batch whose datagrams it accepts separately.
    rejects_batches: AtomicBool,
    send_buffer: SendBuffer,
}

impl Family {
    pub(super) fn bind(addr: SocketAddr) -> Result<Self, BindError> {
        Self::try_bind(addr).map_err(|source| BindError { addr, source })
    }

    fn try_bind(addr: SocketAddr) -> io::Result<Self> {
        #[cfg(feature = "simulation")]
        if let Some(host) = crate::simulation::current_host() {
            return Self::new(DatagramSocket::Simulated(host.bind(addr)?), None, addr);
        }

        let socket = Socket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
        if addr.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        socket.set_nonblocking(true)?;
        socket.bind(&addr.into())?;
        // If the system refuses larger buffers, only throughput suffers.
        let _ = socket.set_recv_buffer_size(SOCKET_BUFFER_LEN);
        let _ = socket.set_send_buffer_size(SOCKET_BUFFER_LEN);
        let state = UdpSocketState::new((&socket).into());
        let state = state
            .inspect_err(
                |error| tracing::debug!(%error, %addr, "UDP offloads are unavailable on this socket"),
            )
            .ok();
        Self::new(DatagramSocket::System(UdpSocket::from_std(socket.into())?), state, addr)
    }

    fn new(socket: DatagramSocket, state: Option<UdpSocketState>, requested: SocketAddr) -> io::Result<Self> {
        Ok(Self {
            local: Mutex::new(socket.local_addr()?),
            socket: RwLock::new(Some(Arc::new(socket))),
            state,
            requested,
            fault: Mutex::new(None),
            read_failures: AtomicUsize::new(0),
            rejects_batches: AtomicBool::new(false),
            send_buffer: SendBuffer::default(),
        })
    }

    pub(super) fn local_addr(&self) -> Option<SocketAddr> {
        Some(*self.local.lock())
    }

    /// The socket, for the time of one call.
    pub(super) fn socket(&self) -> io::Result<Arc<DatagramSocket>> {
        self.socket.read().clone().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Replaces the socket with a duplicate that is registered with the caller's runtime.
    pub(super) fn move_to_current_runtime(&self) -> io::Result<()> {
        if let Some(socket) = &mut *self.socket.write()
            && let Some(system) = socket.as_system()
        {
            let duplicate = duplicate_of(&SockRef::from(system))?;
            *socket = Arc::new(DatagramSocket::System(UdpSocket::from_std(duplicate)?));
            self.send_buffer.reset();
        }
        Ok(())
    }

    pub(super) fn close(&self) {
        *self.socket.write() = None;
    }

    /// Closes the socket until [`Self::reopen`] is called.
    pub(super) fn retire(&self, fault: Fault) {
        let mut pending = self.fault.lock();
        if self.socket.write().take().is_some() {
            *pending = Some(fault);
        }
    }

    /// Opens a successor if the socket has been retired.
    pub(super) fn reopen(&self, is_port_lost: bool) -> Result<(), BindError> {
        let mut fault = self.fault.lock();
        let Some(cause) = &*fault else { return Ok(()) };

        let old = *self.local.lock();
        let keeps_port = matches!(cause, Fault::Unreadable(_)) && !is_port_lost;
        let successor = Self::bind(if keeps_port { old } else { self.requested })?;
        let new = successor.local.into_inner();
        tracing::warn!(%old, %new, %cause, "replaced a UDP socket that stopped working");

        // `state` describes the system's capabilities, so it also applies to the successor.
        self.clear_read_failures();
        self.send_buffer.reset();
        *self.local.lock() = new;
        *self.socket.write() = successor.socket.into_inner();
        *fault = None;
        Ok(())
    }

    /// Records failed reads, and returns their total since the last datagram.
    pub(super) fn add_read_failures(&self, failures: usize) -> usize {
        self.read_failures.fetch_add(failures, Ordering::Relaxed) + failures
    }

    pub(super) fn clear_read_failures(&self) {
        self.read_failures.store(0, Ordering::Relaxed);
    }

    /// Substitutes an unconnected TCP socket, which is always ready but can never be read.
    #[cfg(test)]
    #[cfg(target_os = "linux")]
    pub(super) fn invalidate(&self) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.set_nonblocking(true).unwrap();
        *self.socket.write() =
            Some(Arc::new(DatagramSocket::System(UdpSocket::from_std(socket.into()).unwrap())));
    }

    /// Sends without waiting.
    ///
    /// Some network adapters claim to support batches, but then reject them. The first such error
    /// turns batching off.
    pub(super) fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let result = self.send_once(transmit);
        let is_batch = transmit.segment_size.is_some_and(|len| len < transmit.contents.len());
        let Err(error) = &result else { return result };
        if !is_batch || error.kind() == io::ErrorKind::WouldBlock {
            return result;
        }

        unbatched(transmit).try_for_each(|datagram| self.send_once(&datagram))?;
        if !self.rejects_batches.swap(true, Ordering::Relaxed) {
            tracing::info!(%error, "failed to send a batch of UDP packets; sending them separately");
        }
        Ok(())
    }

    #[allow(clippy::disallowed_methods, reason = "the caller has consulted the egress filter")]
    fn send_once(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        // Without a state, QUIC makes no batches, because `max_transmit_segments` is 1.
        let result = match (&*self.socket()?, &self.state) {
            (DatagramSocket::System(socket), Some(state)) => state.try_send(socket.into(), transmit),
            (DatagramSocket::System(socket), None) => {
                SockRef::from(socket).send_to(transmit.contents, &transmit.destination.into()).map(drop)
            }
            #[cfg(feature = "simulation")]
            (DatagramSocket::Simulated(socket), _) => {
                socket.send_to(transmit.contents, transmit.destination, None)
            }
        };

        self.send_buffer.record(&result);
        result
    }

    /// Returns whether the most recent call of [`Self::try_send`] found no room.
    pub(super) fn is_full(&self) -> bool {
        self.send_buffer.is_full()
    }

    /// Waits until a full socket has room again.
    pub(super) async fn room(&self) -> io::Result<()> {
        if let Ok(socket) = self.socket()
            && let Some(system) = socket.as_system()
        {
            self.send_buffer.room(SockRef::from(system)).await?;
        }

        self.send_buffer.record(&Ok(()));
        Ok(())
    }

    /// Receives without waiting, and returns the number of buffers that were filled.
    pub(super) fn try_receive(
        &self,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> io::Result<usize> {
        let socket = self.socket()?;
        if let (Some(socket), Some(state)) = (socket.as_system(), &self.state) {
            return receive_batch(socket, state, buffers, metas);
        }

        let (Some(buffer), Some(meta)) = (buffers.first_mut(), metas.first_mut()) else { return Ok(0) };
        let (len, addr) = match &*socket {
            DatagramSocket::System(socket) => socket.try_recv_from(buffer)?,
            #[cfg(feature = "simulation")]
            DatagramSocket::Simulated(socket) => socket.try_recv_from(buffer)?,
        };
        *meta = RecvMeta { addr, len, stride: len, ..RecvMeta::default() };
        Ok(1)
    }

    pub(super) fn max_transmit_segments(&self) -> usize {
        match &self.state {
            Some(state) if !self.rejects_batches.load(Ordering::Relaxed) => state.max_gso_segments(),
            _ => 1,
        }
    }

    pub(super) fn max_receive_segments(&self) -> usize {
        self.state.as_ref().map_or(1, UdpSocketState::gro_segments)
    }

    pub(super) fn may_fragment(&self) -> bool {
        self.state.as_ref().is_none_or(UdpSocketState::may_fragment)
    }
}

impl fmt::Debug for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Family({})", self.local.lock())
    }
}

/// Receives several datagrams with one system call, and returns the number of filled buffers.
///
/// On Linux, `recvmmsg` only leaves buffers empty if it has run out of datagrams. Reporting this to
/// Tokio saves the second call that would otherwise follow each packet on a slow line.
fn receive_batch(
    socket: &UdpSocket,
    state: &UdpSocketState,
    buffers: &mut [IoSliceMut<'_>],
    metas: &mut [RecvMeta],
) -> io::Result<usize> {
    let mut count = 0;
    let result = socket.try_io(Interest::READABLE, || {
        count = state.recv(socket.into(), buffers, metas)?;

        let is_drained =
            cfg!(any(target_os = "linux", target_os = "android")) && count < buffers.len().min(BATCH_SIZE);
        if is_drained { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(count) }
    });

    if count > 0 { Ok(count) } else { result }
}

/// False if the kernel has no IPv6. A machine without an IPv6 network has the socket all the same: sending fails until there is
/// one.
pub(super) fn host_has_ipv6() -> bool {
    #[cfg(feature = "simulation")]
    if crate::simulation::current_host().is_some() {
        return false;
    }

    Socket::new(Domain::IPV6, Type::DGRAM, Some(Protocol::UDP)).is_ok()
}
