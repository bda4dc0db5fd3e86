//! A minimal HTTP/1 client (RFC 9112).
//!
//! The client sends one request at a time over a stream provided by the caller. It does not support
//! timeouts, redirects, connection pooling or streaming request bodies. It exists to keep the SDK
//! small, since a full-featured client would pull in 65 crates.

mod decoder;
mod request;
#[cfg(feature = "retry-after")]
mod retry;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::io::{self, Read, Write};
use std::time::Duration;

pub use bytes::Bytes;
pub use http::{HeaderMap, Method, StatusCode, Uri};
pub use request::Request;
#[cfg(feature = "retry-after")]
pub use retry::retry_after;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use decoder::{Body, Decoder, Head};

/// How long Meetpoint's HTTP servers keep a connection without a request. A request that crosses the close is lost, so this is no usual
/// polling interval, and exceeds the 60 or 90 seconds for which proxies and libraries keep their connections.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(97);
/// Bytes that are read at once: the largest TLS record.
const READ_BYTES: usize = 16 << 10;

/// Why a request got no usable response. The stream can't be used again.
#[derive(Debug, Error)]
pub enum Error {
    /// The stream failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Nothing was sent, because a character would have changed the structure of the request.
    #[error("request path or header contains a character that is not allowed in HTTP")]
    InvalidRequest,
    /// The server closed the connection too early.
    #[error("the connection was closed before the response was complete")]
    Incomplete,
    /// The response is not HTTP/1, has too long a head, or has a transfer coding other than `chunked`.
    #[error("the response is not valid HTTP/1")]
    Malformed,
    /// The body exceeds the caller's limit, which is given in bytes.
    #[error("response is too large (limit {0} bytes)")]
    TooLong(usize),
}

/// A complete response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: StatusCode,
    /// The header fields.
    pub headers: HeaderMap,
    /// The body, without transfer coding.
    pub body: Vec<u8>,
}

impl Response {
    /// The body as text. Bytes that are not UTF-8 are replaced: routers write names in other encodings.
    #[must_use]
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }

    fn append(&mut self, data: &[u8], max_body_bytes: usize) -> Result<(), Error> {
        if data.len() > max_body_bytes - self.body.len() {
            return Err(Error::TooLong(max_body_bytes));
        }
        self.body.extend_from_slice(data);
        Ok(())
    }
}

/// A response whose body is still to be read from the stream.
#[derive(Debug)]
pub struct StreamedResponse<S> {
    /// The status code.
    pub status: StatusCode,
    /// The header fields.
    pub headers: HeaderMap,
    stream: S,
    decoder: Decoder,
}

impl<S: AsyncRead + Unpin> StreamedResponse<S> {
    /// The value of a header, if it is ASCII text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Waits for the next piece of the body; `None` at its end. Cancel safe.
    ///
    /// # Errors
    /// The stream fails, or the body is cut off or malformed.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            match self.decoder.body()? {
                Body::Data(data) => return Ok(Some(data)),
                Body::End => return Ok(None),
                Body::Pending => fill(&mut self.stream, &mut self.decoder).await?,
            }
        }
    }

    /// Reads the rest of the body.
    ///
    /// # Errors
    /// As for [`chunk`](Self::chunk), and [`Error::TooLong`].
    pub async fn collect(mut self, max_body_bytes: usize) -> Result<Response, Error> {
        let headers = std::mem::take(&mut self.headers);
        let mut response = Response { status: self.status, headers, body: Vec::new() };
        while let Some(data) = self.chunk().await? {
            response.append(&data, max_body_bytes)?;
        }
        Ok(response)
    }
}

/// Sends a request and reads the head of the response.
///
/// # Errors
/// See [`enum@Error`].
pub async fn send<S>(mut stream: S, request: &Request) -> Result<StreamedResponse<S>, Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let bytes = request.encode()?;
    let written = async {
        stream.write_all(&bytes).await?;
        stream.flush().await
    };
    // A server may refuse a request and close the connection before it has read the body. Its response says more than the failed write.
    let written = written.await;
    let mut decoder = Decoder::new(request.method());
    match (read_head(&mut stream, &mut decoder).await, written) {
        (Ok(Head { status, headers }), _) => Ok(StreamedResponse { status, headers, stream, decoder }),
        (Err(_), Err(error)) => Err(error.into()),
        (Err(error), Ok(())) => Err(error),
    }
}

/// Sends a request and reads the whole response. A borrowed stream can take the next request afterwards, if the server keeps it open.
///
/// # Errors
/// See [`enum@Error`].
pub async fn exchange<S>(stream: S, request: &Request, max_body_bytes: usize) -> Result<Response, Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    send(stream, request).await?.collect(max_body_bytes).await
}

/// [`exchange`] for a blocking stream.
///
/// # Errors
/// See [`enum@Error`].
pub fn exchange_blocking(
    mut stream: impl Read + Write,
    request: &Request,
    max_body_bytes: usize,
) -> Result<Response, Error> {
    stream.write_all(&request.encode()?)?;
    stream.flush()?;
    read_response(stream, request.method(), max_body_bytes)
}

/// Reads the response to a request with this method from a blocking stream, or from bytes.
///
/// # Errors
/// See [`enum@Error`].
pub fn read_response(
    mut stream: impl Read,
    method: &Method,
    max_body_bytes: usize,
) -> Result<Response, Error> {
    let mut decoder = Decoder::new(method);
    let Head { status, headers } = loop {
        match decoder.head()? {
            Some(head) => break head,
            None => fill_blocking(&mut stream, &mut decoder)?,
        }
    };
    let mut response = Response { status, headers, body: Vec::new() };
    loop {
        match decoder.body()? {
            Body::Data(data) => response.append(&data, max_body_bytes)?,
            Body::End => return Ok(response),
            Body::Pending => fill_blocking(&mut stream, &mut decoder)?,
        }
    }
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin), decoder: &mut Decoder) -> Result<Head, Error> {
    loop {
        match decoder.head()? {
            Some(head) => return Ok(head),
            None => fill(stream, decoder).await?,
        }
    }
}

async fn fill(stream: &mut (impl AsyncRead + Unpin), decoder: &mut Decoder) -> io::Result<()> {
    decoder.input.reserve(READ_BYTES);
    decoder.is_closed = stream.read_buf(&mut decoder.input).await? == 0;
    Ok(())
}

fn fill_blocking(stream: &mut impl Read, decoder: &mut Decoder) -> io::Result<()> {
    let mut buffer = [0; READ_BYTES];
    match stream.read(&mut buffer) {
        Ok(0) => decoder.is_closed = true,
        Ok(len) => decoder.input.extend_from_slice(&buffer[..len]),
        Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
        Err(error) => return Err(error),
    }
    Ok(())
}
