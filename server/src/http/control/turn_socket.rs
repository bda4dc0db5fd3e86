//! TURN over WebSocket or HTTP long polling, for nodes that can only reach the HTTP port, possibly
//! through a proxy.
//!
//! The WebSocket uses the same path as the control channel, so it works through any proxy that
//! allows the control channel. Its binary messages carry the TURN-over-TCP byte stream, which may
//! be split across messages at any point. The relay authenticates the client and enforces limits
//! and timeouts.
//!
//! If the request includes [`SEED_RELAY_HEADER`], the client is connected to the relay on a seed
//! or to the member relay instead. A page sends the same value as a subprotocol.

use std::future::ready;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::ws::{CloseFrame, Message, WebSocketUpgrade, close_code};
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use axum::response::Response;
use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _};
use meetpoint_io::ByteStream;
use meetpoint_proto::wire::{MAX_FRAME_BYTES, RELAY_SUBPROTOCOL, SEED_RELAY_HEADER, parse_relay_login};
use meetpoint_relay::{RelayHandle, STALL_TIMEOUT, StreamKind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::polling_sessions::PollingSessions;
use crate::http::App;
use crate::http::middleware::problem::{Problem, ProblemCode};
use crate::seeds::relay_tunnel::{RelayTunnel, TunnelError};
use crate::util::clock::UnixMs;
use crate::util::header_list;

/// The bytes that wait in each direction: one TLS record.
pub(super) const BUFFER_BYTES: usize = 16 * 1024;
/// The silence after which a client is gone. Nodes send pings, or empty requests.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval of the empty messages that a page responds to. A page cannot send pings, and its
/// timers are throttled while its tab is hidden.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(20);
/// How long sending the WebSocket close frame may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// An open connection to the relay that serves a client.
pub(crate) enum Destination {
    Local(DuplexStream),
    Seed(RelayTunnel),
}

impl Destination {
    /// Connects to this server's relay. This precedes the HTTP response, so that a client that
    /// exceeds a limit learns the reason.
    pub(crate) async fn local(relay: &RelayHandle, source: SocketAddr) -> Result<Self, Problem> {
        if !relay.serves_http() {
            let reason =
                "TURN is disabled on the HTTP port (--relay-no-http); connect to a TURN port instead";
            return Err(Problem::new(ProblemCode::RelayOff, reason));
        }

        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        let admission = relay.adopt(far, source, StreamKind::Tcp).await;

        let reason = match admission.await {
            Ok(Ok(())) => return Ok(Self::Local(near)),
            Ok(Err(limit)) => format!("{limit}; close unused connections or try again later"),
            Err(_) => "the relay is shutting down; try again later".to_owned(),
        };
        Err(Problem::new(ProblemCode::Overloaded, reason))
    }

    /// Connects to the relay that a request selects.
    pub(crate) async fn of(app: &App, headers: &HeaderMap, source: SocketAddr) -> Result<Self, Problem> {
        let header =
            headers.get(SEED_RELAY_HEADER).map(|login| login.to_str().unwrap_or_default().to_owned());
        let Some(login) = header.or_else(|| page_login(headers)) else {
            return Self::local(&app.stun.machines, source).await;
        };
        if let Some(relay) = app.links.linker.sites.member_relay.authorize(&login) {
            return Self::local(&relay, source).await;
        }

        let tunnel = app.links.linker.open_tunnel(UnixMs::now(), &login);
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
    header_list::elements(headers, "sec-websocket-protocol").any(|protocol| protocol == RELAY_SUBPROTOCOL)
}

fn page_login(headers: &HeaderMap) -> Option<String> {
    header_list::elements(headers, "sec-websocket-protocol").find_map(parse_relay_login)
}

/// Opens the WebSocket, and connects it to the relay.
pub(crate) fn open(upgrade: WebSocketUpgrade, relay: Destination, headers: &HeaderMap) -> Response {
    let is_page = page_login(headers).is_some();
    let upgrade = upgrade
        .protocols([RELAY_SUBPROTOCOL])
        .read_buffer_size(BUFFER_BYTES)
        .write_buffer_size(0)
        .max_write_buffer_size(4 * BUFFER_BYTES)
        .max_frame_size(MAX_FRAME_BYTES)
        .max_message_size(MAX_FRAME_BYTES);
    upgrade.on_upgrade(move |socket| async move {
        let (mut sink, from_client) = socket.split();
        let to_client = (&mut sink).with(|bytes| ready(Ok::<_, axum::Error>(Message::Binary(bytes))));
        let from_client =
            from_client.scan((), |(), message| ready(message.ok())).map(|message| match message {
                Message::Binary(bytes) => bytes,
                _ => Bytes::new(),
            });

        let Some(reason) = serve(relay, from_client, to_client, is_page).await else { return };
        let frame = CloseFrame { code: close_code::NORMAL, reason: reason.into() };
        let _ = timeout(CLOSE_TIMEOUT, sink.send(Message::Close(Some(frame)))).await;
    })
}

/// Starts a session by long polling, and answers with its token.
pub(crate) async fn open_polled(
    State(app): State<App>,
    Extension(sessions): Extension<PollingSessions>,
    ConnectInfo(source): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
) -> Result<String, Problem> {
    // The session outlives this connection, whose port another client may get.
    let source = SocketAddr::new(source.ip(), 0);
    let relay = Destination::of(&app, &headers, source).await?;

    sessions.open(&app, |from_client, to_client| {
        let served = serve(relay, from_client, to_client, false);
        app.lifecycle.shutdown.clone().run_until_cancelled_owned(served)
    })
}

/// Copies between a client and the relay until either closes. Returns the reason to report to the
/// client, or `None` if the client can no longer be reached.
async fn serve(
    relay: Destination,
    from_client: impl Stream<Item = Bytes> + Unpin,
    to_client: impl Sink<Bytes> + Unpin,
    is_page: bool,
) -> Option<&'static str> {
    match relay {
        Destination::Local(stream) => copy(stream, from_client, to_client, is_page).await,
        Destination::Seed(mut tunnel) => copy(&mut tunnel.stream, from_client, to_client, is_page).await,
    }
}

async fn copy(
    relay: impl ByteStream,
    mut from_client: impl Stream<Item = Bytes> + Unpin,
    mut to_client: impl Sink<Bytes> + Unpin,
    is_page: bool,
) -> Option<&'static str> {
    const RELAY_CLOSED: &str = "the relay closed the connection";

    let (mut from_relay, mut to_relay) = tokio::io::split(relay);
    let upstream = async {
        loop {
            let Ok(bytes) = timeout(SILENCE_TIMEOUT, from_client.next()).await else {
                return Some("idle timeout; send a message or a ping at least once per minute");
            };
            if to_relay.write_all(&bytes?).await.is_err() || to_relay.flush().await.is_err() {
                return Some(RELAY_CLOSED);
            }
        }
    };
    let downstream = async {
        let mut heartbeats = interval(HEARTBEAT_INTERVAL);
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let mut bytes = Vec::with_capacity(BUFFER_BYTES);
            tokio::select! {
                read = from_relay.read_buf(&mut bytes) => if let Ok(0) | Err(_) = read {
                    return Some(RELAY_CLOSED);
                },
                _ = heartbeats.tick(), if is_page => {}
            }
            timeout(STALL_TIMEOUT, to_client.send(bytes.into())).await.ok()?.ok()?;
        }
    };
    tokio::select! {
        end = upstream => end,
        end = downstream => end,
    }
}
