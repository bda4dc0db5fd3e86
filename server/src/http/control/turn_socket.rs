//! TURN over WebSocket or HTTP long polling, for nodes that can only reach the HTTP port, possibly
//! through a proxy.
//!
//! The WebSocket uses the same path as the control channel, so it works through any proxy that
//! allows the control channel. Its binary messages carry the TURN-over-TCP byte stream, which may
//! be split across messages at any point. The relay authenticates the client and enforces limits
//! and timeouts.
//!
//! If the request includes [`SEED_RELAY_HEADER`], the client is connected to the relay on a seed
//! instead of the one on this server.

use std::future::ready;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::ws::{Message, WebSocketUpgrade};
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::response::Response;
use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _};
use meetpoint_io::ByteStream;
use meetpoint_proto::wire::{MAX_FRAME_BYTES, RELAY_SUBPROTOCOL, SEED_RELAY_HEADER};
use meetpoint_relay::{RelayHandle, StreamKind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::polling_sessions::PollingSessions;
use crate::http::App;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::seeds::relay_tunnel::{RelayTunnel, TunnelError};
use crate::util::clock::UnixMs;

/// The bytes that wait in each direction: one TLS record.
const BUFFER_BYTES: usize = 16 * 1024;
/// How long a client may leave a message unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The silence after which a client is gone. Nodes send pings, or empty requests.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// The relay to which a client's stream is connected.
pub(crate) enum Destination {
    Local(RelayHandle),
    Seed(RelayTunnel),
}

impl Destination {
    /// The relay that a request asks for.
    pub(crate) async fn of(app: &App, headers: &HeaderMap) -> Result<Self, Problem> {
        let Some(login) = headers.get(SEED_RELAY_HEADER) else {
            return Ok(Self::Local(app.stun.machines.clone()));
        };

        let tunnel = app.links.linker.open_tunnel(UnixMs::now(), login.to_str().unwrap_or_default());
        Box::pin(tunnel).await.map(Self::Seed).map_err(|error| {
            let code = match error {
                TunnelError::Unauthorized => ProblemCode::UnknownSeed,
                TunnelError::Full | TunnelError::Connect { .. } => ProblemCode::Overloaded,
            };
            Problem::new(code, error.to_string())
        })
    }
}

/// Whether a request for a WebSocket asks for the relay.
pub(crate) fn is_requested(headers: &HeaderMap) -> bool {
    headers.get(SEC_WEBSOCKET_PROTOCOL).is_some_and(|protocol| protocol == RELAY_SUBPROTOCOL)
}

/// Opens the WebSocket, and connects it to the relay.
pub(crate) fn open(upgrade: WebSocketUpgrade, relay: Destination, source: SocketAddr) -> Response {
    let upgrade = upgrade
        .protocols([RELAY_SUBPROTOCOL])
        .read_buffer_size(BUFFER_BYTES)
        .write_buffer_size(0)
        .max_write_buffer_size(4 * BUFFER_BYTES)
        .max_frame_size(MAX_FRAME_BYTES)
        .max_message_size(MAX_FRAME_BYTES);
    upgrade.on_upgrade(move |socket| async move {
        let (to_client, from_client) = socket.split();
        let to_client = to_client.with(|bytes| ready(Ok::<_, axum::Error>(Message::Binary(bytes))));
        let from_client =
            from_client.scan((), |(), message| ready(message.ok())).map(|message| match message {
                Message::Binary(bytes) => bytes,
                _ => Bytes::new(),
            });
        serve(relay, source, from_client, to_client).await;
    })
}

/// Starts a session by long polling, and answers with its token.
pub(crate) async fn open_polled(
    State(app): State<App>,
    Extension(sessions): Extension<PollingSessions>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
) -> Result<String, Problem> {
    let relay = Destination::of(&app, &headers).await?;

    // The session outlives this connection, whose port another client may get.
    let source = SocketAddr::new(source.ip(), 0);
    sessions.open(&app, |from_client, to_client| {
        let served = serve(relay, source, from_client, to_client);
        app.lifecycle.shutdown.clone().run_until_cancelled_owned(served)
    })
}

/// Copies between a client and the relay until either ends.
async fn serve(
    relay: Destination,
    source: SocketAddr,
    from_client: impl Stream<Item = Bytes> + Unpin,
    to_client: impl Sink<Bytes> + Unpin,
) -> Option<()> {
    match relay {
        Destination::Local(relay) => {
            let (near, far) = tokio::io::duplex(BUFFER_BYTES);
            relay.adopt(far, source, StreamKind::Tcp).await;
            copy(near, from_client, to_client).await
        }
        Destination::Seed(mut tunnel) => copy(&mut tunnel.stream, from_client, to_client).await,
    }
}

async fn copy(
    relay: impl ByteStream,
    mut from_client: impl Stream<Item = Bytes> + Unpin,
    mut to_client: impl Sink<Bytes> + Unpin,
) -> Option<()> {
    let (mut from_relay, mut to_relay) = tokio::io::split(relay);
    let upstream = async {
        loop {
            let bytes = timeout(SILENCE_TIMEOUT, from_client.next()).await.ok()??;
            to_relay.write_all(&bytes).await.ok()?;
            to_relay.flush().await.ok()?;
        }
    };
    let downstream = async {
        loop {
            let mut bytes = Vec::with_capacity(BUFFER_BYTES);
            from_relay.read_buf(&mut bytes).await.ok().filter(|len| *len > 0)?;
            timeout(WRITE_TIMEOUT, to_client.send(bytes.into())).await.ok()?.ok()?;
        }
    };
    tokio::select! {
        end = upstream => end,
        end = downstream => end,
    }
}
