//! A port mapping stub that does nothing, used when the `portmap` feature is disabled.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::network::egress::Egress;

/// A port mapping that is never made.
#[derive(Debug)]
pub(crate) struct PortMap;

impl PortMap {
    pub(crate) fn new(_port: u16, _lease: Duration, _egress: Arc<Egress>) -> (Self, std::future::Ready<()>) {
        (Self, std::future::ready(()))
    }

    #[allow(clippy::unused_self, reason = "mirrors the real implementation")]
    pub(crate) fn want(&self, _wanted: bool) {}

    #[allow(clippy::unused_self, reason = "mirrors the real implementation")]
    pub(crate) fn recheck_gateway(&self) {}

    #[allow(clippy::unused_self, reason = "mirrors the real implementation")]
    pub(crate) fn suspect_restart(&self) {}

    pub(crate) async fn changed(&mut self) -> Option<SocketAddr> {
        std::future::pending().await
    }
}
