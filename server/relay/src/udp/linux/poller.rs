//! Waits for socket readiness using `epoll`, and for wakeups from other threads using an eventfd.

use std::io;
use std::net::UdpSocket;
use std::time::Duration;

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::{EfdFlags, EventFd};

use crate::udp::socket_types::{MAX_EVENTS_PER_POLL, Ready};

/// Reports sockets for as long as they have something to read.
pub(in crate::udp) struct Poller {
    epoll: Epoll,
    events: Vec<EpollEvent>,
}

impl Poller {
    /// A poller that reports `wakeup` under `token`.
    pub(in crate::udp) fn new(wakeup: &Wakeup, token: u64) -> io::Result<Self> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        epoll.add(&wakeup.0, EpollEvent::new(EpollFlags::EPOLLIN, token))?;
        Ok(Self { epoll, events: vec![EpollEvent::empty(); MAX_EVENTS_PER_POLL] })
    }

    pub(in crate::udp) fn watch(&mut self, socket: &UdpSocket, token: u64) -> io::Result<()> {
        // Polling a blocking socket is slower, because the kernel validates its first datagram.
        socket.set_nonblocking(true)?;
        Ok(self.epoll.add(socket, EpollEvent::new(EpollFlags::EPOLLIN, token))?)
    }

    pub(in crate::udp) fn unwatch(&mut self, socket: &UdpSocket, _token: u64) {
        // This fails only for a socket that is not watched.
        let _ = self.epoll.delete(socket);
    }

    /// Waits until sockets are ready, and adds them to `ready`.
    pub(in crate::udp) fn wait(&mut self, ready: &mut Vec<Ready>, timeout: Duration) -> io::Result<()> {
        // Rounded up, because a timer that is too early would be checked again at once.
        let timeout_ms = u16::try_from(timeout.as_nanos().div_ceil(1_000_000)).unwrap_or(u16::MAX);
        let count = self.epoll.wait(&mut self.events, EpollTimeout::from(timeout_ms))?;
        ready.extend(self.events[..count].iter().map(|event| Ready {
            token: event.data(),
            has_errors: event.events().contains(EpollFlags::EPOLLERR),
        }));
        Ok(())
    }
}

/// Ends the wait of a [`Poller`] from another thread. It stays ready until it is reset.
#[derive(Debug)]
pub(in crate::udp) struct Wakeup(EventFd);

impl Wakeup {
    pub(in crate::udp) fn new() -> io::Result<Self> {
        Ok(Self(EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?))
    }

    pub(in crate::udp) fn wake(&self) {
        // This fails only if the counter would overflow, and then the thread is awake.
        let _ = self.0.write(1);
    }

    pub(in crate::udp) fn reset(&self) {
        // This fails only if the counter is zero already.
        let _ = self.0.read();
    }
}
