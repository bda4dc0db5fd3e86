//! TCP and TLS to a receiver.

use std::io;
use std::sync::Arc;

use meetpoint_io::ByteStream;
use meetpoint_io::dial::{Dial, HttpConnection};
use meetpoint_io::tls::client_config_trusting;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::addons::notify::notifier::outbox::Failure;

/// Connects to a host as a URL has it.
pub(super) async fn tcp(host: &str, port: u16) -> Result<TcpStream, Failure> {
    Dial::new(host, port).direct().await.map_err(|error| Failure::new(error.to_string()))
}

/// Connects to a web server, through the environment's proxy if there is one.
pub(super) async fn web(host: &str, port: u16, is_tls: bool) -> Result<HttpConnection, Failure> {
    Dial::new(host, port).connect_http(is_tls).await.map_err(|error| Failure::new(error.to_string()))
}

/// Begins TLS. `roots` are trusted besides the authorities of this machine.
pub(super) async fn tls<S: ByteStream>(
    tcp: S,
    host: &str,
    roots: &[CertificateDer<'static>],
) -> Result<TlsStream<S>, Failure> {
    let handshake = async {
        let given = roots.to_vec();
        // The machine's authorities are read each time, because notifications are rare and a server runs for years.
        let config =
            tokio::task::spawn_blocking(|| client_config_trusting(given)).await?.map_err(io::Error::other)?;
        let name = ServerName::try_from(without_brackets(host).to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::new(config)).connect(name, tcp).await
    };
    handshake.await.map_err(|error: io::Error| {
        let remedy = match error.get_ref().and_then(|error| error.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) => {
                "use --notify-ca to trust a self-signed certificate or a private CA"
            }
            _ => "check that the server accepts TLS on this port",
        };
        Failure::new(format!("TLS handshake failed: {error}; {remedy}"))
    })
}

fn without_brackets(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}
