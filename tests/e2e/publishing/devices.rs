//! The option `https`, with services whose TLS is that of old routers.

use std::process::Command;

use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::port::free_port;

use super::tls_server;
use crate::common::publishing::{Rig, assert_has, expect_logged};

const ROUTER: &str = "https://router-home.example.test";
const PUBLISH: [&str; 3] = ["--publish=router", "--publish-with=router=https", "--offer"];

#[test]
fn old_certificates_are_accepted_and_old_ciphers_are_named() {
    let rig = Rig::start(&[]);
    rig.allow_all();
    let openssl = |line: &str| {
        let mut openssl = Command::new("openssl");
        openssl.current_dir(rig.ingress.folder.path()).args(line.split(' '));
        openssl
    };
    for (machine, key, options, status) in [
        ("small", "rsa:1024", "-tls1_2 -cipher DEFAULT@SECLEVEL=0", " 200"),
        ("large", "ec -pkeyopt ec_paramgen_curve:P-521", "-tls1_3", " 200"),
        ("cbc", "rsa:1024", "-tls1_2 -cipher AES128-SHA@SECLEVEL=0", " 502"),
    ] {
        succeeds(&mut openssl(&format!(
            "req -newkey {key} -nodes -subj /CN=router -keyout key -out request"
        )));
        succeeds(&mut openssl("x509 -req -in request -signkey key -out cert"));
        let port = free_port();
        let _router = started(
            &mut openssl(&format!("s_server -www -accept 127.0.0.1:{port} -key key -cert cert {options}")),
            "ACCEPT",
        );
        let up =
            rig.up(machine, &[&PUBLISH[..], &[&format!("router={port}")]].concat(), "router is published");
        assert_has(
            &rig.ingress.visit(&["--http2", &ROUTER.replace("home", machine)]),
            &[&format!("http/2{status}")],
        );
        if status == " 502" {
            expect_logged(&up, "TLS 1.2 with ECDHE");
        }
    }
}

#[test]
fn page_may_end_without_the_closing_alert() {
    let rig = Rig::start(&[]);
    rig.allow_all();
    let (port, _) = tls_server::start(|_, _, _| "HTTP/1.0 200 OK\r\n\r\nthe page".to_owned());
    let _up = rig.up("home", &[&PUBLISH[..], &[&format!("router={port}")]].concat(), "router is published");
    assert_eq!(succeeds(&mut rig.ingress.curl(&[ROUTER])), "the page");
}
