//! Public addresses for the offers of nodes. `publishing` decides which node gets which, and `meetpoint-ingress` serves the visitors.
//!
//! # A visitor's request
//!
//! 1. `meetpoint up --publish` opens a tunnel and sends its publications. The server settles all addresses (`publishing/rules.rs`), gives
//!    the ingress its routes, and has the missing certificates ordered (`server/acme`).
//! 2. The ingress reads the name in a visitor's TLS handshake (`entrypoints.rs` of the ingress). It passes a sealed connection on as it is,
//!    and ends the TLS of any other.
//! 3. The proxy (`web/proxy.rs`) checks password and limits, opens a stream of the tunnel, and sends the request in the same write. The
//!    node (`tunnel_client.rs`) copies between that stream and the service.

pub(super) mod config;
mod http;
mod proxies;
pub(crate) mod publishing;
mod service;
mod start;
mod store;

use std::sync::Arc;

use crate::http::App;
use crate::net::identity::overdue::{CertificateSource, OverdueCertificate};
use crate::util::clock::UnixMs;
pub(super) use http::routes;
use meetpoint_io::tasks::Tasks;
use publishing::Publishing;
pub(super) use service::pass_on_grant;
pub(super) use start::IngressSockets;

/// The add-on's state in a running server. `None` if the server has no public addresses.
pub(super) type Addon = Option<Arc<Publishing>>;

impl App {
    fn publishing(&self) -> Option<&Arc<Publishing>> {
        self.addons.publish.as_ref()
    }
}

pub(super) fn spawn(app: &App, supervisor: &Tasks) {
    if let Some(publishing) = app.publishing().cloned() {
        supervisor.spawn_essential("ingress", publishing.run(Arc::clone(&app.access.gate.proxies)));
    }
}

pub(super) fn certificate_source(app: &App) -> CertificateSource {
    let publishing = app.publishing().cloned();
    Box::new(move |now| {
        publishing.iter().flat_map(|publishing| overdue_certificates(publishing, now)).collect()
    })
}

/// The certificates of published names that end soon, or can't be ordered.
fn overdue_certificates(publishing: &Publishing, now: UnixMs) -> Vec<OverdueCertificate> {
    let given = publishing.given_certificate().and_then(|given| OverdueCertificate::of(given, now));
    let given = given.map(|given| OverdueCertificate { name: "the published names".to_owned(), ..given });
    let failing = publishing.failing_certificates();
    let ordered = failing.iter().map(|(name, status)| OverdueCertificate::of_order(name, status));
    ordered.chain(given).collect()
}
