//! Files and request bodies as people save them: byte order marks, UTF-16, Windows line ends, blanks and empty lines.

use std::path::PathBuf;

use hyper::Method;
use serde_json::{Value, json};

use crate::client::{call, get};
use crate::running::{Running, config};

/// A text as different editors and shells save it.
fn saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let utf16 = |mark: [u8; 2], unit: fn(u16) -> [u8; 2]| {
        mark.into_iter().chain(text.encode_utf16().flat_map(unit)).collect::<Vec<u8>>()
    };
    let lines = |end: &str| text.trim_end().lines().map(|line| format!("{line}{end}")).collect::<String>();
    vec![
        ("plain", text.into()),
        ("without a last line feed", text.trim_end().into()),
        ("byte order mark", format!("\u{FEFF}{text}").into()),
        ("UTF-16 LE", utf16([0xFF, 0xFE], u16::to_le_bytes)),
        ("UTF-16 BE", utf16([0xFE, 0xFF], u16::to_be_bytes)),
        ("CR LF", lines("\r\n").into()),
        ("trailing blanks", lines("  \n").into()),
        ("empty lines around", format!("\r\n\n{text}\n \n").into()),
    ]
}

#[tokio::test]
async fn certificates_keys_and_tokens_are_the_same_however_they_are_saved() {
    const TOKEN: &str = "a-token-of-the-operator";
    let key = rcgen::KeyPair::generate().unwrap();
    let params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    let (cert, key) = (params.self_signed(&key).unwrap().pem(), key.serialize_pem());
    let files = saved(&cert).into_iter().zip(saved(&key)).zip(saved(&format!("{TOKEN}\n")));
    let mut fingerprint = None;
    for (((how, cert), (_, key)), (_, token)) in files {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, content: Vec<u8>| -> PathBuf {
            let path = dir.path().join(name);
            std::fs::write(&path, content).unwrap();
            path
        };
        let paths = [write("cert.pem", cert), write("key.pem", key), write("token", token)];
        let [cert, key, token] = paths.each_ref().map(|path| path.to_str().unwrap());
        let flags = ["--tls-cert", cert, "--tls-key", key, "--admin-token-file", token];
        let server = Running::start(config(&dir.path().join("data"), &flags)).await;
        let server = server.unwrap_or_else(|error| panic!("{how}: {error}"));
        assert_eq!(*fingerprint.get_or_insert(server.info.fingerprint), server.info.fingerprint, "{how}");
        let reply = get("/v1/clusters").bearer(TOKEN).send(server.info.http).await;
        assert_eq!(reply.status.as_u16(), 200, "{how}");
        server.stop().await.unwrap();
    }
}

#[tokio::test]
async fn request_bodies_are_the_same_however_they_are_saved() {
    let (server, _dir) = Running::fresh(&[]).await;
    let body = json!({ "label": "café", "max_uses": 5 }).to_string();
    for (how, body) in saved(&format!("{body}\n")) {
        let call = call(Method::POST, "/v1/clusters/default/join-tokens");
        let reply = call.header("content-type", "application/json").body(body).admin(&server).await;
        let token: Value = reply.json()["token"].take();
        assert_eq!((&token["label"], &token["max_uses"]), (&json!("café"), &json!(5)), "{how}: {reply:?}");
    }
    server.stop().await.unwrap();
}
