//! The verification of peers, against a server that forges its messages and its time.

use data_encoding::{BASE64, BASE64URL_NOPAD};
use ed25519_dalek::{Signer as _, SigningKey};
use meetpoint_agent::TrustAnchors;
use meetpoint_proto::access::{Allowed, Permit};
use meetpoint_proto::wire::{Introduction, Pass};

use crate::rig::{Rig, UNIX_S, addr};

const PEER_ADDR: &str = "20.0.0.2:4000";
const DAY_S: u64 = 86_400;

fn issuer() -> SigningKey {
    SigningKey::from_bytes(&[7; 32])
}

/// Joins a server that reports the time `UNIX_S`. With a local time, the node verifies its peers.
fn join(local_unix_s: Option<u64>) -> Rig {
    let mut rig = Rig::new(1);

    if let Some(unix_s) = local_unix_s {
        let key = BASE64.encode(issuer().verifying_key().as_bytes());
        let pem = format!("-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA{key}\n-----END PUBLIC KEY-----");
        let mut anchors = TrustAnchors::default();
        anchors.add_issuer(&pem).expect("a valid key");
        rig.agent.set_trust(rig.now, unix_s * 1_000, anchors);
    }
    rig.join();
    rig
}

/// Signs a pass that expires one hour after `UNIX_S`.
fn pass(rig: &Rig, holder: u8, cluster: &str) -> Pass {
    let node = rig.certificate(holder).node;
    let exp = UNIX_S + 3_600;
    let claims = format!(
        r#"{{"iss":"app","aud":"meetpoint:{cluster}","sub":"bob","node":"{node}","exp":{exp},"iat":{UNIX_S},"peers":true}}"#
    );

    let message =
        [r#"{"alg":"EdDSA"}"#, &claims].map(|part| BASE64URL_NOPAD.encode(part.as_bytes())).join(".");
    let signature = BASE64URL_NOPAD.encode(&issuer().sign(message.as_bytes()).to_bytes());
    Pass(format!("{message}.{signature}"))
}

/// Introduces node 2 with this pass, and returns whether the node contacts it.
fn accepts(mut rig: Rig, holder: u8, cluster: &str) -> bool {
    let pass = Some(pass(&rig, holder, cluster));
    let permit = Some(Box::new(Permit { inbound: Allowed::all(), pass, ..Permit::default() }));

    rig.introduce(Introduction { permit, ..rig.introduction(1, 2, &[PEER_ADDR]) });
    rig.sent.iter().any(|(_, to, _)| *to == addr(PEER_ADDR))
}

#[test]
fn a_server_cannot_revive_an_expired_pass_by_lying_about_the_time() {
    assert!(accepts(join(None), 2, "default"));
    assert!(accepts(join(Some(UNIX_S)), 2, "default"));
    assert!(!accepts(join(Some(UNIX_S + DAY_S)), 2, "default"));
}

#[test]
fn a_slow_local_clock_does_not_reject_a_new_pass() {
    assert!(accepts(join(Some(UNIX_S - 600)), 2, "default"));
}

#[test]
fn a_server_cannot_reuse_a_pass_for_another_key_or_cluster() {
    for (holder, cluster) in [(3, "default"), (2, "staging")] {
        assert!(accepts(join(None), holder, cluster));
        assert!(!accepts(join(Some(UNIX_S)), holder, cluster));
    }
}
