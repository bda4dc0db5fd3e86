//! Tests of the warnings about the certificate of `--tls-cert`, and about a damaged registry.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hyper::Method;
use serde_json::json;

use crate::client::{call, get};
use crate::running::{Running, config};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Writes a certificate for `localhost` with this key that was valid for 60 days, `left` of which are to come.
fn write_certificate(file: &Path, key: &rcgen::KeyPair, left: Duration) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + now + left;
    params.not_before = params.not_after - 60 * DAY;
    std::fs::write(file, params.self_signed(key).unwrap().pem()).unwrap();
}

#[tokio::test]
async fn status_warns_of_a_certificate_that_has_to_be_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (cert, key_file) = (dir.path().join("cert.pem"), dir.path().join("key.pem"));
    let key = rcgen::KeyPair::generate().unwrap();
    std::fs::write(&key_file, key.serialize_pem()).unwrap();
    write_certificate(&cert, &key, 5 * DAY);
    let seed = "here@127.0.0.1:18080";
    let flags = ["--tls-cert", cert.to_str().unwrap(), "--tls-key", key_file.to_str().unwrap()];
    let flags = [&flags[..], &["--seed", seed, "--external-ip", "127.0.0.1"]].concat();
    let server = Running::start(config(&dir.path().join("data"), &flags)).await.unwrap();
    let codes = async || {
        let status = get("/v1/status").send(server.info.http).await.json();
        let warnings = status["warnings"].as_array().unwrap().clone();
        let of_certificate = warnings.iter().filter_map(|warning| warning["code"].as_str());
        of_certificate.filter(|code| code.starts_with("certificate")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(codes().await, ["certificate_ends", "certificate_name"]);
    let ends = async || {
        let metrics = get("/metrics").send(server.info.http).await.text;
        let line =
            metrics.lines().find_map(|line| line.strip_prefix("meetpoint_certificate_not_after_seconds "));
        line.unwrap().parse::<u64>().unwrap()
    };
    let before = ends().await;
    write_certificate(&cert, &key, 50 * DAY);
    let reloaded = call(Method::POST, "/v1/reload").admin(&server).await;
    assert_eq!(reloaded.status.as_u16(), 200);
    assert_eq!(codes().await, ["certificate_name"]);
    assert!(ends().await > before + 44 * DAY.as_secs());
    server.stop().await.unwrap();
}

/// `cp` on a running server produces such a file: its first half is older than its second.
#[tokio::test]
async fn torn_copy_of_the_registry_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let registry = dir.path().join("meetpoint.db");
    let mut moments = Vec::new();
    for _ in 0..2 {
        let server = Running::start(config(dir.path(), &["--limit-rest", "1000000/60s"])).await.unwrap();
        let token = std::fs::read_to_string(dir.path().join("admin-token")).unwrap();
        for _ in 0..100 {
            let made = call(Method::POST, "/v1/clusters/default/join-tokens").json(&json!({}));
            let made = made.bearer(token.trim()).send(server.info.http).await;
            assert_eq!(made.status.as_u16(), 201);
        }
        server.stop().await.unwrap();
        moments.push(std::fs::read(&registry).unwrap());
    }
    let half = moments[0].len() / 2;
    std::fs::write(&registry, [&moments[0][..half], &moments[1][half..]].concat()).unwrap();
    let refused = Running::start(config(dir.path(), &[])).await.err().unwrap().to_string();
    assert!(refused.contains("database is corrupt") && refused.contains("meetpoint backup"), "{refused}");
    std::fs::write(&registry, &moments[1]).unwrap();
    Running::start(config(dir.path(), &[])).await.unwrap().stop().await.unwrap();
}
