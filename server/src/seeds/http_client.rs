//! A minimal HTTP client for sending a single request to another server.
//!
//! The client tries TLS first and falls back to plain HTTP. It does not verify certificates,
//! because it never sends secrets and any content that matters is signed with a seed key. This
//! module enforces size limits, and the caller is responsible for timeouts.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_io::dial::Dial;
use meetpoint_io::http::{self, Method, StatusCode};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::net::unverified_tls;

/// Longest body of a response. A proof has 250 bytes, a status or a problem some more.
const MAX_BODY_BYTES: usize = 64 * 1024;

/// Timeout for the TLS handshake. A server that speaks plain HTTP takes the ClientHello for an incomplete request and waits.
const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// A request, without the headers that are the same for all.
pub(super) struct Request {
    pub(super) method: Method,
    pub(super) path: String,
    /// JSON, or empty.
    pub(super) body: Vec<u8>,
}

impl Request {
    pub(super) fn get(path: String) -> Self {
        Self { method: Method::GET, path, body: Vec::new() }
    }
}

/// Sends a request, and returns status and body. If the TLS handshake fails, a second connection carries it in plain HTTP.
pub(super) async fn fetch(at: SocketAddr, request: Request) -> io::Result<(StatusCode, Vec<u8>)> {
    // Both attempts go to the same port, so both use the proxy for HTTPS.
    let host = at.ip().to_string();
    let dial = Dial::new(&host, at.port());

    let stream = dial.connect(true).await?.stream;
    let opening = unverified_tls::unverified_connector()?.connect(ServerName::from(at.ip()), stream);
    match timeout(TLS_HANDSHAKE_TIMEOUT, opening).await {
        Ok(Ok(stream)) => exchange(stream, at, request).await,
        Ok(Err(_)) | Err(_) => exchange(dial.connect(true).await?.stream, at, request).await,
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    at: SocketAddr,
    Request { method, path, body }: Request,
) -> io::Result<(StatusCode, Vec<u8>)> {
    let request =
        http::Request::new(method, at, path).header("Content-Type", "application/json").body(body).close();
    let response = http::exchange(stream, &request, MAX_BODY_BYTES).await.map_err(io::Error::other)?;
    Ok((response.status, response.body))
}
