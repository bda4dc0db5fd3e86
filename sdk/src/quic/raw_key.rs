//! TLS authentication between nodes using raw public keys (RFC 7250) instead of certificates.

use std::fmt;
use std::sync::Arc;

use meetpoint_proto::NodeId;
use quinn::Connection;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::{CryptoProvider, ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible,
    ServerConfig, SignatureScheme,
};

use super::PostQuantum;
use crate::key::NodeKey;

#[cfg(target_family = "wasm")]
mod web;

#[cfg(not(target_family = "wasm"))]
use meetpoint_io::tls::crypto_provider as provider;
#[cfg(target_family = "wasm")]
use web::provider;

/// The bytes before the 32 bytes of the key in the SubjectPublicKeyInfo of any Ed25519 key (RFC 8410, section 4). The structure
/// has no options, so these bytes are compared and not parsed.
const SPKI_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// The node's key in the form in which TLS presents it.
pub(crate) fn certified_key(key: &NodeKey) -> Result<Arc<CertifiedKey>, Error> {
    let signer = ring::sign::any_eddsa_type(&key.pkcs8())?;
    let spki = [&SPKI_PREFIX[..], key.id().as_bytes()].concat();
    Ok(Arc::new(CertifiedKey::new(vec![CertificateDer::from(spki)], signer)))
}

/// TLS of the connecting side: proves `identity`, accepts only `peer`.
pub(crate) fn client_config(
    identity: &Arc<CertifiedKey>,
    peer: NodeId,
    post_quantum: PostQuantum,
) -> Result<ClientConfig, Error> {
    let mut config = ClientConfig::builder_with_provider(provider_for(post_quantum))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(RawKeyVerifier::new(Accepts::Only(peer))))
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(Arc::clone(identity))));
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

/// TLS of the accepting side: proves `identity`, and lets the peer prove any key. The
/// [acceptor](super::acceptor) compares that key with the one that it has admitted.
pub(crate) fn server_config(
    identity: &Arc<CertifiedKey>,
    post_quantum: PostQuantum,
) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::builder_with_provider(provider_for(post_quantum))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(Arc::new(RawKeyVerifier::new(Accepts::Any)))
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(Arc::clone(identity))));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    // A page always gets its preferred cipher, because native nodes follow the client's order.
    config.ignore_client_order = cfg!(target_family = "wasm");
    Ok(config)
}

fn provider_for(post_quantum: PostQuantum) -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { kx_groups: post_quantum.groups(), ..provider() })
}

/// The key that the other end of a connection has proven.
pub(crate) fn peer_of(connection: &Connection) -> Option<NodeId> {
    let identity = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    node_of(identity.first()?)
}

fn node_of(spki: &CertificateDer<'_>) -> Option<NodeId> {
    let key = spki.strip_prefix(&SPKI_PREFIX)?;
    Some(NodeId::from_bytes(key.try_into().ok()?))
}

#[derive(Debug)]
enum Accepts {
    Only(NodeId),
    Any,
}

/// Accepts raw keys by comparing them. The provider verifies signatures.
struct RawKeyVerifier {
    accepts: Accepts,
    provider: CryptoProvider,
}

impl RawKeyVerifier {
    fn new(accepts: Accepts) -> Self {
        Self { accepts, provider: provider() }
    }

    fn verify_key(&self, spki: &CertificateDer<'_>, others: &[CertificateDer<'_>]) -> Result<(), Error> {
        let peer = node_of(spki).filter(|_| others.is_empty()).ok_or(CertificateError::BadEncoding)?;
        let accepted = match &self.accepts {
            Accepts::Only(expected) => *expected == peer,
            Accepts::Any => true,
        };
        if accepted { Ok(()) } else { Err(CertificateError::ApplicationVerificationFailure.into()) }
    }
}

impl fmt::Debug for RawKeyVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RawKeyVerifier").field("accepts", &self.accepts).finish_non_exhaustive()
    }
}

/// The methods that rustls's verifiers of both sides have in common. They differ from those of `meetpoint_io::tls`: only TLS 1.3 and
/// Ed25519, and a raw key instead of a certificate.
macro_rules! signatures {
    () => {
        /// Neither side offers TLS 1.2, so this is never called.
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::ServerDoesNotSupportTls12Or13.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            spki: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let spki = SubjectPublicKeyInfoDer::from(spki.as_ref());
            let algorithms = &self.provider.signature_verification_algorithms;
            verify_tls13_signature_with_raw_key(message, &spki, signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for RawKeyVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify_key(end_entity, intermediates).map(|()| ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for RawKeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify_key(end_entity, intermediates).map(|()| ClientCertVerified::assertion())
    }

    signatures!();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spki(secret: u8) -> CertificateDer<'static> {
        certified_key(&NodeKey::from_secret(&[secret; 32])).unwrap().cert[0].clone()
    }

    #[test]
    fn keys_are_accepted_by_comparison() {
        const DENIED: Option<CertificateError> = Some(CertificateError::ApplicationVerificationFailure);
        const MALFORMED: Option<CertificateError> = Some(CertificateError::BadEncoding);
        let id = |secret| NodeKey::from_secret(&[secret; 32]).id();
        let only = RawKeyVerifier::new(Accepts::Only(id(1)));
        let any = RawKeyVerifier::new(Accepts::Any);
        let short = CertificateDer::from(spki(1)[..43].to_vec());
        let long = CertificateDer::from([&spki(1)[..], &[0]].concat());
        let mut other_curve = spki(1).to_vec();
        other_curve[8] = 0x71;

        let cases = [
            ("the key", &only, vec![spki(1)], None),
            ("another", &only, vec![spki(2)], DENIED),
            ("any key", &any, vec![spki(2)], None),
            ("a chain", &only, vec![spki(1), spki(1)], MALFORMED),
            ("a byte short", &only, vec![short], MALFORMED),
            ("a byte long", &only, vec![long], MALFORMED),
            ("an algorithm that is not Ed25519", &only, vec![other_curve.into()], MALFORMED),
            ("nothing", &any, vec![Vec::new().into()], MALFORMED),
        ];
        for (name, verifier, chain, expect) in cases {
            let expect = expect.map_or(Ok(()), |error| Err(Error::from(error)));
            assert_eq!(verifier.verify_key(&chain[0], &chain[1..]), expect, "{name}");
        }
    }
}
