//! Opens the control channel: a WebSocket to a server. [`crate::server::control`] carries the messages on it.
//!
//! A server that the node trusts by the cluster secret alone proves it here: both proofs travel in headers of the upgrade.

use std::net::SocketAddr;

use futures_util::future::BoxFuture;
use meetpoint_proto::secret::channel::PROOF_HEADER;
use meetpoint_proto::wire::LEADERLESS_HEADER;
use tokio::time::{Instant, timeout_at};
use tokio_tungstenite::tungstenite;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::secret_trust::{self, Unproven};
use super::stream::{
    ByteStream, CONTROL_PATH, Link, OPEN_TIMEOUT, OpenError, OpenOptions, OpenStage, connect_by,
};
use super::url::ServerUrl;

/// Largest message either side may send; the largest of the protocol is a tenth of it.
pub(crate) const MAX_MESSAGE_LEN: usize = 64 << 10;

/// Bytes of messages waiting for a slow network; beyond it the channel is given up.
const MAX_UNSENT_LEN: usize = 8 * MAX_MESSAGE_LEN;

/// An open control channel.
pub(crate) struct Control {
    /// The channel.
    pub(crate) socket: WebSocketStream<Box<dyn ByteStream>>,
    /// The node's address towards the server.
    pub(crate) local: SocketAddr,
    /// The server's address.
    pub(crate) remote: SocketAddr,
    /// Whether TLS protects it.
    pub(crate) secure: bool,
    /// URLs of the cluster's seeds, if the server has proven the secret and names them.
    pub(crate) seeds: Vec<String>,
    /// The server serves alone.
    pub(crate) is_leaderless: bool,
}

impl std::fmt::Debug for Control {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Control({} -> {}, secure: {})", self.local, self.remote, self.secure)
    }
}

/// Opens the control channel.
///
/// # Errors
/// See [`OpenError`].
pub(crate) async fn open(options: &OpenOptions) -> Result<Control, OpenError> {
    open_by(options, Instant::now() + OPEN_TIMEOUT).await
}

async fn open_by(options: &OpenOptions, deadline: Instant) -> Result<Control, OpenError> {
    upgrade_by(options, connect_by(options, deadline).await?, deadline).await
}

/// Upgrades a connection to the server before the deadline.
pub(crate) fn upgrade_by(
    options: &OpenOptions,
    link: Link,
    deadline: Instant,
) -> BoxFuture<'_, Result<Control, OpenError>> {
    Box::pin(async move {
        let server = &options.server;
        let late = |_elapsed| OpenError::TimedOut { server: server.clone(), stage: OpenStage::Upgrade };
        timeout_at(deadline, upgrade(options, link)).await.map_err(late)?
    })
}

pub(super) fn config() -> WebSocketConfig {
    WebSocketConfig::default()
        .max_message_size(Some(MAX_MESSAGE_LEN))
        .max_frame_size(Some(MAX_MESSAGE_LEN))
        .read_buffer_size(MAX_MESSAGE_LEN / 8)
        .write_buffer_size(0)
        .max_write_buffer_size(MAX_UNSENT_LEN)
}

/// The request for a WebSocket. Its scheme is for the library's own dialling, which is not used.
pub(super) fn request(server: &ServerUrl) -> tungstenite::Result<tungstenite::handshake::client::Request> {
    format!("ws://{}{CONTROL_PATH}", server.authority()).into_client_request()
}

async fn upgrade(options: &OpenOptions, link: Link) -> Result<Control, OpenError> {
    let Link { stream, local, remote, secure, unproven } = link;
    let server = &options.server;
    let failed = |source| OpenError::Upgrade { server: server.clone(), source: Box::new(source) };
    let mut request = request(server).map_err(failed)?;
    let keys = options.secrets.keys();
    if let Some(Unproven { binding, .. }) = &unproven {
        let proofs = HeaderValue::try_from(binding.request(&keys)).map_err(|error| failed(error.into()))?;
        request.headers_mut().insert(PROOF_HEADER, proofs);
    }
    match client_async_with_config(request, stream, Some(config())).await {
        Ok((socket, response)) => {
            let seeds = match unproven {
                Some(unproven) => options.secrets.verify(server, &unproven, &keys, response.headers())?,
                None => Vec::new(),
            };
            let is_leaderless = response.headers().contains_key(LEADERLESS_HEADER);
            Ok(Control { socket, local, remote, secure, seeds, is_leaderless })
        }
        Err(tungstenite::Error::Http(response)) if secret_trust::differs(response.headers()) => {
            Err(OpenError::SecretDiffers { server: server.clone() })
        }
        Err(tungstenite::Error::Http(response)) => {
            Err(OpenError::Status { server: server.clone(), status: response.status().as_u16() })
        }
        Err(source) => Err(failed(source)),
    }
}

#[cfg(test)]
mod tests;
