//! HTTP through the ingress, as browsers and applications use it.

use std::process::Stdio;

use data_encoding::HEXLOWER;
use meetpoint_lab::Process;
use meetpoint_test_support::command::{fails, started, succeeds};
use meetpoint_test_support::poll::wait_until;
use sha2::{Digest as _, Sha256};

use crate::common::publishing::{Rig, Site, WEB, assert_has, expect_line};

const VERSIONS: [&str; 2] = ["--http1.1", "--http2"];

fn published() -> (Rig, Process) {
    let rig = Rig::start(&[]);
    rig.allow_all();
    let up = rig.up("home", &["--publish", "web"], "web is published at https://web-home.example.test");
    (rig, up)
}

#[test]
fn service_gets_the_request_as_it_was_sent_with_the_visitors_address() {
    let (Rig { ingress, server: _server, site: _site }, _up) = published();
    for version in VERSIONS {
        let url = format!("{WEB}/a%2Fb//../c?d=%2F");
        let forged = ["-H", "X-Forwarded-For: 10.0.0.1", "-H", "Forwarded: for=10.0.0.1"];
        let seen = ingress.visit(
            &[&[version, "--path-as-is", "-H", "cookie: a=1", "-H", "cookie: b=2", &url], &forged[..]]
                .concat(),
        );
        assert_has(
            &seen,
            &[
                "get /a%2fb//../c?d=%2f http/1.1",
                "cookie: a=1; b=2",
                "x-forwarded-for: 127.0.0.1",
                "host: web-home",
            ],
        );
        assert!(!seen.contains("10.0.0.1"), "{seen}");
        // The API has its own port.
        assert_has(&ingress.visit(&[version, &format!("{WEB}/v1/status")]), &["get /v1/status"]);
        assert_has(
            &ingress.visit(&[version, "https://other.example.test/v1/status"]),
            &[" 404", "no site is published"],
        );
        let range = ingress.visit(&[version, "--range", "4800040-", &format!("{WEB}/sound.wav")]);
        assert_has(&range, &[" 206", "content-range: bytes 4800040-4800043/4800044"]);
        // The site closes a connection at its second request, as one does whose keep-alive time has just run out.
        let twice = ingress.visit(&[version, &format!("{WEB}/once"), &format!("{WEB}/once")]);
        assert_eq!(twice.matches("x-request: 1").count(), 2, "{twice}");
    }
    let spelt = succeeds(&mut ingress.curl(&["--http1.1", "-H", "Sec-WebSocket-Key: 1", WEB]));
    assert_has(&spelt, &["Sec-WebSocket-Key: 1"]);
    let moved = ingress.visit(&["http://Web-Home.example.test/a?b"]);
    assert_has(&moved, &[" 308", &format!("location: {WEB}:{}/a?b", ingress.https)]);
}

#[test]
fn bodies_are_streamed_and_end_as_the_service_ends_them() {
    let (Rig { ingress, server: _server, site }, _up) = published();
    let (file, content) =
        (ingress.file("upload"), (0..8_000_000_u32).map(|at| (at % 251) as u8).collect::<Vec<_>>());
    std::fs::write(&file, &content).expect("a file");
    let (path, sum) =
        (file.to_str().expect("a path"), format!("8000000-{}", HEXLOWER.encode(&Sha256::digest(&content))));
    for version in VERSIONS {
        let mut events = ingress.curl(&[
            version,
            "--no-buffer",
            "--include",
            "-H",
            "TE: trailers",
            &format!("{WEB}/events"),
        ]);
        let mut events = started(&mut events, "first");
        assert_eq!(site.note(), "paused");
        site.go_on();
        expect_line(&mut events, "x-sum: 2");
        fails(&mut ingress.curl(&[version, &format!("{WEB}/cut")]), "curl: (");

        let mut unknown_length = ingress.curl(&[version, "-T", "-", &format!("{WEB}/upload")]);
        let answer = unknown_length.stdin(Stdio::from(std::fs::File::open(&file).expect("a file"))).output();
        assert_eq!(String::from_utf8_lossy(&answer.expect("curl runs").stdout), sum);
        let refused = ingress.visit(&[version, "-H", "Expect:", "-T", path, &format!("{WEB}/refuse")]);
        assert_has(&refused, &[" 413", "too large"]);
    }
    let expecting = |to: &str| {
        let flags = [
            "--http1.1",
            "-H",
            "Expect: 100-continue",
            "--expect100-timeout",
            "30",
            "-w",
            " sent %{size_upload}",
        ];
        ingress.visit(&[&flags[..], &["-T", path, &format!("{WEB}/{to}")]].concat())
    };
    let taken = expecting("upload");
    assert!(taken.matches("100 continue").count() == 1 && taken.contains(&sum), "{taken}");
    assert_has(&expecting("refuse"), &[" 413", "too large"]);
}

