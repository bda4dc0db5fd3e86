//! The dashboard with a real server and real nodes, from the sign-in to the server's restart, operated by the keyboard alone.

use std::process::Command;

use meetpoint_test_support::binary::{Node, Server, meetpoint};
use serde_json::json;

use super::cdp::Page;
use super::{DESKTOP, PHONE, check_access, check_width, has_browser, server, token};

/// Limit for the bytes that are loaded before anything is shown.
const MAX_FIRST_LOAD_BYTES: u64 = 150_000;
/// Limit for the same bytes after decompression.
const MAX_UNPACKED_BYTES: f64 = 250_000.0;

fn node(server: &Server, name: &str, args: &[&str]) -> Node {
    Node::start(Command::new(meetpoint()), &server.url(), name, Some(&server.join_token()), args)
}

/// Presses Tab until this element has the focus. The focus must be visible at every stop on the way.
fn tab_to(page: &mut Page, what: &str) {
    for _ in 0..60 {
        page.press("Tab");
        let seen = page.eval(
            "(() => { const at = document.activeElement; if (at === document.body) return true; const style = getComputedStyle(at); \
             return style.outlineStyle !== 'none' && parseFloat(style.outlineWidth) >= 2; })()",
        );
        assert_eq!(seen, json!(true), "the focus is not seen");
        if page.eval(&format!("document.activeElement.matches({what:?})")) == true {
            return;
        }
    }
    panic!("no way by the keyboard to {what}");
}

#[test]
fn the_dashboard_shows_real_nodes_live() {
    if !has_browser("the_dashboard_shows_real_nodes_live") {
        return;
    }
    let (server, _dir) = server();
    let origin = format!("http://{}", server.http);
    let mut bob = node(&server, "bob", &["--echo"]);
    bob.event("joined");
    let mut page = Page::open();
    page.emulate(DESKTOP, "light");
    page.go(&format!("{origin}/"));
    page.until("document.querySelector('#token')");
    assert!(page.received > 0 && page.received < MAX_FIRST_LOAD_BYTES, "{} bytes", page.received);
    let whole = "performance.getEntries().reduce((sum, one) => sum + (one.decodedBodySize ?? 0), 0)";
    let whole = page.eval(whole).as_f64().expect("a number");
    assert!(whole > 80_000.0 && whole < MAX_UNPACKED_BYTES, "{whole} bytes");
    println!("first load: {} bytes travel, {whole} in all", page.received);
    check_access(&mut page, "sign in");

    // The first tab stop is the link that skips the navigation.
    page.press("Tab");
    assert_eq!(page.eval("document.activeElement.id"), "skip");
    sign_in(&mut page, "mpv1wrong");
    page.until(
        "document.querySelector('.wrong').textContent.includes('expected the admin token, the viewer token')",
    );
    // The browser logs the 401 of the refused token.
    page.complaints.retain(|complaint| !complaint.contains("401"));
    sign_in(&mut page, &token(&server, "viewer-token"));
    page.until(
        "document.title === 'Overview · Meetpoint' && document.querySelector('#link').innerText === 'Live'",
    );
    page.until("document.querySelector('.graph').ariaLabel.includes('1 node online, 0 direct')");
    page.until("document.querySelector('.log').innerText.includes('bob joined')");

    // A second node joins and connects to the first; the page shows that without a reload.
    let mut alice = node(&server, "alice", &["--connect", "bob"]);
    alice.event("echo");
    page.until("document.querySelector('.graph').ariaLabel.includes('2 nodes online, 1 direct')");
    page.until("document.querySelector('.log').innerText.includes('alice joined')");
    page.until("document.querySelector('.log').innerText.includes('Direct')");
    walk(&mut page);
    keeps_no_secret(&mut page, &token(&server, "viewer-token"), &origin);
    assert_eq!(page.complaints, [""; 0], "the console");
    drop(alice);
    page.until("document.querySelector('.log').innerText.includes('alice lost its connection') || document.querySelector('.log').innerText.includes('alice left')");
    comes_back(&mut page, server);
}

/// Types a token into the form, whose fields are the next tab stops.
fn sign_in(page: &mut Page, token: &str) {
    page.until("document.querySelector('#token')");
    tab_to(page, "#token");
    page.write(token);
    page.press("Enter");
}

/// Goes to every page by the keyboard, and back.
fn walk(page: &mut Page) {
    let pages = [
        "nodes",
        "members",
        "paths",
        "latency",
        "servers",
        "relay",
        "published",
        "tokens",
        "events",
        "audit",
    ];
    for name in pages {
        tab_to(page, &format!("#tabs a[href='#/{name}']"));
        page.press("Enter");
        let title = format!("{}{} · Meetpoint", name[..1].to_uppercase(), &name[1..]);
        page.until(&format!(
            "document.title === {title:?} && document.querySelector('h1').innerText.length > 3"
        ));
        page.until("document.activeElement.id === 'main'");
        check_access(page, name);
    }
    page.eval("history.go(-9)");
    page.until("document.title === 'Nodes · Meetpoint' && document.querySelector('#tabs [aria-current]').innerText === 'Nodes'");
    tab_to(page, "main td a");
    page.press("Enter");
    page.until("document.title === 'alice · Meetpoint'");
    page.until("document.querySelector('.facts').innerText.includes('Loopback') && document.querySelector('main').innerText.includes('bob')");
    check_access(page, "a node's page");
    tab_to(page, "main a[href^='#/paths/']");
    page.press("Enter");
    page.until("document.title === 'alice and bob · Meetpoint'");
    page.until("document.querySelector('main').innerText.includes('they established a direct path')");
    check_access(page, "a pair's page");
    page.eval("history.back()");
    page.until("document.title === 'alice · Meetpoint'");
    page.eval("location.hash = '#/'");
    page.until("document.title === 'Overview · Meetpoint'");
}

