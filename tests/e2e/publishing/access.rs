//! Who may publish and who may visit, and what visitors see while a machine is away.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use meetpoint_test_support::binary::STEP_TIMEOUT;
use meetpoint_test_support::command::{fails, started, succeeds};
use meetpoint_test_support::poll::wait_until;

use crate::common::publishing::{Rig, WEB, assert_has, expect_line};

#[track_caller]
fn wait_for_answer(rig: &Rig, url: &str, part: &str) {
    wait_until(|| rig.ingress.visit(&[url]).contains(part), || rig.ingress.visit(&[url]));
}

#[test]
fn nothing_is_published_until_the_operator_allows_it_and_only_as_long() {
    let rig = Rig::start(&[]);
    let mut up = rig.up("home", &["--publish", "web"], "home offers web");
    up.expect_log("the operator has not allowed home to publish", STEP_TIMEOUT).expect("a refusal");
    assert_has(&rig.ingress.visit(&[WEB]), &[" 404"]);

    succeeds(&mut rig.operator(&["publish", "allow", "HOME", "--address", "photos"]));
    expect_line(&mut up, "web is published at");
    for (former, name) in [("home", "work"), ("work", "home")] {
        succeeds(&mut rig.operator(&["nodes", "rename", former, name]));
        expect_line(&mut up, &format!("web is published at https://web-{name}."));
    }
    fails(&mut rig.command("home", &["offer", "--publish", "web=mail"]), "--address mail.example.test");
    fails(&mut rig.command("home", &["offer", "--publish", "web=links"]), "--publish-with web=links");
    assert_has(
        &rig.offer(&["--publish", "web=Photos"]),
        &["web is published at https://photos.example.test"],
    );
    assert_has(&rig.ingress.visit(&[WEB]), &[" 404"]);
    assert_has(&succeeds(&mut rig.operator(&["publish"])), &["photos.example.test", "online"]);

    let mut visitor =
        started(&mut rig.ingress.curl(&["--no-buffer", "https://photos.example.test/events"]), "first");
    succeeds(&mut rig.operator(&["publish", "deny", "home"]));
    assert!(!visitor.wait(STEP_TIMEOUT).expect("it is cut off").success());
    assert_has(&rig.ingress.visit(&["https://photos.example.test"]), &[" 404"]);
    let (_, audit) = rig.server.operate_here("GET", "/v1/audit", "");
    assert_has(&audit.to_string(), &["publisher.put", "publisher.remove"]);
}

#[test]
fn address_of_an_absent_machine_shows_a_page_and_stays_its_own() {
    let mut rig = Rig::start(&[]);
    rig.allow_all();
    let (flags, url) = (["--publish", "web=photos"], "https://photos.example.test");
    rig.up("home", &flags, "is published").kill().expect("it ends");
    // The former tunnel has not timed out yet.
    let mut up = rig.up("home", &flags, "is published");
    assert_has(&rig.ingress.visit(&[url]), &[" 200"]);
    fails(&mut rig.operator(&["publish", "release", "photos"]), "is online");
    up.terminate().expect("it ends");
    wait_for_answer(&rig, url, " 503");

    rig.server.process.terminate().expect("it ends");
    rig.server = Rig::serve(&rig.ingress, rig.server.http.port(), &[]);
    let page = rig.ingress.visit(&["-H", "Accept: text/html", url]);
    assert_has(&page, &[" 503", "retry-after: 30", "text/html", "has been offline since"]);
    let mut other = rig.up("other", &flags, "other offers");
    other.expect_log("is in use by another node", STEP_TIMEOUT).expect("a refusal");
    succeeds(&mut rig.operator(&["publish", "release", "photos"]));
    expect_line(&mut other, "is published");
    succeeds(&mut rig.operator(&["revocations", "add", "other"]));
    wait_for_answer(&rig, url, " 404");
}

#[test]
fn password_or_link_admits_a_visitor() {
    let rig = Rig::start(&[]);
    rig.allow_all();
    // As Notepad saves it.
    std::fs::write(rig.ingress.file("password"), "\u{feff}open sesame\r\n").expect("a file");
    let password = format!("web=password-file:{}", rig.ingress.file("password").display());
    let flags = ["--publish", "web", "--publish-with", &password, "--publish-with", "web=links"];
    let mut up = rig.up("home", &flags, "is published");
    assert_has(&rig.ingress.visit(&["--user", "anna:wrong", WEB]), &[" 401", "www-authenticate: basic"]);
    let admitted = rig.ingress.visit(&["--user", "anna:open sesame", WEB]);
    assert!(admitted.contains(" 200") && !admitted.contains("authorization"), "{admitted}");

    let link = succeeds(&mut rig.command("home", &["link", "web", "--for", "7d"]));
    up.terminate().expect("it ends");
    let _up = rig.up("home", &flags, "is published");
    assert_has(&rig.ingress.visit(&[link.trim()]), &[" 200", "get / http/1.1", "set-cookie"]);
    succeeds(&mut rig.command("home", &["link", "--revoke-all"]));
    assert_has(&rig.ingress.visit(&[link.trim()]), &[" 401"]);
    rig.offer(&["--remove", "web"]);
    wait_for_answer(&rig, WEB, " 404");
}

#[test]
fn port_passes_bytes_on_with_the_visitors_address() {
    let rig = Rig::start(&[]);
    rig.allow_all();
    let port = rig.ingress.port;
    let flags = ["--publish", &format!("web={port}"), "--publish-with", "web=proxy-protocol"];
    let _up = rig.up("home", &flags, &format!("web is published at 127.0.0.1:{port}"));
    let mut visitor = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
    visitor.write_all(b"anything\r\n\r\n").expect("it reads");
    visitor.shutdown(std::net::Shutdown::Write).expect("half of it");
    let mut answer = String::new();
    visitor.read_to_string(&mut answer).expect("a regular end");
    let own_port = visitor.local_addr().expect("an address").port();
    assert_has(&answer, &[&format!("PROXY TCP4 127.0.0.1 127.0.0.1 {own_port} {port}\r\nanything")]);
}
