//! Runs WebRTC protocols over a Meetpoint connection.
//!
//! [`Connection::webrtc`] returns a [`WebRtcConn`], which implements the [`Conn`] trait from
//! `webrtc-util`. You can use it as the transport for crates from the webrtc-rs project, such as
//! `webrtc-sctp`, `webrtc-data` and `dtls`. They do not need ICE or TURN, because Meetpoint has
//! already established a path to the peer.
//!
//! This module requires the `webrtc` feature.
//!
//! # Examples
//!
//! ```no_run
//! # async fn example(connection: meetpoint::Connection)
//! # -> Result<(), Box<dyn std::error::Error>> {
//! use std::sync::Arc;
//!
//! use meetpoint::webrtc::{Conn, FlowId, MAX_PACKET_LEN};
//!
//! // Both peers open the same flow. One acts as the client, and the other as the server.
//! let conn: Arc<dyn Conn + Send + Sync> = Arc::new(connection.webrtc(FlowId::FIRST)?);
//! conn.send(b"a packet").await?;
//!
//! let mut packet = vec![0; MAX_PACKET_LEN];
//! let len = conn.recv(&mut packet).await?;
//! println!("received {len} bytes from {:?}", conn.remote_addr());
//! # Ok(())
//! # }
//! ```
//!
//! # Packets
//!
//! Packets are sent in QUIC datagrams. Like UDP packets, they may be lost or arrive out of order.
//! They are already encrypted and authenticated, so SCTP does not need DTLS, which would only
//! encrypt them a second time.
//!
//! A packet that does not fit in one datagram is split into fragments. This happens even at SCTP's
//! default packet size of 1,191 bytes. If any fragment is lost, the whole packet is lost. Sending a
//! packet larger than [`MAX_PACKET_LEN`] fails with `ErrPacketTooBig`. If the path is congested,
//! sending waits for space in the queue.
//!
//! # Flows
//!
//! A connection can carry several independent flows of packets, each identified by a [`FlowId`].
//! Flows are separate from the datagrams that you send with [`Connection::send_datagram`]. Packets
//! that arrive before the flow has been opened locally are dropped, just like UDP packets sent to
//! an unbound port.
//!
//! # Addresses
//!
//! The path to the peer can change at any time without affecting the WebRTC stack. For this reason,
//! a flow does not report real network addresses. Its local and remote addresses are unique local
//! IPv6 addresses (RFC 4193) derived from the node IDs. They serve only as identifiers, and no
//! packets are sent to them.

use std::any::Any;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU8;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use quinn::SendDatagramError;
use webrtc_util::Error;

use super::connection::Connection;
use crate::quic::datagrams::{Queue, packets};
use crate::socket::paths::SyntheticAddr;

pub use crate::quic::datagrams::OpenError;
pub use crate::quic::datagrams::packets::MAX_PACKET_LEN;
pub use webrtc_util::Conn;

/// Identifies a flow within a connection. Both peers must use the same ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FlowId(NonZeroU8);

impl FlowId {
    /// The flow with ID 1, for applications that need only one flow.
    pub const FIRST: Self = Self(NonZeroU8::MIN);

    /// Creates a flow ID from a number between 1 and 255.
    #[must_use]
    pub const fn new(number: NonZeroU8) -> Self {
        Self(number)
    }
}

impl fmt::Display for FlowId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Connection {
    /// Opens a flow of packets that WebRTC protocols can use as their transport.
    ///
    /// The flow is closed when you call [`Conn::close`] or drop the returned value. After that, its
    /// ID can be reused. See the [`webrtc`](crate::webrtc) module for details.
    ///
    /// Requires the `webrtc` feature.
    ///
    /// # Errors
    ///
    /// - [`OpenError::Taken`] if this flow is already open on this side of the connection.
    /// - [`OpenError::NoDatagrams`] if the peer does not support datagrams.
    /// - [`OpenError::NoRuntime`] if called outside of a Tokio runtime.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn example(connection: meetpoint::Connection)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use meetpoint::webrtc::{Conn, FlowId};
    ///
    /// let conn = connection.webrtc(FlowId::FIRST)?;
    /// conn.send(b"a packet").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn webrtc(&self, flow: FlowId) -> Result<WebRtcConn, OpenError> {
        let queue = self.state().incoming.open(flow.0.get())?;
        Ok(WebRtcConn { flow, connection: self.clone(), queue, sent: AtomicU32::new(0) })
    }
}

