//! The server keys that a node trusts. A page leaves TLS to the browser.

use std::fmt;
use std::sync::Arc;

use meetpoint_proto::id::Fingerprint;
use thiserror::Error;

/// A set of pinned public key fingerprints.
///
/// A server is trusted if its key matches any of them.
#[derive(Debug, Clone, Default, Eq)]
pub struct Pins {
    pub(super) keys: Arc<[Fingerprint]>,
    /// The issuer of the certificate that was refused. `OpenError::PinMismatch` is released, and can get no field for it.
    pub(crate) refused_issuer: Option<Arc<UnknownIssuer>>,
}

impl PartialEq for Pins {
    fn eq(&self, other: &Self) -> bool {
        self.keys == other.keys
    }
}

/// The name of an authority that this machine does not trust.
#[derive(Debug, PartialEq, Eq, Error)]
#[error(
    "the certificate was issued by \"{0}\", which this machine does not trust. If this is a TLS-inspecting \
     proxy, add its CA certificate to the system trust store, or set SSL_CERT_FILE to that certificate's \
     path. If the node has its own root certificates, add it to those instead"
)]
pub(crate) struct UnknownIssuer(pub(super) String);

impl Pins {
    /// Returns `true` if the set contains no fingerprints.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// These pins with one more.
    #[must_use]
    pub(crate) fn with(&self, fingerprint: Fingerprint) -> Self {
        self.keys.iter().copied().chain([fingerprint]).collect()
    }
}

impl FromIterator<Fingerprint> for Pins {
    fn from_iter<I: IntoIterator<Item = Fingerprint>>(pins: I) -> Self {
        Self { keys: pins.into_iter().collect(), refused_issuer: None }
    }
}

impl fmt::Display for Pins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, pin) in self.keys.iter().enumerate() {
            write!(f, "{}{pin}", if at > 0 { " or " } else { "" })?;
        }
        Ok(())
    }
}
