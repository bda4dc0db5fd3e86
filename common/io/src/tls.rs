//! TLS client configuration with custom certificate verification, and helpers for inspecting
//! certificates.
//!
//! The caller decides which server certificates to accept. The server must always prove during the
//! handshake that it holds the certificate's private key.

mod roots;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::SigningKey;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

pub use self::roots::TrustedRoots;
use crate::post_quantum::X25519MLKEM768;

/// The certificate that a server presents, with the other arguments of [`ServerCertVerifier::verify_server_cert`].
#[derive(Debug, Clone, Copy)]
pub struct ServerCertificate<'a> {
    /// The server's own certificate.
    pub end_entity: &'a CertificateDer<'a>,
    /// The rest of the chain, as the server sent it.
    pub intermediates: &'a [CertificateDer<'a>],
    /// The name that the client connects to.
    pub server_name: &'a ServerName<'a>,
    /// The stapled OCSP response; empty if there is none.
    pub ocsp_response: &'a [u8],
    /// The time of the handshake.
    pub now: UnixTime,
}

/// Returns the cryptography of ring, which only has classical key exchanges.
///
/// TLS clients use it unchanged. Listeners and connections between peers add [`X25519MLKEM768`].
#[must_use]
#[expect(deprecated, reason = "rustls warns that ring has no post-quantum key exchange")]
pub fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}

/// Returns the cryptography for TLS listeners, which also accept [`X25519MLKEM768`].
///
/// Browsers only send key shares for that group and for X25519. Because rustls prefers P-384 to
/// X25519, a listener without the hybrid group would need another round trip to request a share.
#[must_use]
pub fn listener_provider() -> CryptoProvider {
    let mut provider = crypto_provider();
    provider.kx_groups.insert(0, X25519MLKEM768);
    provider
}

/// A configuration for TLS 1.2 and 1.3 that accepts a certificate if `check` does.
///
/// # Errors
/// The cryptography provider lacks the algorithms of TLS, which is a fault of the build.
pub fn client_config<F>(check: F) -> Result<ClientConfig, Error>
where
    F: Fn(ServerCertificate<'_>) -> Result<(), Error> + Send + Sync + 'static,
{
    let provider = Arc::new(crypto_provider());
    let verifier = Verifier { check, algorithms: provider.signature_verification_algorithms };
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth())
}

/// A configuration that trusts the machine's roots, and the `given` authorities or self-signed certificates. Reads files.
///
/// # Errors
/// As [`client_config`].
pub fn client_config_trusting(given: Vec<CertificateDer<'static>>) -> Result<ClientConfig, Error> {
    let roots = TrustedRoots::system(&given);
    client_config(move |shown| {
        // A self-signed certificate usually calls itself an authority, and the check of chains refuses such a one for a server.
        if given.contains(shown.end_entity) {
            return Ok(());
        }
        roots.verify(shown)
    })
}

/// The common name of a certificate's issuer, without control characters; `None` if it has none, or the certificate is self-signed.
#[must_use]
pub fn issuer(certificate: &CertificateDer<'_>) -> Option<String> {
    /// The object identifier 2.5.4.3 in DER. Its value has 64 characters at most (RFC 5280, appendix A.1).
    const COMMON_NAME: [u8; 5] = [6, 3, 0x55, 4, 3];
    let parsed = webpki::EndEntityCert::try_from(certificate)
        .ok()
        .filter(|parsed| parsed.issuer() != parsed.subject())?;
    let at = parsed.issuer().windows(COMMON_NAME.len()).position(|bytes| bytes == COMMON_NAME)?;
    let [_tag, len, value @ ..] = &parsed.issuer()[at + COMMON_NAME.len()..] else { return None };
    Some(String::from_utf8_lossy(value.get(..usize::from(*len))?).replace(char::is_control, ""))
}

/// Signs a message with the private key of a certificate. Returns `None` if that fails.
#[must_use]
pub fn sign(key: &dyn SigningKey, message: &[u8]) -> Option<Vec<u8>> {
    let schemes = [
        SignatureScheme::ECDSA_NISTP256_SHA256,
        SignatureScheme::ECDSA_NISTP384_SHA384,
        SignatureScheme::ED25519,
        SignatureScheme::RSA_PSS_SHA256,
    ];
    key.choose_scheme(&schemes)?.sign(message).ok()
}

