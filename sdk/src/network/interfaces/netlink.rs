//! Listens for address, link and route changes on Linux, using rtnetlink(7).

use std::io;
use std::net;
use std::os::fd::AsRawFd;

use nix::sys::socket::{AddressFamily, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, socket};
use tokio::net::UdpSocket;

/// Groups of linux/rtnetlink.h: links, and addresses and routes of both families.
const GROUPS: u32 = 0x1 | 0x10 | 0x40 | 0x100 | 0x400;
/// The messages are not read, so a longer one may be cut.
const BUFFER_LEN: usize = 256;
/// Messages taken in one turn; what is left counts as the next change.
const MAX_BATCH: usize = 1_024;

/// A netlink socket. tokio has no type for it; its UDP socket can receive from any socket of datagrams.
pub(super) struct Changes(UdpSocket);

impl Changes {
    pub(super) fn open() -> io::Result<Self> {
        let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
        let socket = socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute)?;
        bind(socket.as_raw_fd(), &NetlinkAddr::new(0, GROUPS))?;
        Ok(Self(UdpSocket::from_std(net::UdpSocket::from(socket))?))
    }

    /// Waits until something has changed. An error means that messages were lost, so there was a change too.
    pub(super) async fn wait(&self) {
        let _ = self.0.recv(&mut [0; BUFFER_LEN]).await;
    }

    /// Drops the messages that are waiting.
    pub(super) fn drain(&self) {
        for _ in 0..MAX_BATCH {
            match self.0.try_recv(&mut [0; BUFFER_LEN]) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Ok(_) | Err(_) => {}
            }
        }
    }
}
