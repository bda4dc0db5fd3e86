//! Multiplexes application datagrams and WebRTC flows over a connection's QUIC datagrams.
//!
//! Application datagrams are normally sent unchanged. A *flow* is a separate channel for WebRTC
//! packets (`webrtc` feature). Flow packets are prefixed with a marker ([`mark::MARK`]) and the
//! flow number. If an application datagram happens to start with the marker, it is escaped by
//! prepending the marker and a zero. This way, flows add no overhead for applications that do not
//! use them. A node built without the feature drops flow packets.
//!
//! With the `webrtc` feature, the first read starts a task that receives all of the connection's
//! datagrams and dispatches them to per-reader queues. A full queue drops its oldest packet,
//! because recent packets are more useful than late ones.

use std::sync::Arc;

use bytes::Bytes;
use quinn::ConnectionError;

pub(crate) use backlog::Backlog;
#[cfg(not(feature = "webrtc"))]
use mark::{APPLICATION, read};

#[cfg(feature = "webrtc")]
pub use flows::OpenError;
#[cfg(feature = "webrtc")]
pub(crate) use flows::{Flows, Queue};

mod backlog;
#[cfg(feature = "webrtc")]
mod flows;
pub(crate) mod mark;
pub(crate) mod outgoing;
#[cfg(feature = "webrtc")]
pub(crate) mod packets;

/// Sends a datagram that the peer only acknowledges. False if the peer takes none, or the connection has ended.
pub(crate) fn nudge(connection: &quinn::Connection) -> bool {
    connection.send_datagram(Bytes::from_static(&mark::NUDGE)).is_ok()
}

/// Reads a connection's datagrams for their owners.
#[derive(Debug)]
pub(crate) struct Datagrams {
    pub(crate) backlog: Arc<Backlog>,
    #[cfg(feature = "webrtc")]
    flows: Flows,
}

impl Datagrams {
    pub(crate) fn new(quic: Arc<quinn::Connection>) -> Self {
        Self {
            #[cfg(feature = "webrtc")]
            flows: Flows::default(),
            backlog: Arc::new(Backlog::new(quic)),
        }
    }

    /// The application's next message.
    ///
    /// # Errors
    /// If the connection has ended.
    #[cfg(not(feature = "webrtc"))]
    pub(crate) async fn read(&self) -> Result<Bytes, ConnectionError> {
        loop {
            if let (APPLICATION, message) = read(self.backlog.read().await?) {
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
        let Ok(queue) = self.flows.plain(&self.backlog) else {
            // There is no runtime, so the connection has ended too.
            return Err(ConnectionError::LocallyClosed);
        };
        let ended = || self.backlog.quic.close_reason().unwrap_or(ConnectionError::LocallyClosed);
        queue.next().await.ok_or_else(ended)
    }

    /// Opens a flow.
    ///
    /// # Errors
    /// [`OpenError`]
    #[cfg(feature = "webrtc")]
    pub(crate) fn open(&self, number: u8) -> Result<Arc<Queue>, OpenError> {
        self.flows.open(&self.backlog, number)
    }

    /// Ends a flow at this side. Its packets are dropped from then on, and its reader is told.
    #[cfg(feature = "webrtc")]
    pub(crate) fn close(&self, number: u8) {
        self.flows.close(number);
    }
}
