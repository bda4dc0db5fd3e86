//! Opens the WebSocket for a control channel.
//!
//! Once the WebSocket is open, [`crate::server::control`] exchanges messages over it.
//!
//! If the cluster secret is the node's only way to authenticate the server, both sides use the
//! upgrade handshake to prove that they know it. The proofs are sent in the request and response
//! headers.

use std::net::SocketAddr;

use futures_util::future::BoxFuture;
use meetpoint_proto::secret::channel::PROOF_HEADER;
use meetpoint_proto::wire::{EARLY_JOIN_HEADER, EarlyJoin, LEADERLESS_HEADER};
use tokio::time::{Instant, timeout_at};
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::secret_trust::{self, Unproven};
use super::stream::{
    ByteStream, CONTROL_PATH, Link, OPEN_TIMEOUT, OpenError, OpenOptions, OpenStage, connect_with_deadline,
};
use super::url::ServerUrl;

/// The maximum size of a message in either direction. This is ten times the size of the largest
/// message in the protocol.
pub(crate) const MAX_MESSAGE_LEN: usize = 64 << 10;

/// The maximum number of bytes to buffer on a slow network before the channel is closed.
const MAX_UNSENT_LEN: usize = 8 * MAX_MESSAGE_LEN;

/// A control channel over an open WebSocket.
pub(crate) struct Control {
    /// The underlying WebSocket.
    pub(crate) socket: WebSocketStream<Box<dyn ByteStream>>,
    /// The local address of the connection.
    pub(crate) local: SocketAddr,
    /// The server's address.
    pub(crate) remote: SocketAddr,
    /// Whether the connection uses TLS.
    pub(crate) secure: bool,
    /// The URLs of the cluster's seeds. The server may send these when it proves that it knows the
    /// cluster secret.
    pub(crate) seeds: Vec<String>,
    /// Whether the server is running without a leader.
    pub(crate) is_leaderless: bool,
    /// Whether the upgrade request contained an [`EarlyJoin`].
    pub(crate) has_early_join: bool,
}

impl std::fmt::Debug for Control {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Control({} -> {}, secure: {})", self.local, self.remote, self.secure)
    }
}

/// Connects to the server and upgrades the connection to a WebSocket.
///
/// # Errors
/// See [`OpenError`].
pub(crate) async fn open(options: &OpenOptions) -> Result<Control, OpenError> {
    open_with_deadline(options, Instant::now() + OPEN_TIMEOUT).await
}

/// Like [`open`], but with an explicit deadline.
async fn open_with_deadline(options: &OpenOptions, deadline: Instant) -> Result<Control, OpenError> {
    let link = connect_with_deadline(options, deadline).await?;
    upgrade_with_deadline(options, link, None, deadline).await
}

/// Upgrades an established connection to a WebSocket, or fails when the deadline passes.
pub(crate) fn upgrade_with_deadline(
    options: &OpenOptions,
    link: Link,
    early: Option<EarlyJoin>,
    deadline: Instant,
) -> BoxFuture<'_, Result<Control, OpenError>> {
    Box::pin(async move {
        let server = &options.server;
        let timed_out = |_elapsed| OpenError::TimedOut { server: server.clone(), stage: OpenStage::Upgrade };
        timeout_at(deadline, upgrade(options, link, early)).await.map_err(timed_out)?
    })
}

/// Returns the WebSocket configuration, which limits message and buffer sizes.
pub(super) fn config() -> WebSocketConfig {
    WebSocketConfig::default()
        .max_message_size(Some(MAX_MESSAGE_LEN))
        .max_frame_size(Some(MAX_MESSAGE_LEN))
        .read_buffer_size(MAX_MESSAGE_LEN / 8)
        .write_buffer_size(0)
        .max_write_buffer_size(MAX_UNSENT_LEN)
}

/// Builds the upgrade request.
///
/// The scheme is always `ws`, even with TLS. The scheme would only matter if tungstenite opened the
/// connection itself.
pub(super) fn request(server: &ServerUrl) -> tungstenite::Result<tungstenite::handshake::client::Request> {
    format!("ws://{}{CONTROL_PATH}", server.authority()).into_client_request()
}

/// Performs the WebSocket handshake. If the server has not been authenticated yet, both sides also
/// prove that they know the cluster secret.
async fn upgrade(options: &OpenOptions, link: Link, early: Option<EarlyJoin>) -> Result<Control, OpenError> {
    let Link { stream, local, remote, secure, unproven, .. } = link;
    let server = &options.server;
    let upgrade_error = |source| OpenError::Upgrade { server: server.clone(), source: Box::new(source) };

    let mut request = request(server).map_err(upgrade_error)?;
    let keys = options.secrets.keys();
    if let Some(Unproven { binding, .. }) = &unproven {
        let proofs =
            HeaderValue::try_from(binding.request(&keys)).map_err(|error| upgrade_error(error.into()))?;
        request.headers_mut().insert(PROOF_HEADER, proofs);
    }

    let early = early.and_then(|join| HeaderValue::try_from(join.into_header()?).ok());
    let has_early_join = early.is_some();
    if let Some(value) = early {
        request.headers_mut().insert(EARLY_JOIN_HEADER, value);
    }

    match client_async_with_config(request, stream, Some(config())).await {
        Ok((socket, response)) => {
            if let Some(unproven) = unproven {
                options.secrets.verify(server, &unproven, &keys, response.headers())?;
            }

            let seeds = options.secrets.seeds();
            let is_leaderless = response.headers().contains_key(LEADERLESS_HEADER);
            Ok(Control { socket, local, remote, secure, seeds, is_leaderless, has_early_join })
        }
        Err(tungstenite::Error::Http(response)) if secret_trust::differs(response.headers()) => {
            Err(OpenError::SecretDiffers { server: server.clone() })
        }
        Err(tungstenite::Error::Http(response)) => {
            Err(OpenError::Status { server: server.clone(), status: response.status().as_u16() })
        }
        Err(source) => Err(upgrade_error(source)),
    }
}

#[cfg(test)]
mod tests;
