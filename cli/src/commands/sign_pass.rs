//! Implements `meetpoint passes sign` and `meetpoint passes node-id`, which need no server.

use std::path::Path;
use std::time::{Duration, SystemTime};

use data_encoding::BASE64URL_NOPAD;
use meetpoint::NodeKey;
use meetpoint_proto::{shown, text};
use rustls::SignatureScheme;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::sign::Signer;
use serde_json::{Value, json};

use crate::args::{NodeIdArgs, SignArgs};
use crate::exit::Failure;
use crate::input::secret_file;
use crate::output;

struct Algorithm {
    name: &'static str,
    scheme: SignatureScheme,
    /// The size of each of the two integers in an ECDSA signature.
    integer_bytes: Option<usize>,
}

const ALGORITHMS: [Algorithm; 4] = [
    Algorithm { name: "EdDSA", scheme: SignatureScheme::ED25519, integer_bytes: None },
    Algorithm { name: "ES256", scheme: SignatureScheme::ECDSA_NISTP256_SHA256, integer_bytes: Some(32) },
    Algorithm { name: "ES384", scheme: SignatureScheme::ECDSA_NISTP384_SHA384, integer_bytes: Some(48) },
    Algorithm { name: "RS256", scheme: SignatureScheme::RSA_PKCS1_SHA256, integer_bytes: None },
];

/// Prints the ID of a node's key, and creates the key if necessary.
pub(crate) fn node_id(args: &NodeIdArgs) -> Result<(), Failure> {
    let key = NodeKey::load_or_create(&args.key).map_err(Failure::usage)?;
    output::print(key.id())
}

/// Prints a signed pass.
pub(crate) fn sign(args: &SignArgs) -> Result<(), Failure> {
    let (signer, algorithm) = load_key(&args.key)?;
    let now = SystemTime::UNIX_EPOCH.elapsed().map_err(Failure::failed)?;

    let mut header = json!({ "alg": algorithm.name, "typ": "JWT" });
    if let Some(id) = &args.key_id {
        header["kid"] = json!(id);
    }
    let parts = [header, claims(args, now)];
    let message = parts.map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");

    let mut signature = signer.sign(message.as_bytes()).map_err(Failure::failed)?;
    if let Some(width) = algorithm.integer_bytes {
        signature = fixed_width(&signature, width)
            .ok_or_else(|| Failure::failed("failed to encode the ECDSA signature"))?;
    }

    output::print(format_args!("{message}.{}", BASE64URL_NOPAD.encode(&signature)))
}

fn claims(args: &SignArgs, now: Duration) -> Value {
    let mut claims = json!({
        "iss": args.issuer,
        "aud": args.audience,
        "sub": args.owner,
        "iat": now.as_secs(),
        "exp": (now + args.ttl).as_secs(),
        "node": args.node.to_string(),
        "rooms": args.rooms,
        "tags": args.tags,
    });

    if let Some(name) = &args.name {
        claims["name"] = json!(name);
    }
    claims
}

fn load_key(file: &Path) -> Result<(Box<dyn Signer>, Algorithm), Failure> {
    let pem = text::pem(&secret_file::read("--key", file)?);
    let der = PrivateKeyDer::from_pem_slice(pem.as_bytes()).ok();
    let key = der.and_then(|der| any_supported_type(&der).ok());

    let with_signer =
        |algorithm: Algorithm| Some((key.as_ref()?.choose_scheme(&[algorithm.scheme])?, algorithm));
    ALGORITHMS.into_iter().find_map(with_signer).ok_or_else(|| {
        Failure::usage(format!(
            "--key {} is not an unencrypted private key in PEM format (Ed25519, P-256, P-384, or RSA with \
             2048 to 4096 bits); create one with `openssl genpkey -algorithm ed25519 -out FILE`",
            shown::secret_file(file)
        ))
    })
}

/// Converts an ECDSA signature from DER to the two padded integers of RFC 7518, section 3.4.
fn fixed_width(der: &[u8], width: usize) -> Option<Vec<u8>> {
    // With these curves, each DER header consists of a tag and a single length byte.
    let (r, rest) = der.get(4..)?.split_at_checked(usize::from(*der.get(3)?))?;
    let s = rest.get(2..)?;

    let mut signature = Vec::new();
    for integer in [r, s] {
        let digits = integer.strip_prefix(&[0]).unwrap_or(integer);
        signature.resize(signature.len() + width.checked_sub(digits.len())?, 0);
        signature.extend(digits);
    }
    Some(signature)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ecdsa_integers_lose_their_sign_byte_and_are_padded() {
        let der = [0x30, 8, 2, 3, 0, 0x80, 1, 2, 1, 7];
        assert_eq!(fixed_width(&der, 2), Some(vec![0x80, 1, 0, 7]));
    }
}
