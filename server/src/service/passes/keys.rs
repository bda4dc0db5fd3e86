//! Parses an issuer's public keys from PEM or from a JWK Set.
//!
//! Error messages never include the input, because it may be a private key.

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::Algorithm;
use meetpoint_proto::pass::{identifier, pem_sections};
use serde_json::Value;

use super::signature;
use crate::store::issuers::IssuerKey;

/// The maximum number of keys of an issuer. Some providers keep all their earlier keys published.
const MAX_KEYS: usize = 256;
/// The remedy for keys that can't be used.
const EXPECTED: &str =
    "expected 1 to 256 public signing keys of type Ed25519, P-256, P-384 or RSA (2048 to 8192 bits)";
/// Each algorithm's `AlgorithmIdentifier` in DER (RFC 8410, RFC 5480, RFC 3279).
const IDENTIFIERS: [(Algorithm, &[u8]); 4] = [
    (Algorithm::EdDSA, b"\x30\x05\x06\x03\x2b\x65\x70"),
    (
        Algorithm::ES256,
        b"\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07",
    ),
    (Algorithm::ES384, b"\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x05\x2b\x81\x04\x00\x22"),
    (Algorithm::RS256, b"\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00"),
];

/// Reads the keys of all `PUBLIC KEY` sections. If there are none, reads PKCS #1 keys, or else the
/// first certificate. Any further certificates belong to CAs, which must not sign passes.
pub(crate) fn from_pem(text: &str) -> Result<Vec<IssuerKey>, &'static str> {
    if text.contains("PRIVATE KEY") {
        return Err(
            "do not include the private key; extract the public key with `openssl pkey -in FILE -pubout`",
        );
    }

    let mut keys: Vec<_> = pem_sections(text, "PUBLIC KEY").map(|der| from_der(&der?)).collect();
    if keys.is_empty() {
        keys.extend(pem_sections(text, "RSA PUBLIC KEY").map(|der| checked(Algorithm::RS256, der?)));
    }
    if keys.is_empty() {
        let certificate = pem_sections(text, "CERTIFICATE").next().ok_or(
            "expected PEM text that starts with -----BEGIN PUBLIC KEY----- or -----BEGIN CERTIFICATE-----",
        )?;
        keys.push(certificate.and_then(|der| from_certificate(&der)));
    }
    counted(keys.into_iter().collect::<Option<_>>().ok_or(EXPECTED)?)
}

/// Reads a JWK Set, a single JWK, or the map from key IDs to certificates that Firebase publishes.
/// Keys for other purposes and algorithms are skipped (RFC 7517, section 5).
pub(crate) fn from_jwks(set: &Value) -> Result<Vec<IssuerKey>, &'static str> {
    if set["jwks_uri"].is_string() && set["keys"].is_null() {
        return Err("this is an OpenID Connect discovery document rather than a JWK Set; use its URL with \
                    --oidc (`oidc_url`), or use the URL in its `jwks_uri` field");
    }

    let all = match set["keys"].as_array() {
        Some(all) => all.as_slice(),
        None if set["kty"].is_string() => std::slice::from_ref(set),
        None => {
            return counted(
                from_pem_map(set).ok_or("expected a JWK Set (a JSON object with a `keys` array)")?,
            );
        }
    };
    if all.iter().any(|jwk| !jwk["d"].is_null()) {
        return Err("the JWK Set contains a private key; rotate that key and provide only public keys");
    }
    counted(all.iter().filter_map(from_jwk).collect())
}

fn counted(keys: Vec<IssuerKey>) -> Result<Vec<IssuerKey>, &'static str> {
    if (1..=MAX_KEYS).contains(&keys.len()) { Ok(keys) } else { Err(EXPECTED) }
}

fn from_pem_map(map: &Value) -> Option<Vec<IssuerKey>> {
    let keys = map.as_object()?.iter().map(|(kid, pem)| {
        let key = from_pem(pem.as_str()?).ok()?.pop()?;
        Some(IssuerKey { kid: Some(kid.clone()), ..key })
    });
    keys.collect()
}

/// Extracts a certificate's key. Unlike webpki, this accepts X.509 version 1.
fn from_certificate(der: &[u8]) -> Option<IssuerKey> {
    #[allow(clippy::redundant_closure_for_method_calls, reason = "the method is not generic over lifetimes")]
    let fields = |der: &[u8]| {
        yasna::parse_der(der, |reader| reader.collect_sequence_of(|field| field.read_der())).ok()
    };
    fields(fields(der)?.first()?)?.iter().find_map(|field| from_der(field))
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
    checked(algorithm, bytes)
}

fn from_jwk(jwk: &Value) -> Option<IssuerKey> {
    let part = |name: &str| BASE64URL_NOPAD.decode(jwk[name].as_str()?.trim_end_matches('=').as_bytes()).ok();
    let point = || Some([vec![4], part("x")?, part("y")?].concat());

    // Some backends derive the public JWK from the private one, and leave `sign` in `key_ops`.
    let is_for_signatures = matches!(jwk["use"].as_str(), None | Some("sig"))
        && jwk["key_ops"]
            .as_array()
            .is_none_or(|ops| ops.is_empty() || ops.iter().any(|op| op == "verify" || op == "sign"));
    if !is_for_signatures {
        return None;
    }

    let mut key = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
        ("OKP", Some("Ed25519")) => checked(Algorithm::EdDSA, part("x")?)?,
        ("EC", Some("P-256")) => checked(Algorithm::ES256, point()?)?,
        ("EC", Some("P-384")) => checked(Algorithm::ES384, point()?)?,
        ("RSA", _) => checked(Algorithm::RS256, rsa_key(&part("n")?, &part("e")?))?,
        _ => return None,
    };
    if let Some(name) = jwk["alg"].as_str() {
        key.algorithm = signature::algorithm(name).filter(|named| signature::supports(&key, *named))?;
        key.is_any_rsa = false;
    }
    Some(IssuerKey { kid: identifier(&jwk["kid"]), ..key })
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

/// Creates a key, unless `ring` would reject its length for every pass.
fn checked(algorithm: Algorithm, bytes: Vec<u8>) -> Option<IssuerKey> {
    let is_usable = matches!(
        (algorithm, bytes.len()),
        (Algorithm::EdDSA, 32)
            | (Algorithm::ES256, 65)
            | (Algorithm::ES384, 97)
            | (Algorithm::RS256, 268..=1040)
    );
    is_usable.then_some(IssuerKey { kid: None, algorithm, is_any_rsa: algorithm == Algorithm::RS256, bytes })
}
