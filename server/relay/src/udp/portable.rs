//! Portable socket I/O for Windows and macOS, using one system call per datagram.
//!
//! This implementation cannot receive ICMP errors for relayed datagrams, control fragmentation, or
//! select the source address on a wildcard socket. These features are Linux-only, because other
//! platforms do not expose the necessary APIs to unprivileged processes.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use mio::{Events, Interest, Poll, Token};
use tracing::trace;

use super::socket_types::{
    IcmpError, MAX_DATAGRAM_BYTES, MAX_DATAGRAMS_PER_CALL, MAX_EVENTS_PER_POLL, Packet, Ready, SocketKind,
};

/// Reports sockets for as long as they have something to read.
pub(super) struct Poller {
    poll: Poll,
    events: Events,
    /// A second handle of each socket, because mio has to own what it watches.
    watched: HashMap<Token, mio::net::UdpSocket>,
}

impl Poller {
    /// A poller that reports `wakeup` under `token`.
    pub(super) fn new(wakeup: &Wakeup, token: u64) -> io::Result<Self> {
        let events = Events::with_capacity(MAX_EVENTS_PER_POLL);
        let mut poller = Self { poll: Poll::new()?, events, watched: HashMap::new() };
        poller.watch(&wakeup.0, token)?;
        Ok(poller)
    }

    /// Also makes the socket non-blocking.
    pub(super) fn watch(&mut self, socket: &UdpSocket, token: u64) -> io::Result<()> {
        socket.set_nonblocking(true)?;
        let (mut handle, token) = (mio::net::UdpSocket::from_std(socket.try_clone()?), Token(token as usize));
        self.poll.registry().register(&mut handle, token, Interest::READABLE)?;
        self.watched.insert(token, handle);
        Ok(())
    }

    pub(super) fn unwatch(&mut self, _socket: &UdpSocket, token: u64) {
        if let Some(mut handle) = self.watched.remove(&Token(token as usize)) {
            // Closing the handle has the same effect.
            let _ = self.poll.registry().deregister(&mut handle);
        }
    }

    /// Waits until sockets are ready, and adds them to `ready`.
    pub(super) fn wait(&mut self, ready: &mut Vec<Ready>, timeout: Duration) -> io::Result<()> {
        // mio reports a socket once. Registering it anew makes it report the datagrams that the last round has left.
        for event in &self.events {
            if let Some(handle) = self.watched.get_mut(&event.token()) {
                self.poll.registry().reregister(handle, event.token(), Interest::READABLE)?;
            }
        }
        self.poll.poll(&mut self.events, Some(timeout))?;
        ready.extend(
            self.events.iter().map(|event| Ready { token: event.token().0 as u64, has_errors: false }),
        );
        Ok(())
    }
}

/// Ends the wait of a [`Poller`] from another thread: a loopback socket that is connected to itself. It stays ready until it is reset.
#[derive(Debug)]
pub(super) struct Wakeup(UdpSocket);

impl Wakeup {
    pub(super) fn new() -> io::Result<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.connect(socket.local_addr()?)?;
        socket.set_nonblocking(true)?;
        Ok(Self(socket))
    }

    pub(super) fn wake(&self) {
        // This fails only if the socket is full, and then the thread is awake.
        let _ = self.0.send(&[0]);
    }

    pub(super) fn reset(&self) {
        while self.0.recv(&mut [0]).is_ok() {}
    }
}

/// The buffer for a received datagram.
pub(super) struct Receiver(Box<[u8]>);

impl Receiver {
    pub(super) fn new() -> Self {
        Self(vec![0; MAX_DATAGRAM_BYTES].into())
    }

    /// Calls `take` for each waiting datagram, up to a limit, with its source and its payload. Returns the number of datagrams.
    ///
    /// # Errors
    /// The socket's pending error: Windows reports a peer's "port unreachable" in this way. The socket does not report it again.
    pub(super) fn receive(
        &mut self,
        socket: &UdpSocket,
        _kind: SocketKind,
        mut take: impl FnMut(Option<IpAddr>, SocketAddr, &[u8]),
    ) -> io::Result<usize> {
        for count in 0..MAX_DATAGRAMS_PER_CALL {
            if self.receive_one(socket, &mut take)? == 0 {
                return Ok(count);
            }
        }
        Ok(MAX_DATAGRAMS_PER_CALL)
    }

    /// Like [`Self::receive`], but for one datagram.
    pub(super) fn receive_one(
        &mut self,
        socket: &UdpSocket,
        take: impl FnOnce(Option<IpAddr>, SocketAddr, &[u8]),
    ) -> io::Result<usize> {
        match socket.recv_from(&mut self.0) {
            Ok((len, source)) => take(None, source, &self.0[..len]),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(0),
            Err(error) => return Err(error),
        }
        Ok(1)
    }
}

/// Sends datagrams one by one.
pub(super) struct Sender;

impl Sender {
    pub(super) fn new() -> Self {
        Self
    }

    /// Sends the packets of one socket.
    pub(super) fn send(
        &mut self,
        socket: &UdpSocket,
        _local: Option<IpAddr>,
        arena: &[u8],
        group: &[Packet],
    ) {
        for packet in group {
            if let Err(error) = socket.send_to(&arena[packet.start..packet.start + packet.len], packet.to) {
                trace!(%error, "failed to send datagram");
            }
        }
    }
}

/// Fails with `WouldBlock`, as for an empty error queue.
pub(super) fn next_error(_socket: &UdpSocket) -> io::Result<Option<IcmpError>> {
    Err(io::ErrorKind::WouldBlock.into())
}

pub(super) fn ask_for_errors(_socket: &UdpSocket, _is_ipv6: bool) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Succeeds for datagrams that may be fragmented, which is the default.
pub(super) fn set_dont_fragment(_socket: &UdpSocket, _is_ipv6: bool, dont_fragment: bool) -> io::Result<()> {
    if dont_fragment { Err(io::ErrorKind::Unsupported.into()) } else { Ok(()) }
}
