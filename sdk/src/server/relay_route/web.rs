//! Opens a page's byte stream to a relay.
//!
//! The server's own relay shares the [control channel's socket](crate::network::server_socket). For
//! any other relay, the page opens a second WebSocket, which the server forwards.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_agent::StreamTransport;
use meetpoint_io::frame_queue::MAX_BATCH_BYTES;
use meetpoint_io::time::timeout;
use meetpoint_io::web::{Message, WebSocket};
use meetpoint_proto::wire::{RELAY_SUBPROTOCOL, StunAccess, relay_login_subprotocol};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use super::stream::{ClosesConnections, OpenOptions, open_websocket};
use crate::network::server_socket::ServerSocket;

/// A separate socket is closed after this much silence, which is three of the server's keepalives.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct RelayRoute {
    options: OpenOptions,
    /// Selects the relay, unless it is the server's own.
    login: Option<String>,
}

impl RelayRoute {
    /// Returns `None` if a page cannot use the transport.
    pub(crate) fn new(
        control: &OpenOptions,
        relay: &StunAccess,
        _to: SocketAddr,
        transport: StreamTransport,
        _polling: Option<ClosesConnections>,
    ) -> Option<Self> {
        let login = match (transport, &relay.seed) {
            (StreamTransport::HttpPort, _) => None,
            (StreamTransport::ViaServer, Some(seed)) => {
                Some(format!("{seed} {} {}", relay.username, relay.password))
            }
            _ => return None,
        };
        Some(Self { options: control.clone(), login })
    }

    /// Returns the stream, and a future that must be polled for as long as the stream is used.
    pub(crate) async fn open(&self) -> io::Result<(DuplexStream, BoxFuture<'static, Option<()>>)> {
        let (near, far) = tokio::io::duplex(MAX_BATCH_BYTES);
        let Some(login) = &self.login else {
            let socket = self.options.egress.server_socket.lock().upgrade();
            return Ok((near, copy_shared(socket.ok_or(io::ErrorKind::NotConnected)?, far).boxed()));
        };

        // A page cannot set headers, so the login is sent as a subprotocol.
        let protocols = [RELAY_SUBPROTOCOL, &relay_login_subprotocol(login)];
        let socket = open_websocket(&self.options, "?seed", &protocols).await.map_err(io::Error::other)?;
        Ok((near, copy_separate(socket, far).boxed()))
    }
}

/// Copies between the node and a stream on the control channel's socket, until either closes.
async fn copy_shared(socket: Arc<ServerSocket>, node: DuplexStream) -> Option<()> {
    let (to_relay, mut from_relay) = socket.open_stream();
    let (mut from_node, mut to_node) = tokio::io::split(node);

    let downstream = async {
        loop {
            to_node.write_all(&from_relay.recv().await?).await.ok()?;
        }
    };
    let upstream = async {
        let mut piece = Vec::with_capacity(MAX_BATCH_BYTES);
        while from_node.read_buf(&mut piece).await.ok()? > 0 && to_relay.send(&piece).await {
            piece.clear();
        }
        None
    };

    tokio::select! {
        end = upstream => end,
        end = downstream => end,
    }
}

/// Copies between the node and a separate socket, until either closes.
async fn copy_separate(socket: WebSocket, node: DuplexStream) -> Option<()> {
    let (mut from_node, mut to_node) = tokio::io::split(node);

    let downstream = async {
        while let Message::Binary(piece) = timeout(SILENCE_TIMEOUT, socket.recv()).await.ok()?? {
            // Responding to the server's keepalives needs no timer, so it works in a hidden tab.
            if piece.is_empty() && !socket.send_binary(&[]) {
                break;
            }
            to_node.write_all(&piece).await.ok()?;
        }
        None
    };
    let upstream = async {
        let mut piece = Vec::with_capacity(MAX_BATCH_BYTES);
        while from_node.read_buf(&mut piece).await.ok()? > 0 && socket.send_binary(&piece) {
            piece.clear();
            socket.drained().await;
        }
        None
    };

    tokio::select! {
        end = upstream => end,
        end = downstream => end,
    }
}
