//! The certificates that a process has obtained using ACME, and its pending challenges.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_acme::{CertificateStatus, Challenges, HostName};
use meetpoint_io::tls::Validity;
use parking_lot::RwLock;
use rustls::sign::CertifiedKey;

use super::overdue::OverdueCertificate;
use crate::types::warning::CertificateWarning;
use crate::util::clock::UnixMs;

/// The ACME state that all listeners of a process share.
#[derive(Default)]
pub(crate) struct Automatic {
    pub(crate) challenges: Challenges,
    /// These certificates all use the server's key, so pinned fingerprints match them.
    pub(super) issued: RwLock<HashMap<HostName, Arc<CertifiedKey>>>,
    /// The names that this process wants certificates for, best first.
    names: RwLock<Vec<HostName>>,
    /// The state of the orders. This is only updated while this process places them.
    orders: RwLock<BTreeMap<HostName, CertificateStatus>>,
}

impl Automatic {
    pub(crate) fn set_names(&self, names: Vec<HostName>) {
        *self.names.write() = names;
    }

    pub(crate) fn set_orders(&self, orders: BTreeMap<HostName, CertificateStatus>) {
        *self.orders.write() = orders;
    }

    pub(crate) fn certificate(&self, name: &str) -> Option<Arc<CertifiedKey>> {
        self.issued.read().get(&HostName::parse_or_ip(name).ok()?).cloned()
    }

    /// Returns the certificate for one of this machine's IP addresses. Clients never send an
    /// address as the server name, so only one such certificate can be served.
    pub(super) fn ip_certificate(&self) -> Option<Arc<CertifiedKey>> {
        let names = self.names.read();
        names.iter().filter(|name| name.ip().is_some()).find_map(|name| self.certificate(name.as_str()))
    }

    /// Returns the best name that has a certificate.
    pub(crate) fn name(&self) -> Option<HostName> {
        self.names.read().iter().find(|name| self.issued.read().contains_key(name)).cloned()
    }

    /// Returns the earliest expiry time, in seconds since 1970.
    pub(super) fn not_after_s(&self) -> Option<u64> {
        let validity = |name: &HostName| Validity::of(self.certificate(name.as_str())?.cert.first()?);
        self.names.read().iter().filter_map(validity).map(|validity| validity.not_after_s).min()
    }

    /// Returns a warning for each name whose last order failed.
    pub(super) fn warnings(&self, now: UnixMs) -> Vec<CertificateWarning> {
        let left = |end_s: u64| Duration::from_secs(end_s.saturating_sub(now.unsigned() / 1000));
        let warning = |(name, status): (&HostName, &CertificateStatus)| {
            Some(CertificateWarning::OrderFailed {
                name: name.to_string(),
                reason: status.error.clone()?,
                left: status.not_after_s.map(left),
            })
        };
        self.orders.read().iter().filter_map(warning).collect()
    }

    /// Returns the certificates whose orders have failed repeatedly.
    pub(crate) fn overdue(&self) -> Vec<OverdueCertificate> {
        let orders = self.orders.read();
        let failing = orders.iter().filter(|(_, status)| status.keeps_failing);
        failing.map(|(name, status)| OverdueCertificate::of_order(name, status)).collect()
    }
}
