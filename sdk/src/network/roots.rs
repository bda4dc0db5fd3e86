//! The root certificates that a node's TLS connections to servers trust.

use meetpoint_io::tls::TrustedRoots;
use meetpoint_proto::text;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

/// The source of the root certificates.
#[derive(Debug, Clone, Default)]
pub(crate) enum Roots {
    /// The system's trust store. Reading it takes milliseconds, so that only happens if a
    /// certificate matches no fingerprint.
    #[default]
    Native,
    /// The application's own certificates.
    Given(TrustedRoots),
}

impl Roots {
    /// Parses PEM bundles, or selects the system's trust store if there are none.
    ///
    /// Returns `None` if a bundle contains no usable certificate. Otherwise, unusable certificates
    /// are skipped, because the bundles of operating systems often include some.
    pub(crate) fn from_pem(bundles: &[String]) -> Option<Self> {
        if bundles.is_empty() {
            return Some(Self::Native);
        }

        let mut store = RootCertStore::empty();
        for bundle in bundles {
            let bundle = text::pem(bundle);
            let certificates = CertificateDer::pem_slice_iter(bundle.as_bytes()).flatten();
            let (added, _) = store.add_parsable_certificates(certificates);
            if added == 0 {
                return None;
            }
        }
        Some(Self::Given(TrustedRoots::only(store)))
    }

    pub(crate) fn load(&self) -> TrustedRoots {
        match self {
            Self::Native => TrustedRoots::system(&[]),
            Self::Given(roots) => roots.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bundle_must_contain_a_certificate() {
        let generated = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let pem = generated.cert.pem();

        for (bundles, expected) in [
            (vec![pem.repeat(2), pem.clone()], Some(3)),
            (vec![format!("\u{feff}# Our CA\n{pem}").replace('\n', "\r\n")], Some(1)),
            (vec![pem.replace('\n', "\\n")], Some(1)),
            (vec![pem, "ca.pem".to_owned()], None),
            (vec![generated.signing_key.serialize_pem()], None),
            (vec![String::new()], None),
        ] {
            assert_eq!(Roots::from_pem(&bundles).map(|roots| roots.load().count()), expected, "{bundles:?}");
        }
    }
}
