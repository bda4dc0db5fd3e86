//! Limits and the error type for the SDK's HTTP requests.
//!
//! The SDK uses HTTP to fetch server lists and to talk to routers and the block directory add-on.

use std::io;
use std::time::Duration;

use meetpoint_io::http;
#[cfg(not(target_family = "wasm"))]
pub(crate) use meetpoint_io::http::Method;
pub(crate) use meetpoint_io::http::{Request, Response};
use meetpoint_io::time::timeout;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};

/// Time from the request to the last byte of the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest body of a response in bytes, unless the caller sets another limit.
pub(crate) const MAX_BODY_LEN: usize = 64 << 10;

/// An error that occurred while sending an HTTP request or reading its response.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HttpError {
    /// The connection failed, or the request could not be sent.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The complete response did not arrive within 10 seconds.
    #[error("request timed out after {} s", REQUEST_TIMEOUT.as_secs())]
    TimedOut,
    /// The response was not valid HTTP, was truncated or too large, or had unexpected content.
    #[error("invalid response")]
    BadAnswer,
}

/// Sends a request and reads the response, whose body has at most [`MAX_BODY_LEN`] bytes.
pub(crate) async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &Request,
) -> Result<Response, HttpError> {
    exchange_up_to(MAX_BODY_LEN, stream, request).await
}

/// [`exchange`] with another limit for the body.
pub(crate) async fn exchange_up_to(
    max_body_len: usize,
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &Request,
) -> Result<Response, HttpError> {
    let outcome = timeout(REQUEST_TIMEOUT, http::exchange(stream, request, max_body_len)).await;
    outcome.map_err(|_| HttpError::TimedOut)?.map_err(|error| match error {
        http::Error::Io(error) => HttpError::Io(error),
        error @ http::Error::InvalidRequest => io::Error::new(io::ErrorKind::InvalidInput, error).into(),
        http::Error::Incomplete | http::Error::Malformed | http::Error::TooLong(_) => HttpError::BadAnswer,
    })
}
