//! Support for QUIC stateless resets (RFC 9000, section 10.3) across restarts of a node.
//!
//! If a node is killed and restarted with the same key, its peers may still have connections to the
//! old process. The new process resets them, as TCP would. To make this possible, the keys for
//! connection IDs and reset tokens are derived from the node's key.

use std::sync::Arc;

use quinn::EndpointConfig;
use quinn_proto::HashedConnectionIdGenerator;
use ring::hmac;

use crate::key::NodeKey;

/// QUIC's settings for the node that holds this key.
pub(super) fn endpoint_config(key: &NodeKey) -> EndpointConfig {
    // Ed25519 signs the same text always in the same way, and a signature that is never sent is as secret as the key.
    let secret = key.sign(b"meetpoint/v1/quic-reset");
    let secret = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let ids = hmac::sign(&secret, b"connection ids");
    let ids = ids.as_ref().iter().take(size_of::<u64>()).fold(0, |key, byte| key << 8 | u64::from(*byte));
    let mut config = EndpointConfig::new(Arc::new(secret));
    config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)));
    config
}
