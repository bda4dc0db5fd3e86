//! Checks a certificate's validity period, names and chain as a client would, so that the operator
//! can be warned early.

use std::time::Duration;

use meetpoint_acme::{HostName, Issuer};
use meetpoint_io::tls::Validity;
use meetpoint_proto::seed::Host;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use serde::{Deserialize, Serialize};

use crate::types::warning::CertificateWarning;
use crate::util::clock::UnixMs;

/// The warning about a certificate's expiry begins at most this long before it. Renewal tools renew earlier.
const MAX_NOTICE_S: u64 = 21 * 24 * 3600;
/// The expiry warning for a short-lived certificate begins when `lifetime / NOTICE_DIVISOR` remains.
const NOTICE_DIVISOR: u64 = 4;

/// The object identifier id-ad-caIssuers in DER (RFC 5280, section 4.2.2.1).
const CA_ISSUERS: [u8; 10] = [0x06, 0x08, 0x2B, 0x06, 0x01, 0x05, 0x05, 0x07, 0x30, 0x02];

/// What an operator needs to know about a certificate.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CertificateSummary {
    pub(crate) issuer: String,
    pub(crate) is_self_signed: bool,
    pub(crate) not_after_s: u64,
}

impl CertificateSummary {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let Issuer { name, is_subject } = Issuer::of(certificate)?;
        let not_after_s = Validity::of(certificate)?.not_after_s;
        Some(Self { issuer: name, is_self_signed: is_subject, not_after_s })
    }
}

/// The warning at this time, if the certificate is not valid or expires soon.
pub(super) fn warning(validity: Validity, now: UnixMs) -> Option<CertificateWarning> {
    let Validity { not_before_s, not_after_s } = validity;
    let now_s = now.unsigned() / 1000;
    let notice_s = MAX_NOTICE_S.min(not_after_s.saturating_sub(not_before_s) / NOTICE_DIVISOR);
    if now_s < not_before_s {
        Some(CertificateWarning::NotYetValid(Duration::from_secs(not_before_s - now_s)))
    } else if now_s > not_after_s {
        Some(CertificateWarning::Ended(Duration::from_secs(now_s - not_after_s)))
    } else if now_s.saturating_add(notice_s) >= not_after_s {
        Some(CertificateWarning::Ends(Duration::from_secs(not_after_s - now_s)))
    } else {
        None
    }
}

/// True if the chain is a single certificate that names a URL for its issuer's certificate, as those issued by the intermediates of public
/// authorities do. Clients don't fetch that URL.
pub(super) fn lacks_issuer(chain: &[CertificateDer<'_>]) -> bool {
    matches!(chain, [own] if own.windows(CA_ISSUERS.len()).any(|part| part == CA_ISSUERS))
}

/// Whether the certificate is valid for this host.
pub(super) fn is_for(certificate: &CertificateDer<'_>, host: &Host) -> bool {
    let name = match host {
        Host::Ip(ip) => Ok(ServerName::from(*ip)),
        Host::Dns(name) => ServerName::try_from(name.as_str()),
    };
    let parsed = ParsedCertificate::try_from(certificate);
    matches!((name, parsed), (Ok(name), Ok(parsed)) if verify_server_name(&parsed, &name).is_ok())
}

/// Returns the first fully qualified name in the certificate that is not a wildcard.
pub(super) fn first_name(certificate: &CertificateDer<'_>) -> Option<HostName> {
    let parsed = webpki::EndEntityCert::try_from(certificate).ok()?;
    parsed.valid_dns_names().filter_map(|name| name.parse::<HostName>().ok()).find(|name| !name.is_label())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    const DAY_S: u64 = 24 * 3600;

    fn certificate(names: &[&str], days: u64) -> CertificateDer<'static> {
        let names = names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let mut params = CertificateParams::new(names).unwrap();
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = params.not_before + Duration::from_secs(days * DAY_S);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().into()
    }

    #[test]
    fn warning_begins_weeks_before_expiry_and_stays_after_it() {
        let days = |days| Duration::from_secs(days * DAY_S);
        for (valid, notice) in [(90, 21), (40, 10), (825, 21), (4, 1)] {
            let validity = Validity::of(&certificate(&["localhost"], valid)).unwrap();
            let Validity { not_before_s, not_after_s } = validity;
            assert_eq!(not_after_s - not_before_s, valid * DAY_S);
            let at = |at_s: u64| warning(validity, UnixMs(at_s as i64 * 1000));
            assert_eq!(at(not_before_s - DAY_S), Some(CertificateWarning::NotYetValid(days(1))));
            assert_eq!(at(not_before_s), None);
            assert_eq!(at(not_after_s - notice * DAY_S - 1), None, "{valid}");
            assert_eq!(at(not_after_s - notice * DAY_S), Some(CertificateWarning::Ends(days(notice))));
            assert_eq!(at(not_after_s + 2 * DAY_S), Some(CertificateWarning::Ended(days(2))));
        }
    }

    #[test]
    fn a_certificate_is_for_the_hosts_that_it_names() {
        let certificate = certificate(&["*.example.org", "203.0.113.10"], 90);
        for (host, expect) in [
            ("a.example.org", true),
            ("203.0.113.10", true),
            ("example.org", false),
            ("a.example.com", false),
            ("203.0.113.11", false),
        ] {
            assert_eq!(is_for(&certificate, &host.parse().unwrap()), expect, "{host}");
        }
    }
}
