//! TCP and TLS to a receiver.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use meetpoint_io::{ByteStream, proxy};
use rustls::ClientConfig;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::ring::default_provider;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::notify::outbox::Failure;

/// Timeout for one of a host's addresses, so that the next one is tried if IPv6 leads nowhere.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Connects to a host as a URL has it.
pub(super) async fn tcp(host: &str, port: u16) -> Result<TcpStream, Failure> {
    dial(without_brackets(host).to_owned(), port).await.map_err(|error| Failure::new(error.to_string()))
}

/// Connects to a web server, through the environment's proxy if there is one.
pub(super) async fn web(host: &str, port: u16, is_tls: bool) -> Result<Box<dyn ByteStream>, Failure> {
    proxy::connect(without_brackets(host), port, is_tls, dial)
        .await
        .map_err(|error| Failure::new(error.to_string()))
}

async fn dial(host: String, port: u16) -> io::Result<TcpStream> {
    let addrs = lookup_host((host, port)).await;
    let addrs =
        addrs.map_err(|error| io::Error::other(format!("the host's name has no address: {error}")))?;
    let (v6, v4): (Vec<_>, Vec<_>) = addrs.partition(std::net::SocketAddr::is_ipv6);
    // The families take turns (RFC 8305, section 4).
    let in_turn = (0..v6.len().max(v4.len())).flat_map(|index| [v6.get(index), v4.get(index)]).flatten();
    let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for addr in in_turn.copied().collect::<Vec<_>>() {
        match timeout(ADDRESS_TIMEOUT, TcpStream::connect(addr)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => last = error,
            Err(elapsed) => last = io::Error::from(elapsed),
        }
    }
    Err(io::Error::other(format!("no connection to port {port}: {last}")))
}

/// Begins TLS. `roots` are trusted besides the authorities of this machine.
pub(super) async fn tls<S: ByteStream>(
    tcp: S,
    host: &str,
    roots: &[CertificateDer<'static>],
) -> Result<TlsStream<S>, Failure> {
    let handshake = async {
        let given = roots.to_vec();
        let config = tokio::task::spawn_blocking(|| client_config(given)).await?.map_err(io::Error::other)?;
        let name = ServerName::try_from(without_brackets(host).to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::new(config)).connect(name, tcp).await
    };
    handshake.await.map_err(|error: io::Error| {
        let remedy = match error.get_ref().and_then(|error| error.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) => {
                "a self-signed one, or an authority of your own, needs --notify-ca"
            }
            _ => "check that the port has TLS",
        };
        Failure::new(format!("TLS failed: {error}; {remedy}"))
    })
}

/// The machine's authorities are read each time, because notifications are rare and a server runs for years.
fn client_config(given: Vec<CertificateDer<'static>>) -> Result<ClientConfig, rustls::Error> {
    let mut roots = meetpoint_io::tls::native_roots();
    roots.add_parsable_certificates(given.clone());
    let algorithms = default_provider().signature_verification_algorithms.all;
    meetpoint_io::tls::client_config(move |shown| {
        // A self-signed certificate usually calls itself an authority, and the check of chains refuses such a one for a server.
        if given.contains(shown.end_entity) {
            return Ok(());
        }
        let own = ParsedCertificate::try_from(shown.end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&own, &roots, shown.intermediates, shown.now, algorithms)?;
        verify_server_name(&own, shown.server_name)
    })
}

fn without_brackets(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}
