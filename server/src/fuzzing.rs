//! Entry points for the fuzz targets in `tests/fuzz`.
//!
//! These functions are not part of the public API.

use meetpoint_proto::wire::Refusal;
pub use meetpoint_relay::proxy_protocol;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub use crate::http::listener::fuzzing::{accept_tls, receive_messages};
use crate::relay::seed_link::handshake::{HomeHello, SeedHello};
use crate::relay::seed_link::messages::{ToHome, ToSeed, receive};
use crate::service::passes::keys;

/// Returns the bytes of each key in a JWK Set or in PEM text, or `None` if the text is rejected.
#[must_use]
pub fn issuer_keys(text: &str) -> Option<Vec<Vec<u8>>> {
    let keys = serde_json::from_str(text).map_or_else(|_| keys::from_pem(text), |set| keys::from_jwks(&set));
    Some(keys.ok()?.into_iter().map(|key| key.bytes).collect())
}

/// Reads seed link messages until the first error, and returns them as JSON. `stage` selects one of
/// the two handshake messages, or one of the two directions of an established link.
pub async fn seed_link_messages(stage: u8, bytes: &[u8]) -> Vec<Value> {
    match stage % 4 {
        0 => receive_all::<HomeHello>(bytes).await,
        1 => receive_all::<Result<SeedHello, Refusal>>(bytes).await,
        2 => receive_all::<ToSeed>(bytes).await,
        _ => receive_all::<ToHome>(bytes).await,
    }
}

async fn receive_all<T: DeserializeOwned + Serialize>(mut bytes: &[u8]) -> Vec<Value> {
    let mut messages = Vec::new();
    while let Ok(message) = receive::<T>(&mut bytes).await {
        messages.extend(serde_json::to_value(message));
    }
    messages
}
