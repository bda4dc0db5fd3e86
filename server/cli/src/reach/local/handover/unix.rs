//! A request with the descriptor of a socket, between two processes of one user (`SCM_RIGHTS`, see unix(7)).

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use tokio::io::Interest;
use tokio::net::UnixStream;

use super::Request;

/// Longest request: several times the names of a node and an offer. A message this short arrives in one piece.
const MAX_LEN: usize = 4 << 10;

pub(super) async fn send(stream: &UnixStream, request: &Request, socket: BorrowedFd<'_>) -> io::Result<()> {
    let text = serde_json::to_vec(request)?;
    let sent = stream.async_io(Interest::WRITABLE, || {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut rights = SendAncillaryBuffer::new(&mut space);
        let sockets = [socket];
        rights.push(SendAncillaryMessage::ScmRights(&sockets));
        Ok(sendmsg(stream, &[IoSlice::new(&text)], &mut rights, SendFlags::NOSIGNAL)?)
    });
    if sent.await? == text.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
}

pub(super) async fn receive(stream: &UnixStream) -> io::Result<(Request, OwnedFd)> {
    let received = stream.async_io(Interest::READABLE, || {
        let mut text = vec![0; MAX_LEN];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut rights = RecvAncillaryBuffer::new(&mut space);
        let got = recvmsg(stream, &mut [IoSliceMut::new(&mut text)], &mut rights, RecvFlags::CMSG_CLOEXEC)?;
        text.truncate(got.bytes);
        let socket = rights.drain().find_map(|message| match message {
            RecvAncillaryMessage::ScmRights(mut sockets) => sockets.next(),
            _ => None,
        });
        Ok((text, socket))
    });
    let (text, socket) = received.await?;
    Ok((serde_json::from_slice(&text)?, socket.ok_or(io::ErrorKind::InvalidData)?))
}
