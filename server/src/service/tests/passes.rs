//! Tests of passes, attributes and lock-outs.

use data_encoding::BASE64URL_NOPAD;
use ed25519_dalek::Signer as _;
use jsonwebtoken::Algorithm;
use jsonwebtoken::crypto::{CryptoProvider, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use meetpoint_proto::wire::Pass;
use serde_json::{Value, json};

use super::*;
use crate::service::passes::keys;
use crate::store::issuers::{ClaimMapping, IssuerKey, IssuerRow};

const NOW_S: u64 = NOW.0 as u64 / 1000;
const END: UnixMs = UnixMs(NOW.0 + 60_000);
const BACKEND: [u8; 32] = [8; 32];

async fn register_issuer(service: &Service, keys: Vec<IssuerKey>) -> Result<(), ServiceError> {
    let cluster = service.cluster(CLUSTER).unwrap();
    let row = IssuerRow {
        cluster: cluster.id,
        name: "app".into(),
        issuer: "app".into(),
        audience: "meetpoint:default".into(),
        jwks_url: None,
        keys,
        oidc_url: None,
        mapping: ClaimMapping::default(),
    };
    service.put_issuer(NOW, Actor::SERVER, &cluster, row).await
}

async fn with_issuer() -> (Service, TempDir) {
    let (service, dir) = service(EffectiveNetwork::Private).await;
    let bytes = SigningKey::from_bytes(&BACKEND).verifying_key().to_bytes().to_vec();
    register_issuer(
        &service,
        vec![IssuerKey { kid: None, algorithm: Algorithm::EdDSA, is_any_rsa: false, bytes }],
    )
    .await
    .unwrap();
    (service, dir)
}

/// A pass for the node with key 1, with these claims changed.
fn signed(header: &Value, changes: &Value) -> Pass {
    let mut claims = json!({ "iss": "app", "aud": "meetpoint:default", "sub": "ann", "exp": NOW_S + 60, "node": bare(1, "a").node });
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let message = [header, &claims].map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes())).join(".");
    let signature = SigningKey::from_bytes(&BACKEND).sign(message.as_bytes());
    Pass(format!("{message}.{}", BASE64URL_NOPAD.encode(&signature.to_bytes())))
}

fn pass(changes: &Value) -> Pass {
    signed(&json!({ "alg": "EdDSA" }), changes)
}

fn showing(pass: Pass) -> AdmitRequest {
    AdmitRequest { pass: Some(pass), ..bare(1, "chosen") }
}

/// OpenSSL has made these keys and signatures.
#[tokio::test]
async fn each_algorithm_verifies_with_its_key_as_pem_or_jwk() {
    let (service, _dir) = with_issuer().await;
    for case in serde_json::from_str::<Vec<Value>>(include_str!("passes.json")).unwrap() {
        let pass = case["pass"].as_str().unwrap();
        let given = keys::from_pem(case["pem"].as_str().unwrap()).unwrap();
        assert_eq!(
            keys::from_jwks(&json!({ "keys": [{ "kty": "oct", "k": "AA" }, case["jwk"]] })).unwrap(),
            given
        );
        register_issuer(&service, given).await.unwrap();
        assert_eq!(service.verify_relay_pass(NOW, pass).await.unwrap().owner, "ann");
        let (message, signature) = pass.rsplit_once('.').unwrap();
        let altered = format!("{message}.AAAA{}", &signature[4..]);
        assert_eq!(service.verify_relay_pass(NOW, &altered).await.unwrap_err().code(), Code::BadPass);
    }
}

#[tokio::test]
async fn a_key_is_limited_to_its_algorithm_and_purpose() {
    let (service, _dir) = with_issuer().await;
    let mut pss = serde_json::from_str::<Vec<Value>>(include_str!("passes.json")).unwrap().pop().unwrap();
    for (algorithm, is_accepted) in [("PS256", true), ("RS256", false)] {
        pss["jwk"]["alg"] = json!(algorithm);
        register_issuer(&service, keys::from_jwks(&pss["jwk"]).unwrap()).await.unwrap();
        assert_eq!(service.verify_relay_pass(NOW, pss["pass"].as_str().unwrap()).await.is_ok(), is_accepted);
    }

    pss["jwk"]["key_ops"] = json!(["encrypt"]);
    assert!(keys::from_jwks(&pss["jwk"]).is_err());
}

#[tokio::test]
async fn a_claim_mapping_requires_upgraded_servers() {
    let (service, _dir) = with_issuer().await;
    older_schema::set_common_schema(&service.store, 20).await.unwrap();
    let cluster = service.cluster(CLUSTER).unwrap();
    let mut row = service.issuers()[0].row.clone();
    service.put_issuer(NOW, Actor::SERVER, &cluster, row.clone()).await.unwrap();

    row.mapping.owner_prefix = "app:".to_owned();
    let outcome = service.put_issuer(NOW, Actor::SERVER, &cluster, row).await;
    assert!(matches!(outcome, Err(ServiceError::OlderServers)));
}

#[tokio::test]
async fn custom_header_parameters_are_ignored() {
    let (service, _dir) = with_issuer().await;
    let header = json!({ "alg": "Ed25519", "kid": 1, "ver": 2, "app": { "beta": true } });
    code(&service, NOW, showing(signed(&header, &json!({})))).await.unwrap();
}

#[tokio::test]
async fn embedding_program_keeps_its_own_jwt_provider() {
    static REFUSING: CryptoProvider = CryptoProvider {
        signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
        verifier_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
        key_utils: KeyUtils::new_unimplemented(),
    };
    let (service, _dir) = with_issuer().await;
    code(&service, NOW, showing(pass(&json!({})))).await.unwrap();
    assert!(REFUSING.install_default().is_ok());
    code(&service, NOW, showing(pass(&json!({})))).await.unwrap();
}

