//! Passes a socket's descriptor with a request between two processes of one user (`SCM_RIGHTS`, see unix(7)).

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use meetpoint_io::local::Stream;
use nix::unistd::Uid;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use tokio::io::Interest;
use tokio::net::{TcpListener, UdpSocket};

use super::Request;
use crate::addons::reach::port::Listener;

/// Longest request: several times the names of a node and an offer. A message this short arrives in one piece.
const MAX_LEN: usize = 4 << 10;

/// Whether a command runs as root, as this process's user, or as the socket's owner: they differ if root runs `up` in another user's home.
pub(in crate::addons::reach) fn is_own(command: &Stream, socket: &Path) -> bool {
    let own = Uid::effective().as_raw();
    let owner = socket.metadata().map_or(own, |socket| socket.uid());
    command.peer_cred().is_ok_and(|peer| [0, owner, own].contains(&peer.uid()))
}

/// Sends a request with one end of a new connection, and returns the other end.
pub(in crate::addons::reach) async fn send_with_stream(
    control: &mut Stream,
    request: Request,
) -> io::Result<Stream> {
    let (ours, theirs) = Stream::pair()?;
    send(control, &request, theirs.as_fd()).await?;
    // macOS may close a socket that is on its way and has no other descriptor. So this one stays until `up` has answered, or ended.
    tokio::select! {
        () = has_input(control) => {}
        () = has_input(&ours) => {}
    }
    Ok(ours)
}

/// Waits until a read would return, and reads nothing.
async fn has_input(stream: &Stream) {
    // The result is ignored: the caller's read reports the error or the end of the stream.
    let _ = stream
        .async_io(Interest::READABLE, || Ok(rustix::net::recv(stream, &mut [0], RecvFlags::PEEK)?))
        .await;
}

/// A port of a command, while `meetpoint up` serves it. Both processes have its socket.
pub(in crate::addons::reach) struct LentListener(Listener);

impl LentListener {
    pub(in crate::addons::reach) fn new(listener: Listener) -> io::Result<Self> {
        Ok(Self(listener))
    }

    pub(in crate::addons::reach) async fn send(
        &self,
        control: &mut Stream,
        request: Request,
    ) -> io::Result<()> {
        let socket = match &self.0 {
            Listener::Tcp(listener) => listener.as_fd(),
            Listener::Udp(socket) => socket.as_fd(),
        };
        send(control, &request, socket).await
    }

    pub(in crate::addons::reach) async fn take_back(self) -> io::Result<Listener> {
        Ok(self.0)
    }
}

/// The socket that came with a request.
pub(in crate::addons::reach) struct Attachment(OwnedFd);

impl Attachment {
    pub(in crate::addons::reach) async fn into_stream(self) -> io::Result<Stream> {
        Stream::from_std(self.into_nonblocking()?.into())
    }

    pub(in crate::addons::reach) async fn into_listener(self) -> io::Result<Listener> {
        let socket = self.into_nonblocking()?;
        if socket.r#type()? == socket2::Type::DGRAM {
            UdpSocket::from_std(socket.into()).map(Listener::Udp)
        } else {
            TcpListener::from_std(socket.into()).map(Listener::Tcp)
        }
    }

    fn into_nonblocking(self) -> io::Result<socket2::Socket> {
        let socket = socket2::Socket::from(self.0);
        socket.set_nonblocking(true)?;
        Ok(socket)
    }
}

async fn send(stream: &Stream, request: &Request, socket: BorrowedFd<'_>) -> io::Result<()> {
    let text = serde_json::to_vec(request)?;
    let sent = stream.async_io(Interest::WRITABLE, || {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut rights = SendAncillaryBuffer::new(&mut space);
        let sockets = [socket];
        rights.push(SendAncillaryMessage::ScmRights(&sockets));
        Ok(sendmsg(stream, &[IoSlice::new(&text)], &mut rights, SendFlags::empty())?)
    });
    if sent.await? == text.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
}

pub(in crate::addons::reach) async fn receive(stream: &mut Stream) -> io::Result<(Request, Attachment)> {
    let received = stream.async_io(Interest::READABLE, || {
        let mut text = vec![0; MAX_LEN];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut rights = RecvAncillaryBuffer::new(&mut space);
        let got = recvmsg(&*stream, &mut [IoSliceMut::new(&mut text)], &mut rights, RecvFlags::empty())?;
        text.truncate(got.bytes);
        let socket = rights.drain().find_map(|message| match message {
            RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
            _ => None,
        });
        Ok((text, socket))
    });
    let (text, socket) = received.await?;
    let socket = socket.ok_or(io::ErrorKind::InvalidData)?;
    // macOS has no flag for this in `recvmsg`.
    fcntl_setfd(&socket, FdFlags::CLOEXEC)?;
    Ok((serde_json::from_slice(&text)?, Attachment(socket)))
}
