//! A call of headless Chromium over the relay that outlives its credential.
//!
//! The credential is of the kind that coturn's REST API has made common: its username says when it expires. A browser gets it
//! once, and refreshes its allocation with it for as long as the call lasts.
//!
//! An allocation lasts ten minutes, so a browser refreshes it for the first time after nine. The test shortens that for the
//! browser: a proxy between it and the server names a lifetime of a few seconds. This runs a call with the real lifetimes
//! and without the proxy, here for eleven minutes:
//!
//! ```text
//! MEETPOINT_CALL_S=660 cargo test --features privileged-tests --test privileged clients::call -- --nocapture
//! ```

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use meetpoint_lab::{Host, SERVER_ADDRS};
use meetpoint_proto::stun::REALM;
use meetpoint_stun::message::{Class, REFRESH};
use meetpoint_stun::{
    IntegrityKey, IntegrityKind, Message, PasswordAlgorithm, Payload, Writer, attr, long_term_key,
};
use meetpoint_test_support::lab::{is_installed, skip};
use meetpoint_turn::{Secret, credentials};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::clients::browser::{BROWSER_TIMEOUT, judge, serve, start};
use crate::clients::document::Outcome;
use crate::clients::rig::{RelayPath, Rig};

/// Names the length of a call with the real lifetimes, in seconds.
const CALL_VARIABLE: &str = "MEETPOINT_CALL_S";
/// The credential of such a call expires after a minute.
const LONG_CREDENTIAL_S: u64 = 60;
/// Lifetime of the credential in the short call, and the length of that call.
const CREDENTIAL_S: u64 = 3;
const CALL_S: u64 = 12;
/// Chromium refreshes an allocation of less than two minutes after half of its lifetime.
const LIFETIME_S: u32 = 4;
/// Refreshes of both sides after the credential has expired, in the short call.
const MIN_REFRESHES: u64 = 6;
/// The proxy's ports towards the server: two for the call, and some for those that come too late.
const PROXY_SOCKETS: usize = 8;

fn unix_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs()
}

/// The credential that the browser gets once.
#[derive(Debug)]
struct IssuedCredential {
    expires_unix_s: u64,
    key: IntegrityKey,
}

/// Passes datagrams between the browser and the server, and shortens the lifetimes that the browser is told.
struct Proxy {
    front: UdpSocket,
    back: Vec<UdpSocket>,
    /// The browser's ports, by the socket of `back` that stands for each.
    clients: Mutex<Vec<SocketAddr>>,
    given: OnceLock<IssuedCredential>,
    /// Allocations refreshed after the credential had expired.
    refreshed: AtomicU64,
}

impl Proxy {
    fn start(host: &Host) -> Arc<Self> {
        let open = || UdpSocket::bind((host.addr(), 0)).expect("a port");
        let sockets = host.run_in(|| (open(), (0..PROXY_SOCKETS).map(|_| open()).collect::<Vec<_>>()));
        let (front, back) = sockets.expect("the host");
        let (clients, given, refreshed) = (Mutex::default(), OnceLock::new(), AtomicU64::new(0));
        let proxy = Arc::new(Self { front, back, clients, given, refreshed });
        for number in 0..PROXY_SOCKETS {
            let proxy = Arc::clone(&proxy);
            thread::spawn(move || proxy.to_browser(number));
        }
        let to_server = Arc::clone(&proxy);
        thread::spawn(move || to_server.to_server());
        proxy
    }

    fn to_server(&self) {
        let mut buffer = [0; 2048];
        while let Ok((len, source)) = self.front.recv_from(&mut buffer) {
            let mut clients = self.clients.lock();
            let number = clients.iter().position(|client| *client == source).unwrap_or_else(|| {
                clients.push(source);
                clients.len() - 1
            });
            let _ = self.back[number].send_to(&buffer[..len], (SERVER_ADDRS[0], 3478));
        }
    }

    fn to_browser(&self, number: usize) {
        let mut buffer = [0; 2048];
        while let Ok(len) = self.back[number].recv(&mut buffer) {
            let client = self.clients.lock()[number];
            let shortened = self.shortened(&buffer[..len]);
            let _ = self.front.send_to(shortened.as_deref().unwrap_or(&buffer[..len]), client);
        }
    }

