use std::convert::Infallible;

use flate2::read::GzDecoder;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use meetpoint_io::tls::crypto_provider;
use parking_lot::Mutex;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

fn named_by(variables: &[&str]) -> Result<Option<Collector>, String> {
    let variable = |name: &str| {
        let name = name.trim_start_matches("OTEL_EXPORTER_OTLP_");
        variables.iter().find_map(|set| Some(set.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
    };
    Collector::named_by(variable)
}

#[test]
fn variables_name_the_collector() {
    const BASE: &str = "ENDPOINT=http://c:4318";
    // The variables without `OTEL_EXPORTER_OTLP_`, and a part of the request or the error.
    let cases: [(&[&str], &str); 16] = [
        (&[], "off"),
        (&["ENDPOINT= "], "off"),
        (&[BASE, "OTEL_SDK_DISABLED=TRUE"], "off"),
        (&[BASE, "OTEL_TRACES_EXPORTER=none"], "off"),
        (&[BASE], "POST /v1/traces HTTP/1.1\r\nHost: c:4318\r\n"),
        (&["ENDPOINT=\"https://c/otlp/\""], "POST /otlp/v1/traces HTTP/1.1\r\nHost: c:443\r\n"),
        (&[BASE, "TRACES_ENDPOINT=http://[::1]:1"], "POST / HTTP/1.1\r\nHost: [::1]:1\r\n"),
        (&["TRACES_ENDPOINT=http://c/in?a=1"], "POST /in?a=1 "),
        (&[BASE, "HEADERS=Authorization=Basic%20YQ==, x = 1,"], "\r\nAuthorization: Basic YQ==\r\nx: 1\r\n"),
        (&[BASE, "HEADERS=x=1%0D%0Ay: 2"], "expected NAME=VALUE"),
        (&[BASE, "COMPRESSION=gzip"], "Content-Encoding: gzip"),
        (&["ENDPOINT=https://c", "CERTIFICATE=missing.pem"], "OTLP_CERTIFICATE: expected"),
        (&["ENDPOINT=https://c", "CLIENT_KEY=key.pem"], "must be set together"),
        (&[BASE, "PROTOCOL=grpc"], "4318"),
        (&["ENDPOINT=c:4318"], "expected a URL"),
        (&["ENDPOINT=http://user:word@c"], "without a username or password"),
    ];
    for (variables, expect) in cases {
        let found = match named_by(variables) {
            Ok(Some(collector)) => String::from_utf8(collector.request.encode().unwrap()).unwrap(),
            Ok(None) => "off".to_owned(),
            Err(error) => error,
        };
        assert!(found.contains(expect), "{variables:?}: {found}");
    }
}

/// TLS that demands a client certificate. Both sides have the same certificate and key, which are written to `pem`.
fn mutual_tls(pem: &std::path::Path) -> TlsAcceptor {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(pem, own.cert.pem() + &own.signing_key.serialize_pem()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(own.cert.der().clone()).unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), crypto_provider().into());
    let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(crypto_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(vec![own.cert.der().clone()], key.into());
    Arc::new(config.unwrap()).into()
}

/// Answers each request with the next status and `Retry-After`, and records the decompressed bodies.
async fn collect(
    listener: TcpListener,
    tls: TlsAcceptor,
    answers: &[(u16, u64)],
    bodies: &Mutex<Vec<String>>,
) {
    let service = service_fn(|request: hyper::Request<Incoming>| async move {
        let body = request.into_body().collect().await.unwrap().to_bytes();
        let (status, wait_s) = answers[bodies.lock().len()];
        bodies.lock().push(std::io::read_to_string(GzDecoder::new(&*body)).unwrap());
        let response = hyper::Response::builder().status(status).header("Retry-After", wait_s);
        Ok::<_, Infallible>(response.body(String::new()).unwrap())
    });
    while let Ok((tcp, _)) = listener.accept().await {
        if let Ok(stream) = tls.accept(tcp).await {
            let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
        }
    }
}

#[tokio::test]
async fn batch_is_compressed_and_repeated_over_mutual_tls() {
    let dir = tempfile::tempdir().unwrap();
    let pem = dir.path().join("identity.pem");
    let tls = mutual_tls(&pem);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("ENDPOINT=https://{}", listener.local_addr().unwrap());
    let files = ["CERTIFICATE", "CLIENT_CERTIFICATE", "TRACES_CLIENT_KEY"]
        .map(|name| format!("{name}={}", pem.display()));
    let variables = [&endpoint, "TIMEOUT=60000", "COMPRESSION=gzip", &files[0], &files[1], &files[2]];
    let exports = Box::pin(async {
        let untrusting = named_by(&variables[..2]).unwrap().unwrap();
        let error = untrusting.post(Vec::new(), false).await.unwrap_err();
        assert!(error.contains("OTEL_EXPORTER_OTLP_CERTIFICATE"), "{error}");
        let collector = named_by(&variables).unwrap().unwrap();
        collector.post("busy".into(), false).await.unwrap();
        collector.post("sealed".into(), true).await.unwrap();
        assert!(collector.post("bad".into(), false).await.unwrap_err().contains("400 Bad"));
        assert!(collector.post("late".into(), false).await.unwrap_err().contains("429 Too"));
    });
    let answers = [(503, 0), (200, 0), (200, 0), (400, 0), (429, u64::MAX)];
    let bodies = Mutex::default();
    tokio::select! {
        () = collect(listener, tls, &answers, &bodies) => {}
        () = exports => {}
    }
    assert_eq!(bodies.into_inner(), ["busy", "busy", "sealed", "bad", "late"]);
}
