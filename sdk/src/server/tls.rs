//! TLS configuration for the control channel, including verification of the server's certificate.
//!
//! A certificate is accepted if either of these conditions holds:
//!
//! * Its public key matches the fingerprint from the join token. The rest of the certificate is
//!   then ignored, so the server can be reached under any host name. The server can also renew a
//!   self-signed certificate, as long as it keeps the same key.
//! * It is valid for the host name and signed by a CA that the system trusts, as with any web
//!   server. If the node has a fingerprint, the server must also confirm the host before the node
//!   uses the connection, because a seed can have such a certificate too (`stream/host_proof.rs`).
//!
//! A node that has a cluster secret but no fingerprint also accepts any other certificate. In that
//! case, the node reveals nothing about itself until the server has proven that it knows the secret
//! ([`crate::server::secret_trust`]).

use std::sync::{Arc, OnceLock};

use meetpoint_io::tls::{ServerCertificate, TrustedRoots, issuer};
use meetpoint_proto::id::Fingerprint;
use rustls::pki_types::CertificateDer;
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, Error, OtherError};
use sha2::{Digest, Sha256};
use thiserror::Error;

use crate::network::roots::Roots;

mod trust;

pub use trust::Pins;
use trust::UnknownIssuer;
pub(crate) use trust::UnprovenHost;

/// The control channel is a WebSocket, which starts as HTTP/1.1 (RFC 6455, section 1.7). The second name is that of STUN and
/// TURN (RFC 7443), for servers whose TURN port is opened by the same function; HTTP servers ignore it.
pub(crate) const CONTROL_ALPN: &[&[u8]] = &[b"http/1.1", TURN_ALPN];
/// The protocols for all other requests. The list must differ from [`CONTROL_ALPN`], which an
/// overloaded server uses to recognize joins and hold them back.
pub(crate) const REQUEST_ALPN: &[&[u8]] = &[b"http/1.1", b"http/1.0", TURN_ALPN];
pub(crate) const TURN_ALPN: &[u8] = b"stun.turn";

/// Receives the fingerprint of a certificate that was accepted without a pin or a root.
pub(crate) type Unverified = OnceLock<Fingerprint>;

/// The server has neither a pinned key nor a public certificate.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("expected key {expected}, found {found}")]
pub(crate) struct PinMismatch {
    /// The token's fingerprint, and others that were given.
    pub(crate) expected: Pins,
    /// The fingerprint of the server's key.
    pub(crate) found: Fingerprint,
}

/// A TLS configuration that accepts a server by one of `pins`, or by `roots` and its host name. Without pins but with `unverified`, it
/// accepts every server, and stores the fingerprint there if no root vouches for it.
pub(crate) fn client_config(
    pins: Pins,
    roots: Roots,
    protocols: &[&[u8]],
    unverified: Option<Arc<Unverified>>,
) -> Result<ClientConfig, Error> {
    let verifier = ServerVerifier { pins, roots, unverified, loaded_roots: OnceLock::new() };
    let mut config = meetpoint_io::tls::client_config(move |certificate| verifier.check(certificate))?;
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(config)
}

/// The mismatch behind a failed handshake, if that was why it failed.
pub(crate) fn pin_mismatch(error: &Error) -> Option<&PinMismatch> {
    match error {
        Error::InvalidCertificate(CertificateError::Other(OtherError(inner))) => inner.downcast_ref(),
        _ => None,
    }
}

/// SHA-256 over the certificate's SubjectPublicKeyInfo.
pub(crate) fn fingerprint(certificate: &CertificateDer<'_>) -> Result<Fingerprint, Error> {
    let spki = ParsedCertificate::try_from(certificate)?.subject_public_key_info();
    Ok(Fingerprint::from_bytes(Sha256::digest(spki.as_ref()).into()))
}

struct ServerVerifier {
    pins: Pins,
    roots: Roots,
    unverified: Option<Arc<Unverified>>,
    loaded_roots: OnceLock<TrustedRoots>,
}

impl ServerVerifier {
    fn check(&self, certificate: ServerCertificate<'_>) -> Result<(), Error> {
        let end_entity = certificate.end_entity;
        let found = fingerprint(end_entity)?;
        if self.pins.keys.contains(&found) {
            return Ok(());
        }

        let verdict = self.loaded_roots.get_or_init(|| self.roots.load()).verify(certificate);
        let is_unknown = verdict == Err(CertificateError::UnknownIssuer.into());
        let refused_issuer =
            issuer(end_entity).filter(|_| is_unknown).map(|name| Arc::new(UnknownIssuer(name)));
        if self.pins.is_empty() {
            return match (verdict, &self.unverified, refused_issuer) {
                (Err(_), Some(unverified), _) => {
                    unverified.get_or_init(|| found);
                    Ok(())
                }
                (_, _, Some(issuer)) => Err(CertificateError::Other(OtherError(issuer)).into()),
                (verdict, ..) => verdict,
            };
        }
        // With pins, the mismatch is the helpful error, and not the reason why the roots refuse too.
        verdict.map_err(|_| {
            let mismatch = PinMismatch { expected: Pins { refused_issuer, ..self.pins.clone() }, found };
            CertificateError::Other(OtherError(Arc::new(mismatch))).into()
        })
    }
}