    /// Returns the message with a shortened lifetime, if the message grants one.
    fn shortened(&self, datagram: &[u8]) -> Option<Payload> {
        let message = Message::parse(datagram).ok()?;
        message.attribute(attr::LIFETIME).filter(|value| **value != [0; 4])?;
        let given = self.given.get()?;
        if message.method() == REFRESH && unix_s() > given.expires_unix_s {
            self.refreshed.fetch_add(1, Ordering::Relaxed);
        }
        let mut writer = Writer::new(Class::Success, message.method(), message.transaction_id());
        let lifetime = LIFETIME_S.to_be_bytes();
        for attribute in message.attributes() {
            let is_lifetime = attribute.kind == attr::LIFETIME;
            writer.attribute(attribute.kind, if is_lifetime { &lifetime } else { attribute.value });
        }
        writer.integrity(&given.key);
        Some(writer.finish())
    }
}

#[test]
fn a_call_outlives_its_credential() {
    check("a_call_outlives_its_credential", RelayPath::Process);
}

#[test]
fn a_call_in_the_kernel_outlives_its_credential() {
    check("a_call_in_the_kernel_outlives_its_credential", RelayPath::Kernel);
}

fn check(name: &str, path: RelayPath) {
    if !is_installed("chromium") {
        return skip(name, "needs a browser: on Debian, apt-get install chromium");
    }
    let Some(mut rig) = Rig::start(name, path, &[], &[]) else { return };
    let (host, _) = rig.public_host();
    let long_s = std::env::var(CALL_VARIABLE).ok().map(|text| text.parse::<u64>().expect("seconds"));
    let (call_s, credential_s) = long_s.map_or((CALL_S, CREDENTIAL_S), |call_s| (call_s, LONG_CREDENTIAL_S));
    let proxy = Proxy::start(&host);
    let relay = match long_s {
        Some(_) => SocketAddr::from((SERVER_ADDRS[0], 3478)),
        None => proxy.front.local_addr().expect("an address"),
    };
    let secret = std::fs::read_to_string(rig.server.data.join("credential-secret")).expect("a secret");
    let secret = Secret::new(secret.trim().as_bytes()).expect("a secret");
    let given = Arc::clone(&proxy);
    // Made when the page asks, because a browser takes a while to start.
    let servers = move || {
        let expires_unix_s = unix_s() + credential_s;
        let (username, password) = credentials::mint(&secret, "caller", expires_unix_s);
        let (algorithm, kind) = (PasswordAlgorithm::Md5, IntegrityKind::Sha1);
        let key = long_term_key(algorithm, kind, &username, REALM, password.as_bytes());
        given.given.set(IssuedCredential { expires_unix_s, key }).expect("the page asks once");
        let url = format!("turn:{relay}?transport=udp");
        json!([{ "urls": url, "username": username, "credential": password, "call_s": call_s }])
    };
    let listener = host.run_in(|| TcpListener::bind("127.0.0.1:0")).expect("the host").expect("a port");
    let page = format!("http://{}/", listener.local_addr().expect("an address"));
    let (sender, outcomes) = channel();
    thread::spawn(move || serve(&listener, &servers, &sender));
    let profile = tempfile::tempdir().expect("a directory");
    let mut browser = start(&host, profile.path(), &page, &rig.fingerprint());
    let outcome: Value = outcomes
        .recv_timeout(BROWSER_TIMEOUT + Duration::from_secs(2 * call_s))
        .unwrap_or_else(|_| panic!("no outcome\n{}", browser.output()));
    let _ = browser.terminate();
    let outcome = &outcome[0];
    println!("{outcome}");
    assert!(matches!(judge(outcome, "udp"), Outcome::Passes), "{outcome}");
    assert_eq!(outcome["answered"], call_s, "{outcome}");
    let late = outcome["late"].as_str().unwrap_or_default();
    assert!(late.contains("401"), "a new call needs a valid credential: {outcome}");
    let refreshed = proxy.refreshed.load(Ordering::Relaxed);
    assert!(long_s.is_some() || refreshed >= MIN_REFRESHES, "{refreshed} refreshes");
    assert_eq!(rig.relayed_packets()[1] > 0, path == RelayPath::Kernel);
}
