//! Fuzzes the parsers of passes (JWTs) and of their issuers' keys.

use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::{Signer as _, SigningKey};
use meetpoint_proto::NodeId;
use meetpoint_proto::pass::{Jwt, MAX_PEER_PASS_BYTES};
use meetpoint_server::fuzzing::issuer_keys;

const NOW_UNIX_S: u64 = 1_800_000_000;
const NODE: NodeId = NodeId::from_bytes([0; 32]);

/// Arbitrary text must not count as signed. A signed pass must only be accepted for the node, the
/// cluster and the time that it names. Its header is the first line, and its payload is the rest.
pub fn pass(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    let key = SigningKey::from_bytes(&[7; 32]);
    assert!(!Jwt::parse(text).is_ok_and(|jwt| jwt.is_signed_by(&key.verifying_key())));

    let Some((header, payload)) = text.split_once('\n') else { return };
    let message = [header, payload].map(|part| BASE64URL_NOPAD.encode(part.as_bytes())).join(".");
    let token = format!("{message}.{}", BASE64URL_NOPAD.encode(&key.sign(message.as_bytes()).to_bytes()));
    let Ok(jwt) = Jwt::parse(&token) else { return };
    let claims = &jwt.claims.payload;

    assert_eq!(jwt.is_signed_by(&key.verifying_key()), jwt.is_ed25519());
    if jwt.claims.check_times(NOW_UNIX_S).is_ok() {
        assert!(claims["exp"].as_f64() > Some(NOW_UNIX_S as f64));
    }

    let [cluster, other_cluster] = ["default", "unrelated"].map(|name| name.parse().expect("a name"));
    if let Ok(peer) = jwt.peer_claims(&cluster, NODE) {
        assert!(claims["peers"] == true && token.len() <= MAX_PEER_PASS_BYTES);
        assert!(peer.attributes.owner.is_some_and(|owner| !owner.contains(char::is_control)));
        assert!(jwt.peer_claims(&cluster, NodeId::from_bytes([1; 32])).is_err());
        assert!(payload.contains("unrelated") || jwt.peer_claims(&other_cluster, NODE).is_err());
    }
}

/// A JWK Set or PEM text must yield a bounded number of keys of a usable size, and must be rejected
/// if it contains a private key.
pub fn jwk_set(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    let Some(keys) = issuer_keys(text) else { return };

    assert!((1..=256).contains(&keys.len()));
    assert!(keys.iter().all(|key| matches!(key.len(), 32 | 65 | 97 | 268..=1040)));

    match serde_json::from_str::<serde_json::Value>(text) {
        Ok(set) => assert!(set["keys"].as_array().into_iter().flatten().all(|key| key["d"].is_null())),
        Err(_) => assert!(!text.contains("PRIVATE KEY")),
    }
}
