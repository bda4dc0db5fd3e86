//! A UDP socket that cannot exist. The compiler removes all code that would use one.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

pub(crate) type SockRef<'a> = &'a UdpSocket;

#[derive(Debug)]
pub(crate) enum UdpSocket {}

impl UdpSocket {
    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match *self {}
    }

    pub(crate) async fn recv_from(&self, _: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match *self {}
    }

    pub(crate) fn poll_recv_ready(&self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match *self {}
    }
}
