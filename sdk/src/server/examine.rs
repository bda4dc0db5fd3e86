//! Opens a test connection to a server for `meetpoint netcheck`.

use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_proto::id::Fingerprint;
use tokio::time::Instant;

use super::portal;
use super::stream::{OPEN_TIMEOUT, OpenError, OpenOptions, connect_with_deadline};
use super::url::ServerUrl;

/// Tests whether a server is reachable, by connecting to it in the same way as a node.
///
/// Returns the server's translated IPv6 address if the connection uses NAT64, and `None` otherwise.
///
/// # Errors
///
/// Returns an [`OpenError`] if the connection fails. If a captive portal is the cause, the error is
/// [`OpenError::CaptivePortal`].
#[doc(hidden)]
pub async fn examine_server(
    server: &ServerUrl,
    pin: Option<Fingerprint>,
) -> Result<Option<SocketAddr>, OpenError> {
    let options = OpenOptions::new(Arc::default(), server, pin.into_iter().collect(), true);
    match connect_with_deadline(&options, Instant::now() + OPEN_TIMEOUT).await {
        Ok(link) => Ok((options.egress.nat64.incoming(link.remote) != link.remote).then_some(link.remote)),
        Err(error) => Err(portal::diagnose(&options, error).await),
    }
}
