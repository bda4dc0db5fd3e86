//! Reads the fields of an X.509 certificate that rustls does not expose (RFC 5280, section 4.1).

use instant_acme::CertificateIdentifier;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use yasna::Tag;
use yasna::models::TaggedDerValue;
use yasna::tags::{TAG_INTEGER, TAG_SEQUENCE};

/// The object identifier 2.5.29.35 in DER.
const AUTHORITY_KEY_IDENTIFIER: [u8; 3] = [0x55, 29, 35];
/// The object identifiers 2.5.4.10 and 2.5.4.3 in DER.
const ORGANIZATION: [u8; 3] = [0x55, 4, 10];
const COMMON_NAME: [u8; 3] = [0x55, 4, 3];

/// The issuer of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issuer {
    /// The issuer's organization and common name.
    pub name: String,
    /// Whether the issuer is also the certificate's subject.
    pub is_subject: bool,
}

impl Issuer {
    /// Returns `None` if the certificate is malformed.
    #[must_use]
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        let mut parts = fields(sequence(certificate)?.first()?)?;
        parts.retain(|part| part.tag() == TAG_SEQUENCE);
        let [_signature, issuer, _validity, subject, ..] = &parts[..] else { return None };

        let attributes: Vec<_> = fields(issuer)?.iter().filter_map(|set| sequence(set.value())).collect();
        let text = |id: [u8; 3]| {
            let attribute =
                attributes.iter().find(|pair| pair.first().is_some_and(|key| key.value() == id))?;
            Some(String::from_utf8_lossy(attribute.get(1)?.value()))
        };

        let mut words: Vec<_> = [ORGANIZATION, COMMON_NAME].into_iter().filter_map(text).collect();
        words.dedup();
        Some(Self { name: words.join(" "), is_subject: issuer == subject })
    }
}

/// The identifier of the first certificate of a chain in PEM (RFC 9773, section 4.1).
pub(crate) fn identifier(chain: &str) -> Option<CertificateIdentifier<'static>> {
    let certificate = CertificateDer::from_pem_slice(chain.as_bytes()).ok()?;
    let signed = sequence(&certificate)?.into_iter().next()?;
    let extensions = sequence(field(&signed, Tag::context(3))?.value())?;
    let extension = extensions.iter().find_map(|extension| {
        let mut parts = fields(extension)?;
        parts.pop().filter(|_| parts.first().is_some_and(|id| id.value() == AUTHORITY_KEY_IDENTIFIER))
    })?;
    let key = field(&parse(extension.value())?, Tag::context(0))?;
    let serial = field(&signed, TAG_INTEGER)?;
    Some(CertificateIdentifier::new(key.value().into(), serial.value().into()))
}

fn parse(der: &[u8]) -> Option<TaggedDerValue> {
    yasna::parse_der(der, read).ok()
}

fn read(reader: yasna::BERReader<'_, '_>) -> yasna::ASN1Result<TaggedDerValue> {
    reader.read_tagged_der()
}

fn sequence(der: &[u8]) -> Option<Vec<TaggedDerValue>> {
    yasna::parse_der(der, |reader| reader.collect_sequence_of(read)).ok()
}

fn fields(value: &TaggedDerValue) -> Option<Vec<TaggedDerValue>> {
    sequence(&yasna::construct_der(|writer| writer.write_tagged_der(value)))
}

fn field(value: &TaggedDerValue, tag: Tag) -> Option<TaggedDerValue> {
    fields(value)?.into_iter().find(|field| field.tag() == tag)
}
