//! A TLS client whose caller decides which server certificates are acceptable.
//!
//! Whatever the caller accepts, the server still has to prove in the handshake that it holds the certificate's key.

use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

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

/// A configuration for TLS 1.2 and 1.3 that accepts a certificate if `check` does.
///
/// # Errors
/// The cryptography provider lacks the algorithms of TLS, which is a fault of the build.
pub fn client_config<F>(check: F) -> Result<ClientConfig, Error>
where
    F: Fn(ServerCertificate<'_>) -> Result<(), Error> + Send + Sync + 'static,
{
    let provider = Arc::new(ring::default_provider());
    let verifier = Verifier { check, algorithms: provider.signature_verification_algorithms };
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth())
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
    use rustls::{CertificateError, ServerConfig, SupportedProtocolVersion};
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
        let server = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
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

    #[tokio::test]
    async fn server_needs_an_accepted_certificate_and_its_key() {
        for version in [&TLS12, &TLS13] {
            assert!(connects(version, true, true).await, "{version:?}");
            assert!(!connects(version, false, true).await, "{version:?}: the check refuses");
            assert!(!connects(version, true, false).await, "{version:?}: signed with another key");
        }
    }
}
