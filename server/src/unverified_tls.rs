//! TLS without verification of the certificate, for connections on which the other side proves its identity
//! afterwards: by a signature over a nonce, or by a fingerprint that the caller compares. Nothing secret may be sent
//! before that. Clients that rely on TLS alone must not use it.

use std::io;
use std::sync::Arc;

use tokio_rustls::TlsConnector;

/// A TLS connector that accepts any certificate whose key the other side holds.
///
/// # Errors
/// The cryptography provider lacks the algorithms of TLS, which is a fault of the build.
pub fn unverified_connector() -> io::Result<TlsConnector> {
    let config = meetpoint_io::tls::client_config(|_| Ok(())).map_err(io::Error::other)?;
    Ok(TlsConnector::from(Arc::new(config)))
}
