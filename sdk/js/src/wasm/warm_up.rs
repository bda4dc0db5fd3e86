//! The exports with which `ts/wasm.ts` prepares the module while the page is idle.

use std::hint::black_box;

use ed25519_dalek::{Signer as _, SigningKey};
use meetpoint_proto::wire::decode_server;
use ring::digest::{SHA256, digest};
use ring::signature::{ED25519, UnparsedPublicKey};
use wasm_bindgen::prelude::*;

/// This is enough for V8 to select the innermost functions for optimization.
const ROUNDS: usize = 2;

/// Returns whether tasks are waiting to run.
#[wasm_bindgen(js_name = isBusy)]
pub fn is_busy() -> bool {
    meetpoint_io::web::is_turn_pending()
}

/// Runs code that the `precompile` exports cannot prepare.
#[wasm_bindgen(js_name = warmUp)]
pub fn warm_up() {
    // The decoders of all messages have the same name. An incomplete message selects one of them.
    for kind in ["challenge", "welcome", "peers", "ping", "classified", "introduction"] {
        let _ = black_box(decode_server(&format!(r#"{{"type":"{kind}","peers":[{{}}]}}"#)));
    }

    // Cryptography is slow until the browser has optimized it. Joins use dalek, and TLS uses ring.
    let key = SigningKey::from_bytes(&[0; 32]);
    let signature = key.sign(&[]);
    let tls_key = UnparsedPublicKey::new(&ED25519, key.verifying_key());

    for _ in 0..ROUNDS {
        let _ = black_box(key.verify_strict(&[], &signature));
        let _ = black_box(tls_key.verify(&[], &signature.to_bytes()));
        black_box(digest(&SHA256, &[0; 8192]));
    }
}
