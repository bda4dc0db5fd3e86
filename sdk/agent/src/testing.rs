//! Helpers for unit tests.

use ed25519_dalek::SigningKey;
use web_time::Instant;

use crate::api::{BackoffConfig, Config};
use crate::env::Env;

/// Any instant: the machines only use differences.
#[allow(clippy::disallowed_methods, reason = "there is no other way to create an Instant")]
pub(crate) fn start_of_time() -> Instant {
    Instant::now()
}

/// Returns the environment of a node with default settings.
pub(crate) fn env() -> Env {
    let config = Config {
        key: SigningKey::from_bytes(&[1; 32]),
        cluster: "default".parse().unwrap(),
        name: "node".parse().unwrap(),
        token: None,
        secrets: Vec::new(),
        membership: None,
        profile: Default::default(),
        declared: None,
        node_addr: None,
        expect: None,
        ephemeral: true,
        renamable: false,
        version: "test".to_owned(),
        backoff: BackoffConfig::default(),
    };
    Env::new(config, [3; 32])
}