/// Verifies a signature from [`sign`]. The key is a DER-encoded `SubjectPublicKeyInfo`.
#[must_use]
pub fn verify(public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let public_key = public_key.into();
    let Ok(key) = webpki::RawPublicKeyEntity::try_from(&public_key) else { return false };

    let algorithms = crypto_provider().signature_verification_algorithms.all;
    algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
}

/// When a certificate is valid, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// The first second.
    pub not_before_s: u64,
    /// The last second.
    pub not_after_s: u64,
}

impl Validity {
    /// The validity of a certificate; `None` if it is never valid.
    #[must_use]
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let parsed = ParsedCertificate::try_from(certificate).ok()?;
        let algorithms = crypto_provider().signature_verification_algorithms.all;
        // The library reveals the dates only in its errors about a time that is too early or too late.
        let refusal = |at_s| {
            let at = UnixTime::since_unix_epoch(Duration::from_secs(at_s));
            verify_server_cert_signed_by_trust_anchor(&parsed, &RootCertStore::empty(), &[], at, algorithms)
                .err()
        };
        let not_before_s = match refusal(0)? {
            Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. }) => {
                not_before.as_secs()
            }
            _ => 0,
        };
        match refusal(u64::MAX)? {
            Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
                Some(Self { not_before_s, not_after_s: not_after.as_secs() })
            }
            _ => None,
        }
    }
}

struct Verifier<F> {
    check: F,
    algorithms: WebPkiSupportedAlgorithms,
}

impl<F> fmt::Debug for Verifier<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").finish_non_exhaustive()
    }
}

impl<F> ServerCertVerifier for Verifier<F>
where
    F: Fn(ServerCertificate<'_>) -> Result<(), Error> + Send + Sync,
{
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        (self.check)(ServerCertificate { end_entity, intermediates, server_name, ocsp_response, now })?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::PrivatePkcs8KeyDer;
    use rustls::sign::{CertifiedKey, SingleCertAndKey};
    use rustls::version::{TLS12, TLS13};
    use rustls::{ServerConfig, SupportedProtocolVersion};
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;

    async fn connects(
        version: &'static SupportedProtocolVersion,
        is_accepted: bool,
        holds_key: bool,
    ) -> bool {
        let certified = rcgen::generate_simple_self_signed(["server".to_owned()]).unwrap();
        let key = if holds_key { certified.signing_key } else { rcgen::KeyPair::generate().unwrap() };
        let key = ring::sign::any_supported_type(&PrivatePkcs8KeyDer::from(key.serialize_der()).into());
        let identity = CertifiedKey::new(vec![certified.cert.der().clone()], key.unwrap());
        let server = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
        let client = client_config(move |_| {
            if is_accepted { Ok(()) } else { Err(CertificateError::ApplicationVerificationFailure.into()) }
        });
        let (near, far) = tokio::io::duplex(1 << 16);
        let connecting =
            TlsConnector::from(Arc::new(client.unwrap())).connect("server".try_into().unwrap(), near);
        let (connected, _) = tokio::join!(connecting, TlsAcceptor::from(Arc::new(server)).accept(far));
        connected.is_ok()
    }

    #[test]
    fn a_signature_is_only_valid_for_its_key_and_message() {
        let keys = [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519]
            .map(|kind| {
                let key =
                    PrivatePkcs8KeyDer::from(rcgen::KeyPair::generate_for(kind).unwrap().serialize_der());
                ring::sign::any_supported_type(&key.into()).unwrap()
            });

        for (signer, key) in keys.iter().enumerate() {
            let signature = sign(&**key, b"message").unwrap();
            for (verifier, key) in keys.iter().enumerate() {
                let public_key = key.public_key().unwrap();
                assert_eq!(verify(&public_key, b"message", &signature), signer == verifier);
                assert!(!verify(&public_key, b"another message", &signature));
            }
        }
    }

    #[tokio::test]
    async fn server_needs_an_accepted_certificate_and_its_key() {
        for version in [&TLS12, &TLS13] {
            assert!(connects(version, true, true).await, "{version:?}");
            assert!(!connects(version, false, true).await, "{version:?}: the check refuses");
            assert!(!connects(version, true, false).await, "{version:?}: signed with another key");
        }
    }
}