/// A flow of packets to a peer, which implements the [`Conn`] trait from `webrtc-util`.
///
/// Created by [`Connection::webrtc`].
#[derive(Debug)]
pub struct WebRtcConn {
    flow: FlowId,
    connection: Connection,
    queue: Arc<Queue>,
    /// The sequence number of the next packet, which the peer uses to reassemble fragments.
    sent: AtomicU32,
}

impl WebRtcConn {
    /// Returns the underlying connection.
    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    fn remote(&self) -> SocketAddr {
        SyntheticAddr::of(&self.connection.peer()).socket_addr()
    }

    fn check(&self, target: SocketAddr) -> Result<(), Error> {
        if target == self.remote() {
            return Ok(());
        }
        let text = format!("cannot send to {target}: this flow is connected to {}", self.remote());
        Err(io::Error::new(io::ErrorKind::InvalidInput, text).into())
    }

    /// Closes the local side of the flow. The connection stays open.
    fn end(&self) {
        // After `close`, the ID may have been reused by another flow.
        if !self.queue.is_closed() {
            self.connection.state().incoming.close(self.flow.0.get());
        }
    }

    /// Returns the error to report once the flow is closed.
    fn ended(&self) -> Error {
        match self.connection.close_reason() {
            Some(reason) => io::Error::new(io::ErrorKind::ConnectionAborted, reason).into(),
            None => Error::ErrUseClosedNetworkConn,
        }
    }
}

impl Drop for WebRtcConn {
    fn drop(&mut self) {
        self.end();
    }
}

#[async_trait]
impl Conn for WebRtcConn {
    /// Returns an error unless `addr` is the peer's address. A flow is always connected to its
    /// peer.
    async fn connect(&self, addr: SocketAddr) -> Result<(), Error> {
        self.check(addr)
    }

    /// Waits for the next packet and copies it into `buf`.
    ///
    /// If `buf` is too small, the packet is discarded and `ErrBufferShort` is returned. This method
    /// is cancel safe.
    async fn recv(&self, buf: &mut [u8]) -> Result<usize, Error> {
        let packet = self.queue.next().await.ok_or_else(|| self.ended())?;
        buf.get_mut(..packet.len()).ok_or(Error::ErrBufferShort)?.copy_from_slice(&packet);
        Ok(packet.len())
    }

    async fn recv_from(&self, buf: &mut [u8]) -> Result<(usize, SocketAddr), Error> {
        Ok((self.recv(buf).await?, self.remote()))
    }

    /// Sends one packet, first waiting for space in the send queue if the path is congested.
    async fn send(&self, buf: &[u8]) -> Result<usize, Error> {
        if self.queue.is_closed() {
            return Err(self.ended());
        }
        let state = self.connection.state();
        state.outgoing.drain_to(crate::quic::DATAGRAM_BUFFER_LEN / 2).await;
        let room = crate::quic::max_datagram_len(&state.quic).ok_or(Error::ErrPacketTooBig)?;
        let number = self.sent.fetch_add(1, Ordering::Relaxed);
        let parts = packets::parts(self.flow.0.get(), number, buf, room).ok_or(Error::ErrPacketTooBig)?;
        for part in parts {
            state.outgoing.send(part).map_err(|error| match error {
                SendDatagramError::TooLarge => Error::ErrPacketTooBig,
                error => io::Error::new(io::ErrorKind::ConnectionAborted, error).into(),
            })?;
        }
        Ok(buf.len())
    }

    async fn send_to(&self, buf: &[u8], target: SocketAddr) -> Result<usize, Error> {
        self.check(target)?;
        self.send(buf).await
    }

    /// Returns the synthetic address that identifies this node.
    fn local_addr(&self) -> Result<SocketAddr, Error> {
        Ok(SyntheticAddr::of(&self.connection.local()).socket_addr())
    }

    /// Returns the synthetic address that identifies the peer.
    fn remote_addr(&self) -> Option<SocketAddr> {
        Some(self.remote())
    }

    async fn close(&self) -> Result<(), Error> {
        self.end();
        Ok(())
    }

    fn as_any(&self) -> &(dyn Any + Send + Sync) {
        self
    }
}
