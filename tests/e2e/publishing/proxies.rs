//! An ingress behind a proxy that has the ports 443 and 80. curl sends what such a proxy sends.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use meetpoint_lab::Process;
use meetpoint_test_support::command::{started, succeeds};

use crate::common::publishing::{Rig, WEB, assert_has};

const PLAIN: &str = "http://web-home.example.test/";
const FROM_HTTPS: &str = "-HX-Forwarded-Proto: https";

fn published(flags: &[&str]) -> (Rig, Process) {
    let rig = Rig::start(&[flags, &["--trusted-proxy=127.0.0.1/32"]].concat());
    rig.allow_all();
    let album = ["--offer", &rig.site.offer("album"), "--publish=album,web", "--publish-with=album=links"];
    let up = rig.up("home", &album, "album is published");
    (rig, up)
}

#[test]
fn urls_name_no_inner_port_and_the_proxy_header_is_not_guessed() {
    for (kind, has_header) in [("tcp", false), ("proxy-protocol", true)] {
        let (rig, _up) = published(&["--public-proxy", kind]);
        assert_has(&rig.ingress.visit(&[PLAIN]), &[&format!("location: {WEB}/\r")]);
        let link = succeeds(&mut rig.command("home", &["link", "album", "--for=1h"]));
        assert_has(&link, &["https://album-home.example.test/?"]);
        assert_eq!(
            rig.ingress.visit(&["--haproxy-protocol", WEB]).contains("x-request"),
            has_header,
            "{kind}"
        );
        assert_eq!(rig.ingress.visit(&[WEB]).contains("x-request"), !has_header, "{kind}");
    }
}

#[test]
fn proxy_that_ends_tls_names_the_visitor_of_each_request() {
    let (rig, _up) = published(&["--public-proxy=http", "--public-requests-per-source=1"]);
    let ingress = &rig.ingress;
    let from = |number: u8| format!("-HX-Forwarded-For: 10.0.0.1, 192.0.2.{number}");
    let _held = [1, 2, 3].map(|number| {
        started(&mut ingress.curl(&["--no-buffer", &from(number), &format!("{PLAIN}events")]), "first")
    });
    assert_has(&ingress.visit(&[&from(1), PLAIN]), &[" 429"]);
    assert_has(&ingress.visit(&[FROM_HTTPS, &from(4), PLAIN]), &["x-forwarded-for: 192.0.2.4\r"]);
    assert_has(&ingress.visit(&["-HX-Forwarded-For: nobody", PLAIN]), &[" 400"]);
    assert_has(&ingress.visit(&["-HX-Forwarded-Proto: http", PLAIN]), &[&format!("location: {WEB}/\r")]);
    assert_has(&ingress.visit(&[FROM_HTTPS, "http://album-home.example.test"]), &[" 403"]);
    assert_has(
        &ingress.visit(&["--interface", "127.0.0.2", FROM_HTTPS, PLAIN]),
        &[" 502", "--trusted-proxy"],
    );

    let head = "GET / HTTP/1.1\r\nHost: web-home.example.test\r\nX-Forwarded-For: 192.0.2";
    let mut shared = TcpStream::connect(("127.0.0.1", ingress.http)).expect("a connection");
    write!(shared, "{head}.5\r\n\r\n{head}.6\r\nConnection: close\r\n\r\n").expect("two requests");
    let mut answers = String::new();
    shared.read_to_string(&mut answers).expect("two answers");
    assert_eq!(answers.matches("X-Request: 1").count(), 2, "each has its own connection: {answers}");

    // The server has no certificate for this name.
    succeeds(&mut rig.operator(&["publish", "allow", "home", "--address=own.test"]));
    assert_has(&rig.offer(&["--publish=web=own.test"]), &["web is published at https://own.test"]);
}

#[test]
fn undeclared_proxy_gets_advice_by_http_and_the_page_by_tls_without_a_name() {
    let (rig, _up) = published(&[]);
    assert_has(&rig.ingress.visit(&[FROM_HTTPS, PLAIN]), &[" 502", "--public-proxy http"]);
    for (source, expect) in [("127.0.0.1", "x-request"), ("127.0.0.2", "unrecognized name")] {
        let unnamed =
            ["--interface", source, "--insecure", "-HHost: web-home.example.test", "https://127.0.0.1"];
        assert_has(&rig.ingress.visit(&unnamed), &[expect]);
    }
}
