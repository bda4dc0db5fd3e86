//! A TLS client configuration that skips certificate verification.
//!
//! Callers must authenticate the remote side after the handshake, either by having it sign a nonce
//! or by checking its fingerprint. Do not send any secrets until then. Clients that rely on TLS
//! alone for authentication must not use this module.

use std::io;
use std::sync::Arc;

use meetpoint_proto::secret::channel::{ChannelBinding, EXPORTER_LABEL};
use rustls::{ConnectionCommon, ProtocolVersion};
use tokio_rustls::TlsConnector;

/// A TLS connector that accepts any certificate whose key the other side holds.
///
/// # Errors
/// The cryptography provider lacks the algorithms of TLS, which is a fault of the build.
pub fn unverified_connector() -> io::Result<TlsConnector> {
    let config = meetpoint_io::tls::client_config(|_| Ok(())).map_err(io::Error::other)?;
    Ok(TlsConnector::from(Arc::new(config)))
}

/// The value that binds such a proof to its connection. `None` unless the connection uses TLS 1.3.
pub(crate) fn channel_binding<D>(tls: &ConnectionCommon<D>) -> Option<ChannelBinding> {
    if tls.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return None;
    }
    let exported = tls.export_keying_material([0; ChannelBinding::LEN], EXPORTER_LABEL, None).ok()?;
    Some(ChannelBinding::from_bytes(exported))
}
