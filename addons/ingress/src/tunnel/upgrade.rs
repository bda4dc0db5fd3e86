//! A node's request for a tunnel: HTTP/1.1 at the server's usual port, upgraded as a WebSocket is.

use std::io;

use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONNECTION, HOST, UPGRADE};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use thiserror::Error;

use crate::protocol::TUNNEL_PROTOCOL;
use crate::wire::ByteStream;

/// The longest refusal that is read.
const MAX_REFUSAL_BYTES: usize = 16 * 1024;

/// Why a node has got no tunnel.
#[derive(Debug, Error)]
pub enum UpgradeError {
    /// The server has answered, with this reason.
    #[error("{0}")]
    Refused(String),
    /// The connection has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The members of problem details (RFC 9457) that a user needs.
#[derive(Deserialize)]
struct Problem {
    detail: String,
    hint: String,
}

/// Asks for a tunnel at `path`, and returns the connection for [`Tunnel::dial`](super::Tunnel::dial).
///
/// # Errors
/// See [`UpgradeError`].
pub async fn upgrade(
    stream: impl ByteStream + 'static,
    host: &str,
    path: &str,
    authorization: &str,
) -> Result<Box<dyn ByteStream>, UpgradeError> {
    let request = Request::get(path).header(HOST, host).header(AUTHORIZATION, authorization);
    let request = request.header(CONNECTION, "upgrade").header(UPGRADE, TUNNEL_PROTOCOL);
    let request = request.body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
    let exchange = async move {
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        let status = response.status();
        if status == StatusCode::SWITCHING_PROTOCOLS {
            return Ok(hyper::upgrade::on(response).await.map_err(io::Error::other)?);
        }
        let body = Limited::new(response.into_body(), MAX_REFUSAL_BYTES).collect().await;
        Err(UpgradeError::Refused(reason(status, &body.map(|body| body.to_bytes()).unwrap_or_default())))
    };
    // The exchange gets the errors of the connection too.
    let (upgraded, _) = tokio::join!(exchange, connection.with_upgrades());
    Ok(Box::new(TokioIo::new(upgraded?)))
}

fn reason(status: StatusCode, body: &[u8]) -> String {
    match serde_json::from_slice(body) {
        _ if status == StatusCode::NOT_FOUND => {
            "the server is too old to support publishing services; upgrade it".to_owned()
        }
        Ok(Problem { detail, hint }) => format!("{detail}; {hint}"),
        Err(_) => format!(
            "a proxy in front of the server responded with {status}; configure it to forward \
             `Upgrade: {TUNNEL_PROTOCOL}`"
        ),
    }
}
