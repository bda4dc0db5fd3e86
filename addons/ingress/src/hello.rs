//! Reads the first message of a TLS client, whose server name (SNI) chooses the route.

use std::io::{self, ErrorKind};

use rustls::AlertDescription;
use rustls::server::{Accepted, Acceptor};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::address::HostName;
use crate::wire::Wire;

/// The room for one read. A ClientHello with post-quantum keys has about 2 KB.
const READ_BYTES: usize = 4 * 1024;
/// A handshake message of the largest size, in its records.
const MAX_HELLO_BYTES: usize = 66 * 1024;
/// The content type of the record that begins a handshake (RFC 8446, section 5.1).
const HANDSHAKE_RECORD: u8 = 22;
/// A fatal alert, without its description (RFC 8446, section 6).
const ALERT_RECORD: [u8; 6] = [21, 3, 3, 0, 2, 2];
const NOT_TLS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\nThis port requires HTTPS. Use a URL that starts with https://.\n";

/// A ClientHello.
pub(crate) struct Hello {
    pub(crate) accepted: Accepted,
    /// All that was read from the connection.
    pub(crate) bytes: Vec<u8>,
}

impl Hello {
    /// Reads a ClientHello. A client that sends something else gets an error response.
    pub(crate) async fn read(wire: &mut Wire) -> io::Result<Self> {
        let (mut acceptor, mut bytes) = (Acceptor::default(), Vec::with_capacity(READ_BYTES));
        loop {
            let known = bytes.len();
            if known >= MAX_HELLO_BYTES
                || (&mut *wire).take(READ_BYTES as u64).read_buf(&mut bytes).await? == 0
            {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            if bytes[0] != HANDSHAKE_RECORD {
                wire.write_all(NOT_TLS).await?;
                return Err(ErrorKind::InvalidData.into());
            }
            let mut new = &bytes[known..];
            while !new.is_empty() && acceptor.read_tls(&mut new)? > 0 {}
            match acceptor.accept() {
                Ok(Some(accepted)) => return Ok(Self { accepted, bytes }),
                Ok(None) => {}
                Err((error, mut alert)) => {
                    let mut record = Vec::new();
                    alert.write_all(&mut record)?;
                    wire.write_all(&record).await?;
                    return Err(io::Error::other(error));
                }
            }
        }
    }

    pub(crate) fn name(&self) -> Option<HostName> {
        self.accepted.client_hello().server_name()?.parse().ok()
    }

    pub(crate) fn offers(&self, protocol: &[u8]) -> bool {
        self.accepted.client_hello().alpn().is_some_and(|mut offered| offered.any(|name| name == protocol))
    }
}

/// Ends a handshake with an alert, from which a browser makes its error page.
pub(crate) async fn refuse(mut wire: Wire, reason: AlertDescription) -> io::Result<()> {
    wire.write_all(&[&ALERT_RECORD[..], &[reason.into()]].concat()).await?;
    wire.shutdown().await
}
