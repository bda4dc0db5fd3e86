//! An application's backend, which signs passes without the server's JWT library.

use std::time::{Duration, SystemTime};

use data_encoding::{BASE64, BASE64URL_NOPAD};
use ed25519_dalek::{Signer as _, SigningKey};
use meetpoint_proto::id::Fingerprint;
use meetpoint_proto::{JoinToken, NodeId};
use serde_json::{Value, json};

use crate::binary::Server;

/// A `PUT` of [`issuer`] to this path registers the backend.
pub const ISSUER_PATH: &str = "/v1/clusters/default/issuers/backend";
/// The room that each pass names.
pub const ROOM: &str = "game-7";
/// A lifetime that outlasts a test.
pub const HOUR: Duration = Duration::from_secs(3_600);
/// The backend's private key.
pub const SECRET: [u8; 32] = [7; 32];

/// The backend's public key, as the body of a request.
pub fn issuer() -> String {
    issuer_with(&SECRET).to_string()
}

/// Returns the settings of an issuer that has this private key.
pub fn issuer_with(secret: &[u8; 32]) -> Value {
    let key = BASE64URL_NOPAD.encode(SigningKey::from_bytes(secret).verifying_key().as_bytes());
    json!({"jwks": {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": key}]}})
}

/// Returns the backend's public key in PEM format.
pub fn public_key() -> String {
    let key = BASE64.encode(SigningKey::from_bytes(&SECRET).verifying_key().as_bytes());
    format!("-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA{key}\n-----END PUBLIC KEY-----\n")
}

/// Signs a pass for the default cluster.
pub fn sign(node: NodeId, owner: &str, lifetime: Duration) -> String {
    sign_claims(&SECRET, &claims(node, owner, lifetime))
}

/// Returns the claims of a pass for the default cluster.
pub fn claims(node: NodeId, owner: &str, lifetime: Duration) -> Value {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    json!({
        "iss": "backend", "aud": "meetpoint:default", "sub": owner, "iat": now.as_secs(),
        "exp": (now + lifetime).as_secs(), "node": node.to_string(), "rooms": [ROOM],
    })
}

/// Signs any claims with any key.
pub fn sign_claims(secret: &[u8; 32], claims: &Value) -> String {
    let parts = [&json!({"alg": "EdDSA", "typ": "JWT"}), claims];
    let message = parts.map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");
    let signature = SigningKey::from_bytes(secret).sign(message.as_bytes());
    format!("{message}.{}", BASE64URL_NOPAD.encode(&signature.to_bytes()))
}

impl Server {
    /// Registers the backend at a server on loopback.
    pub fn add_issuer(&self) {
        let (status, answer) = self.operate_here("PUT", ISSUER_PATH, &issuer());
        assert!(status < 300, "{status}: {answer}");
    }

    /// The fingerprint of the server's certificate.
    pub fn fingerprint(&self) -> Fingerprint {
        let token: JoinToken = self.join_token().parse().expect("a join token");
        token.fingerprint().expect("a self-signed server")
    }
}
