//! Warns the operator about certificates that should have been issued or renewed by now.

use std::time::Duration;

use meetpoint_acme::{CertificateStatus, HostName};

use super::Identity;
use crate::util::clock::UnixMs;

/// Lists the certificates that need the operator at this time. It must not block.
pub(crate) type CertificateSource = Box<dyn Fn(UnixMs) -> Vec<OverdueCertificate> + Send + Sync>;

/// A certificate that should have been renewed or issued by now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OverdueCertificate {
    /// The host that it is for.
    pub(crate) name: String,
    /// `None` if there is no certificate yet.
    pub(crate) not_after: Option<UnixMs>,
    /// Why there is no new one, if that is known. Notifications include it.
    pub(crate) reason: Option<String>,
}

impl OverdueCertificate {
    /// Describes an automatic certificate that could not be obtained or renewed.
    pub(crate) fn of_order(name: &HostName, status: &CertificateStatus) -> Self {
        let not_after = status.not_after_s.map(|seconds| UnixMs(0).plus(Duration::from_secs(seconds)));
        Self { name: name.to_string(), not_after, reason: status.error.clone() }
    }

    /// The identity's certificate, if it has ended or ends soon.
    pub(crate) fn of(identity: &Identity, now: UnixMs) -> Option<Self> {
        let (not_after, reason) = identity.expiry(now)?;
        let name = identity.host().map_or_else(|| "the server".to_owned(), ToString::to_string);
        Some(Self { name, not_after: Some(not_after), reason })
    }
}
