//! TURN over a WebSocket on the server's HTTP port.
//!
//! This transport works on any network that allows the control channel's WebSocket.

use std::time::Duration;

use futures_util::{SinkExt as _, StreamExt as _};
use meetpoint_proto::wire::{CONTROL_PATH, RELAY_SUBPROTOCOL, SEED_RELAY_HEADER};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{interval, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::http::header::SEC_WEBSOCKET_PROTOCOL;
use tokio_tungstenite::tungstenite::http::{HeaderValue, Uri};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::stream::{self, ByteStream, OpenError, OpenOptions};
use super::websocket;

/// The bytes that wait in each direction, and the longest message: one TLS record.
const BUFFER_LEN: usize = 16 << 10;
/// The time between pings. Proxies close a WebSocket after a minute of silence, some after half of that.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// The silence after which the WebSocket is given up.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(45);

/// Opens the WebSocket. Returns its bytes as a stream, and the future that moves them.
pub(crate) async fn open(
    options: &OpenOptions,
    seed_login: Option<&str>,
) -> Result<(DuplexStream, impl Future<Output = Option<()>> + use<>), OpenError> {
    let failed = |source| OpenError::Upgrade { server: options.server.clone(), source: Box::new(source) };
    let stream: Box<dyn ByteStream> = Box::new(stream::stream(options).await?.0);
    let mut request = websocket::request(&options.server).map_err(failed)?;
    request.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(RELAY_SUBPROTOCOL));
    if let Some(login) = seed_login {
        // Only the leader has links to seeds, and other servers forward requests that have a query.
        let uri = format!("ws://{}{CONTROL_PATH}?seed", options.server.authority());
        *request.uri_mut() = uri.parse::<Uri>().map_err(|error| failed(error.into()))?;
        let login = HeaderValue::from_str(login).map_err(|error| failed(error.into()))?;
        request.headers_mut().insert(SEED_RELAY_HEADER, login);
    }

    let (socket, _) =
        client_async_with_config(request, stream, Some(websocket::config())).await.map_err(failed)?;
    let (near, far) = tokio::io::duplex(BUFFER_LEN);
    Ok((near, copy(socket, far)))
}

/// Copies in both directions until one ends.
async fn copy(socket: WebSocketStream<Box<dyn ByteStream>>, node: DuplexStream) -> Option<()> {
    let (mut to_relay, mut from_relay) = socket.split();
    let (mut from_node, mut to_node) = tokio::io::split(node);
    let downstream = async {
        loop {
            if let Message::Binary(bytes) = timeout(SILENCE_TIMEOUT, from_relay.next()).await.ok()??.ok()? {
                to_node.write_all(&bytes).await.ok()?;
            }
        }
    };
    let upstream = async {
        let mut pings = interval(PING_INTERVAL);
        pings.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let mut bytes = Vec::with_capacity(BUFFER_LEN);
            let message = tokio::select! {
                read = from_node.read_buf(&mut bytes) => read.is_ok_and(|len| len > 0).then(|| Message::binary(bytes))?,
                _ = pings.tick() => Message::Ping(Vec::new().into()),
            };
            to_relay.send(message).await.ok()?;
        }
    };
    tokio::select! {
        end = upstream => end,
        end = downstream => end,
    }
}
