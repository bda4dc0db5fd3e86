//! Sets up a connection using only quinn, with its default settings.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use quinn::{ClientConfig, Endpoint, ServerConfig};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

use super::{Connection, Outcome, serve};

const SERVER_NAME: &str = "service";

/// What a client needs to know about the service.
pub(super) struct Listener {
    addr: SocketAddr,
    certificate: CertificateDer<'static>,
}

/// Serves one connection in the background.
#[expect(clippy::unused_async, reason = "it must run on the runtime of its host")]
pub(super) async fn listen(ip: Ipv4Addr) -> Outcome<Listener> {
    let identity = rcgen::generate_simple_self_signed([SERVER_NAME.to_owned()])?;
    let certificate = identity.cert.der().clone();
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());

    let config = ServerConfig::with_single_cert(vec![certificate.clone()], key.into())?;
    let endpoint = Endpoint::server(config, (ip, 0).into())?;
    let addr = endpoint.local_addr()?;

    tokio::spawn(async move {
        let incoming = endpoint.accept().await.ok_or("the endpoint has closed")?;
        serve(Connection::Plain(incoming.await?)).await
    });
    Ok(Listener { addr, certificate })
}

pub(super) async fn connect(listener: Listener) -> Outcome<Connection> {
    let mut roots = RootCertStore::empty();
    roots.add(listener.certificate)?;
    let config = ClientConfig::with_root_certificates(Arc::new(roots))?;

    let endpoint = Endpoint::client((Ipv4Addr::UNSPECIFIED, 0).into())?;
    Ok(Connection::Plain(endpoint.connect_with(config, listener.addr, SERVER_NAME)?.await?))
}
