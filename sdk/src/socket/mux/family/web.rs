//! A stub for pages, which have no UDP sockets. It behaves like a socket that has been closed.

use std::convert::Infallible;
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::SocketAddr;
use std::sync::Arc;

use quinn::udp::{RecvMeta, Transmit};

use super::replace::Fault;
use crate::network::datagram_socket::DatagramSocket;

/// The largest batch that quinn builds. Relay streams and data channels split batches again.
const MAX_TRANSMIT_SEGMENTS: usize = 10;

pub(crate) type BindError = Infallible;

#[derive(Debug)]
pub(super) struct Family;

impl Family {
    pub(super) fn bind(_: SocketAddr) -> Result<Self, BindError> {
        Ok(Self)
    }

    pub(super) fn local_addr(&self) -> Option<SocketAddr> {
        None
    }

    pub(super) fn socket(&self) -> io::Result<Arc<DatagramSocket>> {
        Err(ErrorKind::Unsupported.into())
    }

    pub(super) fn move_to_current_runtime(&self) -> io::Result<()> {
        Ok(())
    }

    pub(super) fn close(&self) {}

    pub(super) fn retire(&self, _: Fault) {}

    pub(super) fn reopen(&self, _: bool) -> Result<(), BindError> {
        Ok(())
    }

    pub(super) fn add_read_failures(&self, _: usize) -> usize {
        0
    }

    pub(super) fn clear_read_failures(&self) {}

    pub(super) fn try_send(&self, _: &Transmit<'_>) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    pub(super) fn is_full(&self) -> bool {
        false
    }

    pub(super) fn room(&self) -> impl Future<Output = io::Result<()>> {
        std::future::ready(Ok(()))
    }

    pub(super) fn try_receive(&self, _: &mut [IoSliceMut<'_>], _: &mut [RecvMeta]) -> io::Result<usize> {
        Err(ErrorKind::Unsupported.into())
    }

    pub(super) fn max_transmit_segments(&self) -> usize {
        MAX_TRANSMIT_SEGMENTS
    }

    pub(super) fn max_receive_segments(&self) -> usize {
        1
    }

    pub(super) fn may_fragment(&self) -> bool {
        true
    }
}

/// The browser decides whether IPv6 is used, so the node must not report it as missing.
pub(super) fn host_has_ipv6() -> bool {
    true
}
