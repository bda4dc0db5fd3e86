//! The datagrams of a connection: the application's messages, and the packets of flows (feature `webrtc`).
//!
//! A message of the application is sent unchanged. A flow's packet begins with [`mark::MARK`] and the flow's number. A message that
//! happens to begin with the mark is sent behind a mark and a zero. So flows cost nothing if they are not used, and a node
//! without the feature drops their packets.
//!
//! With the feature `webrtc` one task reads a connection's datagrams as soon as something reads any, and puts them into the
//! queues of their readers. A full queue drops its oldest packet, because a late packet is worth less than a new one.

use std::sync::Arc;

use bytes::Bytes;
use quinn::ConnectionError;

#[cfg(not(feature = "webrtc"))]
use mark::{APPLICATION, read};

#[cfg(feature = "webrtc")]
pub use flows::OpenError;
#[cfg(feature = "webrtc")]
pub(crate) use flows::{Flows, Queue};

#[cfg(feature = "webrtc")]
mod flows;
pub(crate) mod mark;
pub(crate) mod outgoing;
#[cfg(feature = "webrtc")]
pub(crate) mod packets;

/// Sends a datagram that the peer only acknowledges. False if the peer takes none, or the connection has ended.
pub(super) fn nudge(connection: &quinn::Connection) -> bool {
    connection.send_datagram(Bytes::from_static(&mark::NUDGE)).is_ok()
}

/// Reads a connection's datagrams for their owners.
#[derive(Debug)]
pub(crate) struct Datagrams {
    quic: Arc<quinn::Connection>,
    #[cfg(feature = "webrtc")]
    flows: Flows,
}

impl Datagrams {
    pub(crate) fn new(quic: Arc<quinn::Connection>) -> Self {
        Self {
            #[cfg(feature = "webrtc")]
            flows: Flows::default(),
            quic,
        }
    }

    /// The application's next message.
    ///
    /// # Errors
    /// If the connection has ended.
    #[cfg(not(feature = "webrtc"))]
    pub(crate) async fn read(&self) -> Result<Bytes, ConnectionError> {
        loop {
            if let (APPLICATION, message) = read(self.quic.read_datagram().await?) {
                return Ok(message);
            }
        }
    }

    /// The application's next message.
    ///
    /// # Errors
    /// If the connection has ended.
    #[cfg(feature = "webrtc")]
    pub(crate) async fn read(&self) -> Result<Bytes, ConnectionError> {
        let Ok(queue) = self.flows.plain(&self.quic) else {
            // There is no runtime, so the connection has ended too.
            return Err(ConnectionError::LocallyClosed);
        };
        let ended = || self.quic.close_reason().unwrap_or(ConnectionError::LocallyClosed);
        queue.next().await.ok_or_else(ended)
    }

    /// Opens a flow.
    ///
    /// # Errors
    /// [`OpenError`]
    #[cfg(feature = "webrtc")]
    pub(crate) fn open(&self, number: u8) -> Result<Arc<Queue>, OpenError> {
        self.flows.open(&self.quic, number)
    }

    /// Ends a flow at this side. Its packets are dropped from then on, and its reader is told.
    #[cfg(feature = "webrtc")]
    pub(crate) fn close(&self, number: u8) {
        self.flows.close(number);
    }
}
