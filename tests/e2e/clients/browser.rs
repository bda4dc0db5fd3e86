//! Headless Chromium: data channels that may go through the relay only.
//!
//! No driver is needed: the page comes from a server of a few lines on the browser's own host and posts its outcome
//! back to it.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::Duration;

use data_encoding::BASE64;
use meetpoint_lab::{Host, Process, SERVER_ADDRS};
use meetpoint_test_support::browser;
use meetpoint_test_support::lab::{is_installed, skip};
use serde_json::{Value, json};

use crate::clients::document::{Outcome, Table};
use crate::clients::rig::{RelayPath, Rig};

const PAGE: &str = include_str!("page.html");
/// Timeout for a browser, which takes seconds to start where others keep the processors busy. The page gives up after 20 s.
pub(crate) const BROWSER_TIMEOUT: Duration = Duration::from_secs(120);
/// Limit for the body of a request from the browser.
const MAX_BODY_BYTES: u64 = 64 * 1024;

/// The transports to the relay: each one's URL, and its name in the browser's statistics.
const TRANSPORTS: [(&str, &str); 3] = [
    ("turn:ADDR:3478?transport=udp", "udp"),
    ("turn:ADDR:3478?transport=tcp", "tcp"),
    ("turns:ADDR:5349?transport=tcp", "tls"),
];

/// Serves the page, and the ICE servers that it is to try, until the browser is gone; the outcome goes to `outcomes`.
pub(crate) fn serve(listener: &TcpListener, servers: &dyn Fn() -> Value, outcomes: &Sender<Value>) {
    for stream in listener.incoming() {
        // A browser opens connections that it never uses.
        let _ = stream.and_then(|stream| answer(stream, servers, outcomes));
    }
}

fn answer(stream: TcpStream, servers: &dyn Fn() -> Value, outcomes: &Sender<Value>) -> io::Result<()> {
    stream.set_read_timeout(Some(BROWSER_TIMEOUT))?;
    let mut reader = BufReader::new(stream);
    let (mut request, mut len) = (String::new(), 0);
    reader.read_line(&mut request)?;
    loop {
        let mut header = String::new();
        if reader.read_line(&mut header)? <= 2 {
            break;
        }
        if let Some((name, value)) = header.split_once(':')
            && name.eq_ignore_ascii_case("content-length")
        {
            len = value.trim().parse().unwrap_or(0);
        }
    }
    let (kind, body) = match request.split_whitespace().nth(1) {
        Some("/") => ("text/html; charset=utf-8", PAGE.to_owned()),
        Some("/servers") => ("application/json", servers().to_string()),
        Some("/outcome") => {
            let mut body = Vec::new();
            reader.by_ref().take(MAX_BODY_BYTES.min(len)).read_to_end(&mut body)?;
            let _ = outcomes.send(serde_json::from_slice(&body)?);
            ("text/plain", String::new())
        }
        _ => ("text/plain", String::new()),
    };
    let head = format!("HTTP/1.1 200 OK\r\ncontent-type: {kind}\r\ncontent-length: {}", body.len());
    write!(reader.get_mut(), "{head}\r\nconnection: close\r\n\r\n{body}")
}

/// Starts the browser with a profile of its own. The browser pins the TLS server's key, as nodes do, because no authority has signed
/// the certificate.
pub(crate) fn start(host: &Host, profile: &std::path::Path, page: &str, fingerprint: &[u8]) -> Process {
    let mut command = browser::headless(host.command(browser::PROGRAM), profile);
    command.arg(format!("--ignore-certificate-errors-spki-list={}", BASE64.encode(fingerprint))).arg(page);
    Process::spawn("chromium", &mut command).expect("it starts")
}

/// Makes one call for each entry of `servers`, and returns the outcomes. `browse` must open the
/// given URL in a browser on `host`.
pub(crate) fn make_calls(host: &Host, servers: Value, browse: impl FnOnce(&str) -> Process) -> Value {
    let listener =
        host.run_in(|| TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).expect("the host").expect("a port");
    let page = format!("http://{}/", listener.local_addr().expect("an address"));
    let (sender, outcomes) = channel();
    thread::spawn(move || serve(&listener, &move || servers.clone(), &sender));

    let mut browser = browse(&page);
    let outcomes =
        outcomes.recv_timeout(BROWSER_TIMEOUT).unwrap_or_else(|_| panic!("no outcome\n{}", browser.output()));

    // The browser writes to its profile until it exits.
    let _ = browser.terminate();
    outcomes
}

