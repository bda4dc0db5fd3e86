//! The responses to pending TLS-ALPN-01 (RFC 8737) and HTTP-01 (RFC 8555, section 8.3) challenges.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rcgen::{CustomExtension, KeyPair};
use ring::digest::{SHA256, digest};
use rustls::crypto::ring::sign;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::ClientHello;
use rustls::sign::CertifiedKey;

use crate::name::HostName;
use crate::order::{Failure, parameters};

/// The ALPN protocol of a TLS-ALPN-01 validation (RFC 8737, section 6.2).
pub const ACME_PROTOCOL: &[u8] = b"acme-tls/1";
/// The path prefix of an HTTP-01 validation.
pub const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";
/// A server that responds on behalf of another one is not notified when an order completes, so new
/// challenges evict the oldest. The limit is far above the number of concurrent orders.
const MAX_CHALLENGES: usize = 64;

/// The challenges to which a process responds. Clones share their state.
#[derive(Clone, Default)]
pub struct Challenges(Arc<Mutex<VecDeque<Challenge>>>);

struct Challenge {
    name: HostName,
    /// The token and the account key's thumbprint, separated by a dot (RFC 8555, section 8.1).
    key_authorization: String,
    certificate: Arc<CertifiedKey>,
}

impl Challenges {
    /// Adds a challenge, replacing any previous one for the same name.
    ///
    /// # Errors
    /// The challenge certificate could not be generated.
    pub fn insert(&self, name: HostName, key_authorization: String) -> io::Result<()> {
        let certificate = certificate(&name, &key_authorization).map_err(io::Error::other)?;

        let mut challenges = self.0.lock();
        challenges.retain(|challenge| challenge.name != name);
        challenges.push_front(Challenge { name, key_authorization, certificate });
        challenges.truncate(MAX_CHALLENGES);
        Ok(())
    }

    /// Returns the response body for an HTTP request. The host is irrelevant because tokens are
    /// unique, so a proxy may rewrite the `Host` header.
    #[must_use]
    pub fn http_response(&self, path: &str) -> Option<String> {
        let token = path.strip_prefix(CHALLENGE_PATH)?;
        let challenges = self.0.lock();
        let mut responses = challenges.iter().map(|challenge| &challenge.key_authorization);
        responses.find(|response| response.split('.').next() == Some(token)).cloned()
    }

    /// Returns the certificate for a handshake that [is a validation](is_validation).
    #[must_use]
    pub fn tls_response(&self, hello: &ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name: HostName = hello.server_name()?.parse().ok()?;
        let challenges = self.0.lock();
        let challenge =
            challenges.iter().find(|challenge| challenge.name.validation_name() == name.as_str())?;
        Some(Arc::clone(&challenge.certificate))
    }

    pub(crate) fn remove(&self, name: &HostName) {
        self.0.lock().retain(|challenge| challenge.name != *name);
    }
}

/// Returns true for a TLS-ALPN-01 validation, which offers no other protocol (RFC 8737, section 3).
#[must_use]
pub fn is_validation(hello: &ClientHello<'_>) -> bool {
    hello.alpn().is_some_and(|offered| offered.eq([ACME_PROTOCOL]))
}

fn certificate(name: &HostName, key_authorization: &str) -> Result<Arc<CertifiedKey>, Failure> {
    let hash = digest(&SHA256, key_authorization.as_bytes());
    let mut parameters = parameters(name)?;
    parameters.custom_extensions = vec![CustomExtension::new_acme_identifier(hash.as_ref())];

    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let signer = sign::any_ecdsa_type(&PrivatePkcs8KeyDer::from(key.serialize_der()).into())?;
    // `CertifiedKey::from_der` would reject the critical extension.
    Ok(Arc::new(CertifiedKey::new(vec![parameters.self_signed(&key)?.into()], signer)))
}
