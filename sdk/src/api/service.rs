//! Services, which are the protocols behind `Node::listen` and `Node::dial`.

use std::io;

use super::dialer::Dialer;
use super::permit::STREAM_PREFIX;
use super::protocol::Protocol;
use crate::quic::ProtocolError;

/// Maximum number of incoming streams that can wait to be accepted, if the node has one peer.
const BACKLOG: usize = 1024;
/// Maximum length of a service name, which becomes part of the protocol name.
const MAX_SERVICE_LEN: usize = 200;

/// Starts accepting the connections of a service.
pub(crate) fn register(service: &str, dialer: Dialer) -> io::Result<Protocol> {
    match Protocol::with_filter(&protocol_of(service)?, BACKLOG, dialer, |_, connection| Some(connection)) {
        Err(ProtocolError::InUse) => {
            let text = format!(
                "this node is already listening for service {service:?}; drop the existing listener first"
            );
            Err(io::Error::new(io::ErrorKind::AddrInUse, text))
        }
        registered => registered.map_err(io::Error::other),
    }
}

/// Returns the name of a service's protocol.
pub(crate) fn protocol_of(service: &str) -> io::Result<String> {
    if service.is_empty() || service.len() > MAX_SERVICE_LEN {
        let text = format!("invalid service name {service:?}: must be 1 to {MAX_SERVICE_LEN} bytes long");
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    Ok(format!("{STREAM_PREFIX}{service}"))
}
