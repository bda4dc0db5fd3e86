//! Parses an issuer's public keys from PEM or from a JWK Set.
//!
//! Error messages never include the input, because it may be a private key.

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::Algorithm;
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::Value;

use crate::store::issuers::IssuerKey;

/// The most keys of an issuer. A pass without a `kid` is tried with each.
const MAX_KEYS: usize = 16;
/// The remedy for keys that can't be used.
pub(crate) const EXPECTED: &str =
    "expected 1 to 16 public keys of type Ed25519, P-256 or RSA (2048 to 8192 bits)";
/// Each algorithm's `AlgorithmIdentifier` in DER (RFC 8410, RFC 5480, RFC 3279).
const IDENTIFIERS: [(Algorithm, &[u8]); 3] = [
    (Algorithm::EdDSA, b"\x30\x05\x06\x03\x2b\x65\x70"),
    (
        Algorithm::ES256,
        b"\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07",
    ),
    (Algorithm::RS256, b"\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00"),
];

/// Reads all sections `PUBLIC KEY`.
pub(crate) fn from_pem(text: &str) -> Result<Vec<IssuerKey>, &'static str> {
    if text.contains("PRIVATE KEY") || !text.contains("BEGIN PUBLIC KEY") {
        return Err("expected only a PEM public key (BEGIN PUBLIC KEY); do not include the private \
                    key. Extract the public key with `openssl pkey -in FILE -pubout`");
    }
    let keys: Option<Vec<IssuerKey>> = SubjectPublicKeyInfoDer::pem_slice_iter(text.as_bytes())
        .map(|der| from_der(der.ok()?.as_ref()))
        .collect();
    keys.filter(|keys| keys.len() <= MAX_KEYS).ok_or(EXPECTED)
}

/// Reads a JWK Set. Keys for other purposes and algorithms are skipped (RFC 7517, section 5).
pub(crate) fn from_jwks(set: &Value) -> Result<Vec<IssuerKey>, &'static str> {
    let all = set["keys"].as_array().ok_or("expected a JWK Set (a JSON object with a `keys` array)")?;
    if all.iter().any(|jwk| jwk.get("d").is_some()) {
        return Err("the JWK Set contains a private key; rotate that key and provide only public keys");
    }
    let keys: Vec<IssuerKey> = all.iter().filter_map(from_jwk).collect();
    if keys.len() <= MAX_KEYS { Ok(keys) } else { Err(EXPECTED) }
}

fn from_der(der: &[u8]) -> Option<IssuerKey> {
    let parts = yasna::parse_der(der, |reader| {
        reader.read_sequence(|fields| {
            let identifier = fields.next().read_der()?;
            let (bytes, _) = fields.next().read_bitvec_bytes()?;
            Ok((identifier, bytes))
        })
    });
    let (identifier, bytes) = parts.ok()?;
    let (algorithm, _) = IDENTIFIERS.into_iter().find(|(_, known)| *known == identifier.as_slice())?;
    checked(IssuerKey { kid: None, algorithm, bytes })
}

fn from_jwk(jwk: &Value) -> Option<IssuerKey> {
    let part = |name: &str| BASE64URL_NOPAD.decode(jwk[name].as_str()?.trim_end_matches('=').as_bytes()).ok();
    let (algorithm, bytes) = match (jwk["kty"].as_str()?, jwk["crv"].as_str(), jwk["alg"].as_str()) {
        ("OKP", Some("Ed25519"), None | Some("EdDSA")) => (Algorithm::EdDSA, part("x")?),
        ("EC", Some("P-256"), None | Some("ES256")) => {
            (Algorithm::ES256, [vec![4], part("x")?, part("y")?].concat())
        }
        ("RSA", _, None | Some("RS256")) => (Algorithm::RS256, rsa_key(&part("n")?, &part("e")?)),
        _ => return None,
    };
    let is_for_signatures = matches!(jwk["use"].as_str(), None | Some("sig"));
    checked(IssuerKey { kid: jwk["kid"].as_str().map(str::to_owned), algorithm, bytes })
        .filter(|_| is_for_signatures)
}

/// The `RSAPublicKey` of RFC 8017.
fn rsa_key(modulus: &[u8], exponent: &[u8]) -> Vec<u8> {
    yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields.next().write_bigint_bytes(modulus, true);
            fields.next().write_bigint_bytes(exponent, true);
        });
    })
}

/// Refuses a key of a length that ring would refuse at every pass.
fn checked(key: IssuerKey) -> Option<IssuerKey> {
    let is_usable = matches!(
        (key.algorithm, key.bytes.len()),
        (Algorithm::EdDSA, 32) | (Algorithm::ES256, 65) | (Algorithm::RS256, 268..=1040)
    );
    is_usable.then_some(key)
}