#[tokio::test]
async fn refusal_names_the_wrong_claim() {
    let (service, _dir) = with_issuer().await;
    for (claim, value) in [
        ("iss", json!("other")),
        ("aud", json!("meetpoint:other")),
        ("aud", Value::Null),
        ("sub", json!(4.2)),
        ("exp", Value::Null),
        ("exp", json!(END.0)),
        ("nbf", json!(NOW_S + 61)),
        ("nbf", json!("tomorrow")),
        ("iat", json!(NOW_S + 61)),
        ("node", Value::Null),
        ("node", json!(bare(2, "b").node)),
    ] {
        let (found, detail) = code(&service, NOW, showing(pass(&json!({ claim: value })))).await.unwrap_err();
        assert!(found == Code::BadPass && detail.contains(&format!("`{claim}`")), "{claim}: {detail}");
    }
    for header in [
        json!({ "alg": "none" }),
        json!({ "alg": "HS256" }),
        json!({ "alg": "ES256" }),
        json!({ "alg": "EdDSA", "crit": ["x"] }),
    ] {
        assert_eq!(
            code(&service, NOW, showing(signed(&header, &json!({})))).await.unwrap_err().0,
            Code::BadPass,
            "{header}"
        );
    }
    for changes in [json!({ "relay": true }), json!({ "node": null })] {
        assert!(service.verify_relay_pass(NOW, &pass(&changes).0).await.is_err(), "{changes}");
    }
    let early = pass(&json!({ "nbf": NOW_S + 60, "iat": 0.5 }));
    assert_eq!(code(&service, END, showing(early.clone())).await.unwrap_err().0, Code::PassExpired);
    code(&service, NOW, showing(early)).await.unwrap();
}

#[tokio::test]
async fn node_stays_only_while_it_has_a_pass_and_leaves_nothing_behind() {
    let (service, _dir) = with_issuer().await;
    let AdmitRequest { cluster, node, presence, .. } = bare(1, "a");
    let first = service.admit(NOW, showing(pass(&json!({ "rooms": ["game-*"] })))).await.unwrap();
    let name = first.given_name.unwrap().to_string();
    assert!(name.starts_with("node-") && first.session_token.is_none());
    assert_eq!(first.not_after_unix_s, NOW_S + 60);
    assert_eq!(service.renew(NOW, &cluster, node, presence).await.unwrap().not_after_unix_s, NOW_S + 60);
    assert_eq!(code(&service, NOW, bare(1, &name)).await.unwrap_err().0, Code::BadPass);

    let resumed = || AdmitRequest { is_resumed: true, ..bare(1, &name) };
    assert_eq!(service.admit(NOW, resumed()).await.unwrap().attestation, first.attestation);
    assert_eq!(code(&service, END, resumed()).await.unwrap_err().0, Code::PassExpired);
    assert!(
        service.renew_pass(NOW, &cluster, node, presence, &pass(&json!({ "sub": "bob" }))).await.is_err()
    );
    let next = pass(&json!({ "exp": NOW_S + 120, "tags": ["paid"] }));
    service.renew_pass(NOW, &cluster, node, presence, &next).await.unwrap();
    assert_eq!(service.admit(END, resumed()).await.unwrap().attestation.attributes.tags, ["paid"]);

    service.forget(&cluster, node);
    service.probe(NOW).await.unwrap();
    assert_eq!(service.node_count(CLUSTER).await.unwrap(), 0);
    assert!(!service.came_by_pass(CLUSTER, &node).await.unwrap());
}

#[tokio::test]
async fn own_token_of_a_machine_inherits_and_follows_its_attributes() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let of = |owner: &str| Attributes::new(Some(owner.to_owned()), Vec::new()).unwrap();
    let fingerprint = Fingerprint::from_bytes([3; 32]);
    let (invitation, _) = service
        .invite(NOW, &Actor::SERVER, CLUSTER, Duration::from_secs(60), of("ann"), fingerprint)
        .await
        .unwrap();
    let own = NewToken { came_by: Some(invitation.token.id), ..NewToken::unlimited("home") };
    let (_, own) = service.create_token(NOW, &Actor::SERVER, CLUSTER, own, fingerprint).await.unwrap();
    assert_eq!(service.admit(NOW, request(1, "home", &own)).await.unwrap().attestation.attributes, of("ann"));
    let node = bare(1, "home").node;
    let command = request(3, "forward-abcdefgh", &own);
    let running = command.node;
    service.admit(NOW, command).await.unwrap();
    service.set_attributes(NOW, Actor::SERVER, CLUSTER, node, of("bob")).await.unwrap();
    assert_eq!(
        service.admit(NOW, request(2, "ping-abcdefgh", &own)).await.unwrap().attestation.attributes,
        of("bob")
    );
    service.lock_out(NOW, Actor::SERVER, CLUSTER, "bob".to_owned()).await.unwrap();
    assert_eq!(code(&service, NOW, bare(1, "home")).await.unwrap_err().0, Code::LockedOut);
    assert!(service.registered(CLUSTER, node).await.is_err());
    assert!(service.registered(CLUSTER, running).await.is_err());
}

#[tokio::test]
async fn restrictions_wait_for_the_upgrade_of_all_servers() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    older_schema::set_common_schema(&service.store, 16).await.unwrap();
    assert!(matches!(register_issuer(&service, Vec::new()).await, Err(ServiceError::OlderServers)));
    assert!(matches!(
        service.lock_out(NOW, Actor::SERVER, CLUSTER, "ann".to_owned()).await,
        Err(ServiceError::OlderServers)
    ));
}