/// Checks where the token is stored, and that no other origin got a request.
fn keeps_no_secret(page: &mut Page, token: &str, origin: &str) {
    let kept = page.eval("JSON.stringify([Object.entries(localStorage), document.cookie, location.href, document.documentElement.outerHTML])");
    assert!(!kept.as_str().expect("text").contains(token));
    assert_eq!(page.eval("sessionStorage.getItem('meetpoint-token')"), token);
    for url in &page.asked {
        let is_own = url.starts_with(&format!("{origin}/")) || url.starts_with("about:");
        assert!(is_own && !url.contains(token), "it asked {url}");
    }
}

/// Restarts the server: the page must report the outage, and reconnect.
fn comes_back(page: &mut Page, mut server: Server) {
    let (port, data) = (server.http.port(), server.data.clone());
    server.process.terminate().expect("it ends");
    page.until("document.querySelector('#link').innerText.includes('is not responding')");
    check_access(page, "while the server is away");
    let again = Server::on_loopback_at(port, &data, &["--stun-tcp", "off", "--stun-tls", "off"]);
    page.until("document.querySelector('#link').innerText === 'Live'");
    page.eval("location.hash = '#/relay'");
    page.until("document.querySelector('main').innerText.includes('relay is not enabled')");
    drop(again);
}

#[test]
fn a_failed_request_is_reported_until_the_next_one_succeeds() {
    if !has_browser("a_failed_request_is_reported_until_the_next_one_succeeds") {
        return;
    }
    let (server, _dir) = server();
    let mut page = Page::open();
    page.go(&format!("http://{}/", server.http));
    sign_in(&mut page, &token(&server, "viewer-token"));
    page.until("document.querySelector('#link').innerText === 'Live'");
    for (blocked, expected) in
        [(json!(["*/seeds"]), "Degraded: the server did not respond to a request"), (json!([]), "Live")]
    {
        page.call("Network.setBlockedURLs", &json!({ "urls": blocked }));
        page.eval("dispatchEvent(new Event('online'))");
        page.until(&format!("document.querySelector('#link').innerText === {expected:?}"));
    }
}

#[test]
fn an_empty_cluster_says_what_to_do_next() {
    if !has_browser("an_empty_cluster_says_what_to_do_next") {
        return;
    }
    let (server, _dir) = server();
    let mut page = Page::open();
    page.emulate(DESKTOP, "dark");
    page.go(&format!("http://{}/", server.http));
    sign_in(&mut page, &token(&server, "admin-token"));
    page.until(
        "document.querySelector('main').innerText.includes('meetpoint node --server https://127.0.0.1')",
    );
    check_access(&mut page, "an empty cluster");
    assert_eq!(page.complaints, [""; 0], "the console");
}

/// No token is typed into a page that came from another machine without encryption.
#[test]
fn signing_in_from_another_machine_leads_to_https() {
    if !has_browser("signing_in_from_another_machine_leads_to_https") {
        return;
    }
    let (server, _dir) = server();
    let port = server.http.port();
    let mut page = Page::open();
    page.call("Security.setIgnoreCertificateErrors", &json!({ "ignore": true }));
    for size in [DESKTOP, PHONE] {
        page.emulate(size, "light");
        page.go(&format!("http://meetpoint.test:{port}/#/nodes"));
        page.until("document.title === 'Insecure connection · Meetpoint'");
        assert_eq!(page.eval("document.querySelectorAll('input').length"), 0);
        check_access(&mut page, "not encrypted");
        check_width(&mut page, "not encrypted");
    }
    page.eval("document.querySelector('main a').click()");
    page.until(&format!("location.href === 'https://meetpoint.test:{port}/#/nodes'"));
    sign_in(&mut page, &token(&server, "viewer-token"));
    page.until(
        "document.title === 'Nodes · Meetpoint' && document.querySelector('#link').innerText === 'Live'",
    );
    // A link that is opened in a new tab needs no new sign-in.
    page.open_tab();
    page.call("Security.setIgnoreCertificateErrors", &json!({ "ignore": true }));
    page.go(&format!("https://meetpoint.test:{port}/#/events"));
    page.until("document.title === 'Events · Meetpoint'");
    // Browsers note that they ignore this header on a page without encryption.
    page.complaints.retain(|complaint| !complaint.contains("Cross-Origin-Opener-Policy"));
    assert_eq!(page.complaints, [""; 0], "the console");
}