#[test]
fn each_limit_has_its_own_answer() {
    let rig = Rig::start(&["--public-requests-per-source", "2"]);
    let offers = ["--offer", &rig.site.offer("one"), "--offer", "dead=1"];
    let mut up = rig.up(
        "home",
        &[&offers[..], &["--publish", "one,dead,web", "--publish-with", "one=limit:1"]].concat(),
        "offers",
    );
    succeeds(&mut rig.operator(&["publish", "allow", "home", "--max-connections", "1"]));
    expect_line(&mut up, "web is published");
    assert_has(
        &rig.ingress.visit(&["https://dead-home.example.test"]),
        &[" 502", "the service did not return a valid response"],
    );
    let hold =
        |url: &str| started(&mut rig.ingress.curl(&["--no-buffer", &format!("{url}/events")]), "first");
    let _first = hold("https://one-home.example.test");
    assert_has(
        &rig.ingress.visit(&["https://one-home.example.test"]),
        &[" 503", "retry-after", "visitor limit set by its owner"],
    );
    assert_has(&rig.ingress.visit(&[WEB]), &[" 503", "hosting this site has reached its visitor limit"]);
    succeeds(&mut rig.operator(&["publish", "allow", "home"]));
    let _second = hold(WEB);
    assert_has(&rig.ingress.visit(&[WEB]), &[" 429", "too many concurrent requests from your ip address"]);
    assert_has(&rig.ingress.visit(&["--interface", "127.0.0.2", WEB]), &[" 200"]);
}

#[test]
fn codings_and_headers_about_one_hop_are_translated() {
    let (rig, _up) = published();
    let ingress = &rig.ingress;
    for (version, via) in VERSIONS.into_iter().zip(["via: 1.1 meetpoint", "via: 2 meetpoint"]) {
        let streamed = [
            version,
            "-X",
            "GET",
            "-H",
            "Transfer-Encoding: chunked",
            "-d",
            "query",
            &format!("{WEB}/upload"),
        ];
        assert_has(&ingress.visit(&streamed), &["\r\n5-"]);
        assert_has(&ingress.visit(&[version, &format!("{WEB}/coded")]), &["content-encoding: gzip\r"]);
        assert_has(&ingress.visit(&[version, "-H", "TE: trailers", WEB]), &[via, "connection: te"]);
        assert_has(&ingress.visit(&[version, &format!("{WEB}/upgrade")]), &[" 426"]);
    }
    assert_has(&ingress.visit(&["--http1.1", &format!("{WEB}/upgrade")]), &["upgrade: websocket"]);
}

#[test]
fn redirect_to_the_services_inner_address_leads_to_the_public_one() {
    let (rig, _up) = published();
    let redirect =
        |site: &Site| rig.ingress.visit(&[&format!("{WEB}/redirect?http://localhost:{}/login", site.port)]);
    let public = format!("location: {WEB}/login");
    let other = Site::on_loopback();
    assert_has(&redirect(&rig.site), &[&public]);
    assert_has(&redirect(&other), &["location: http://localhost:"]);
    rig.offer(&[&other.offer("web")]);
    wait_until(|| redirect(&other).contains(&public), || redirect(&other));
}
