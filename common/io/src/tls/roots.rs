//! Verifies server certificates against the system's root certificates, or against given ones.

use std::sync::Arc;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::CertificateDer;
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};

use super::{ServerCertificate, crypto_provider};

/// The certificate authorities that a client trusts.
#[derive(Debug, Clone)]
pub struct TrustedRoots {
    store: Arc<RootCertStore>,
    includes_system: bool,
}

impl TrustedRoots {
    /// Trusts the system's authorities and the `extra` ones. This reads files, and skips the
    /// certificates that cannot be parsed.
    #[must_use]
    pub fn system(extra: &[CertificateDer<'static>]) -> Self {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        store.add_parsable_certificates(extra.iter().cloned());

        Self { store: Arc::new(store), includes_system: true }
    }

    /// Trusts only the authorities in `store`.
    #[must_use]
    pub fn only(store: RootCertStore) -> Self {
        Self { store: Arc::new(store), includes_system: false }
    }

    /// Returns the number of root certificates.
    #[must_use]
    pub fn count(&self) -> usize {
        self.store.len()
    }

    /// Checks that a trusted authority has issued the certificate for the server's name.
    ///
    /// # Errors
    /// Returns the reason why the certificate is not trusted.
    pub fn verify(&self, certificate: ServerCertificate<'_>) -> Result<(), Error> {
        let ServerCertificate { end_entity, intermediates, server_name, now, .. } = certificate;
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let algorithms = crypto_provider().signature_verification_algorithms.all;

        match verify_server_cert_signed_by_trust_anchor(&parsed, &self.store, intermediates, now, algorithms)
        {
            Ok(()) => verify_server_name(&parsed, server_name),
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer))
                if self.includes_system && is_trusted_on_demand(certificate) =>
            {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

/// Windows only installs most root certificates when its own verifier first needs them, so the
/// store of a new installation can lack even that of Let's Encrypt. The verifier may block while it
/// downloads one.
#[cfg(windows)]
fn is_trusted_on_demand(certificate: ServerCertificate<'_>) -> bool {
    use rustls::client::danger::ServerCertVerifier as _;

    let ServerCertificate { end_entity, intermediates, server_name, ocsp_response, now } = certificate;

    // These variables replace the system's store.
    let is_replaced = ["SSL_CERT_FILE", "SSL_CERT_DIR"].iter().any(|name| std::env::var_os(name).is_some());
    let is_self_signed =
        webpki::EndEntityCert::try_from(end_entity).is_ok_and(|parsed| parsed.issuer() == parsed.subject());
    if is_replaced || is_self_signed {
        return false;
    }

    rustls_platform_verifier::Verifier::new(Arc::new(crypto_provider()))
        .and_then(|system| {
            system.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
        })
        .is_ok()
}

#[cfg(not(windows))]
fn is_trusted_on_demand(_certificate: ServerCertificate<'_>) -> bool {
    false
}
