//! The TLS handshakes of a server's listeners with a client that offers the groups of a browser.

use std::net::TcpStream;
use std::sync::Arc;

use meetpoint_io::post_quantum::X25519MLKEM768;
use meetpoint_io::tls::crypto_provider;
use meetpoint_test_support::port::free_port;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, ClientConnection, HandshakeKind, NamedGroup, RootCertStore};

use crate::common::publishing::{Ingress, Rig};

#[test]
fn browsers_get_the_hybrid_key_exchange_without_another_round_trip() {
    let ingress = Ingress::new();
    let cert = format!("--tls-cert={}", ingress.file("cert.pem").display());
    let key = format!("--tls-key={}", ingress.file("key.pem").display());
    let server = Rig::serve(&ingress, free_port(), &[&cert, &key]);

    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ingress.file("cert.pem")).unwrap()).unwrap();
    let kx_groups = vec![X25519MLKEM768, X25519, SECP256R1, SECP384R1];
    let provider = Arc::new(CryptoProvider { kx_groups, ..crypto_provider() });
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = Arc::new(builder.with_root_certificates(roots).with_no_client_auth());

    for port in [server.http.port(), ingress.https] {
        let name = "web-home.example.test".try_into().unwrap();
        let mut tls = ClientConnection::new(Arc::clone(&config), name).unwrap();
        tls.complete_io(&mut TcpStream::connect(("127.0.0.1", port)).unwrap()).unwrap();

        assert_eq!(tls.negotiated_key_exchange_group().unwrap().name(), NamedGroup::X25519MLKEM768);
        assert_eq!(tls.handshake_kind(), Some(HandshakeKind::Full));
    }
}
