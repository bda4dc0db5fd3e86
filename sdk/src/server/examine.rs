//! A trial connection for `meetpoint netcheck`.

use std::net::SocketAddr;
use std::sync::Arc;

use meetpoint_proto::id::Fingerprint;
use tokio::time::Instant;

use super::portal;
use super::stream::{OPEN_TIMEOUT, OpenError, OpenOptions, connect_by};
use super::url::ServerUrl;

/// Connects to a server as a node does. Returns its translated address if NAT64 leads there.
///
/// # Errors
/// See [`OpenError`]. A captive portal is recognised.
#[doc(hidden)]
pub async fn examine_server(
    server: &ServerUrl,
    pin: Option<Fingerprint>,
) -> Result<Option<SocketAddr>, OpenError> {
    let options = OpenOptions::new(Arc::default(), server, pin, true);
    match connect_by(&options, Instant::now() + OPEN_TIMEOUT).await {
        Ok(link) => Ok((options.egress.nat64.incoming(link.remote) != link.remote).then_some(link.remote)),
        Err(error) => Err(portal::diagnose(&options, error).await),
    }
}
