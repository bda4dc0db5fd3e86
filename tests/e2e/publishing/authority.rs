//! The answers of an ACME authority that Pebble does not give: renewal information, rate limits, and a refusal by CAA.

use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use meetpoint_test_support::command::started;
use rcgen::{CertificateParams, Issuer, KeyIdMethod, KeyPair, PublicKeyData, SignatureAlgorithm};
use serde_json::{Value, json};

use super::tls_server;
use crate::common::publishing::{Rig, expect_logged};

/// The identifier of a certificate with the authority key 01 02 03 and the serial number 0x87, which DER writes as 00 87.
const ID: &str = "AQID.AIc";

/// A point of P-256.
struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

/// A certificate that is not due for decades by its dates. Its short lifetime shortens the least delay before a renewal.
fn certificate(request: &[u8]) -> String {
    let point = request.windows(68).find_map(|bytes| bytes.strip_prefix(&[3, 66, 0])).expect("a key");
    let mut parameters = CertificateParams::default();
    parameters.not_before = rcgen::date_time_ymd(2090, 1, 1);
    parameters.not_after = parameters.not_before + Duration::from_secs(2);
    parameters.serial_number = Some(vec![0x87].into());
    parameters.key_identifier_method = KeyIdMethod::PreSpecified(vec![1, 2, 3]);
    parameters.use_authority_key_identifier_extension = true;
    let issuer = Issuer::from_params(&parameters, KeyPair::generate().expect("a key"));
    parameters.signed_by(&PublicKey(point), &issuer).expect("a certificate").pem()
}

fn decode(text: &Value) -> Vec<u8> {
    BASE64URL_NOPAD.decode(text.as_str().unwrap_or_default().as_bytes()).expect("base64")
}

fn problem(kind: &str) -> Value {
    json!({ "type": format!("urn:ietf:params:acme:error:{kind}"), "detail": "scripted" })
}

fn order(url: &str, status: &str) -> Value {
    json!({ "status": status, "authorizations": [], "finalize": format!("{url}/finalize"), "certificate": format!("{url}/chain") })
}

/// Publishes a sealed offer until `up` prints these words. `answer` gets the authority's URL, and the path and payload of a request.
fn publish_until(words: &str, mut answer: impl FnMut(&str, &str, Value) -> (u16, Value) + Send + 'static) {
    let (port, root) = tls_server::start(move |url, path, body| {
        let signed: Value = serde_json::from_slice(body).unwrap_or_default();
        let (status, body) = match path {
            "/directory" => (
                200,
                ["newNonce", "newAccount", "newOrder", "renewalInfo"]
                    .into_iter()
                    .map(|name| (name, format!("{url}/{name}")))
                    .collect(),
            ),
            "/newNonce" => (200, json!("")),
            "/newAccount" => (201, json!({})),
            _ => answer(url, path, serde_json::from_slice(&decode(&signed["payload"])).unwrap_or_default()),
        };
        let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
        let delay = if status == 429 { "Retry-After: 3600\r\n" } else { "" };
        let head = format!("HTTP/1.1 {status} -\r\n{delay}Replay-Nonce: n\r\nLocation: {url}/order");
        format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
    });
    let rig = Rig::start(&[]);
    rig.allow_all();
    std::fs::write(rig.ingress.file("root.pem"), root).expect("a file");
    let mut up = rig.command("home", &["up", "--name=home", "--offer", &rig.site.offer("web")]);
    up.args(["--publish=web", "--publish-with=web=sealed"])
        .env("SSL_CERT_FILE", rig.ingress.file("root.pem"));
    up.arg(format!("--acme-directory=https://127.0.0.1:{port}/directory"));
    expect_logged(&started(&mut up, "home offers"), words);
}

#[test]
fn revoked_certificate_is_ordered_again_as_the_rate_limit_allows() {
    let mut chain = None;
    let mut was_named = false;
    publish_until("authority requested a retry in 3600 s", move |url, path, payload| match path {
        "/newOrder" | "/order" if chain.is_none() => (200, order(url, "ready")),
        "/finalize" | "/order" => {
            chain.get_or_insert_with(|| certificate(&decode(&payload["csr"])));
            (200, order(url, "valid"))
        }
        "/chain" => (200, json!(chain)),
        "/newOrder" if payload["replaces"] == ID => {
            was_named = true;
            (409, problem("alreadyReplaced"))
        }
        "/newOrder" if was_named => (429, problem("rateLimited")),
        _ if path.strip_prefix("/renewalInfo/") == Some(ID) => (
            200,
            json!({ "suggestedWindow": { "start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00Z" } }),
        ),
        _ => (404, problem("malformed")),
    });
}

#[test]
fn refusal_by_caa_is_named() {
    publish_until("a CAA record for web-home.example.test does not allow", |url, _, _| {
        let mut order = order(url, "invalid");
        order["error"] = problem("caa");
        (200, order)
    });
}