/// Checks the statistics of both sides: each must have used the relay, over this protocol.
pub(crate) fn judge(outcome: &Value, protocol: &str) -> Outcome {
    let wanted = json!({ "local": "relay", "remote": "relay", "protocol": protocol });
    if outcome["selected"] == json!([wanted, wanted]) {
        Outcome::Passes
    } else {
        Outcome::Fails(outcome.to_string())
    }
}

#[test]
fn a_browser_is_relayed() {
    check("a_browser_is_relayed", RelayPath::Process);
}

#[test]
fn a_browser_is_relayed_in_the_kernel() {
    check("a_browser_is_relayed_in_the_kernel", RelayPath::Kernel);
}

fn check(name: &str, path: RelayPath) {
    if !is_installed(browser::PROGRAM) {
        return skip(name, "needs a browser: on Debian, apt-get install chromium");
    }
    let Some(mut rig) = Rig::start(name, path, &[], &[]) else { return };
    let (host, _) = rig.public_host();
    let addr = SERVER_ADDRS[0].to_string();
    let (_, minted) =
        rig.server.operate(rig.lab.server(), "POST", "/v1/relay/credentials", r#"{"user":"page"}"#);
    let servers: Value = TRANSPORTS
        .iter()
        .map(|(url, protocol)| {
            let credential = rig.credential(protocol);
            json!({ "urls": url.replace("ADDR", &addr), "username": credential.username, "credential": credential.password })
        })
        .chain([json!({ "iceServers": minted["iceServers"] })])
        .collect();
    let profile = tempfile::tempdir().expect("a directory");
    let outcomes = make_calls(&host, servers, |page| start(&host, profile.path(), page, &rig.fingerprint()));
    let unchanged = &outcomes[TRANSPORTS.len()];
    let is_relayed = (0..2_usize).all(|side| unchanged["selected"][side]["local"] == "relay");
    assert!(is_relayed, "with `iceServers` as they come: {unchanged}");
    let mut table = Table::new("Chromium", &["Relay URL", "Test case"]);
    let shows = "Two-way data channel between two relayed candidates";
    for ((url, protocol), at) in TRANSPORTS.iter().zip(0..) {
        table.row(&[&format!("`{}`", url.replace("ADDR", "HOST")), shows], &judge(&outcomes[at], protocol));
    }
    table.hold();
}

/// Each side has an allocation for each transport, so many of them have the same relayed address.
/// DTLS would fail if the relay connected the wrong sides.
#[test]
fn concurrent_calls_share_two_relay_ports() {
    const NAME: &str = "concurrent_calls_share_two_relay_ports";
    if !is_installed(browser::PROGRAM) {
        return skip(NAME, "needs a browser: on Debian, apt-get install chromium");
    }
    let flags = ["--relay-shared-ports", "61000-61001"];
    let Some(mut rig) = Rig::start(NAME, RelayPath::Process, &[], &flags) else { return };
    let (host, _) = rig.public_host();

    let addr = SERVER_ADDRS[0].to_string();
    let urls = TRANSPORTS.map(|(url, _)| url.replace("ADDR", &addr));
    let callee_kinds = ["relay", "relay", "relay", "relay", "direct", "direct"];
    let call = |(number, kind): (usize, &&str)| {
        let credential = rig.credential(&format!("user{number}"));
        let relay =
            json!({ "urls": urls, "username": credential.username, "credential": credential.password });
        let callee =
            (*kind == "direct").then(|| json!({ "iceServers": [{ "urls": format!("stun:{addr}") }] }));
        json!({ "iceServers": [relay], "callee": callee, "timeout_ms": 90_000 })
    };
    let calls = callee_kinds.iter().enumerate().map(call).collect();

    let profile = tempfile::tempdir().expect("a directory");
    let outcomes = make_calls(&host, calls, |page| start(&host, profile.path(), page, &rig.fingerprint()));

    for (number, kind) in callee_kinds.into_iter().enumerate() {
        let selected = &outcomes[number]["selected"];
        assert_eq!(selected[0]["local"], "relay", "{outcomes}");
        assert_eq!(selected[1]["local"] == "relay", kind == "relay", "{outcomes}");
    }
    let (status, checks) = rig.server.operate(rig.lab.server(), "GET", "/readyz", "");
    assert_eq!(status, 200, "{checks}");
}
