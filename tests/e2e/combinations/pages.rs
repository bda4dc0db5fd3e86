//! The nodes under test as nodes of a web page.
//!
//! A page cannot use the offers of `meetpoint up`, so its peer is the SDK's `speed` example.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::time::Instant;
use std::{fs, thread};

use meetpoint_lab::Host;
use meetpoint_test_support::browser::{Browser, ORIGIN, Page, source_file};
use meetpoint_test_support::networks::Site;
use serde_json::{Value, json};

use super::connection::BLOCK_BYTES;
use super::deployments::{CERTIFICATE_VARIABLE, Infrastructure};
use super::networks::{Access, NAT64_PREFIX};
use super::record::Record;

/// The name of the page's peer.
pub(crate) const PEER: &str = "speed";

/// No deployment uses a higher address of the lab's public network.
const LAST_ADDRESS: u8 = 20;

/// Returns the variables with which servers admit the pages of this site, and are trusted by them.
pub(crate) fn server_env(site: &Site) -> Vec<(&'static str, String)> {
    let names =
        (1..=LAST_ADDRESS).flat_map(|host| ["", NAT64_PREFIX].map(|prefix| format!("{prefix}20.0.0.{host}")));
    let [_, identity] = site.certificate_for_all(names.collect());
    vec![
        (CERTIFICATE_VARIABLE, identity.clone()),
        ("MEETPOINT_TLS_KEY", identity),
        ("MEETPOINT_ALLOW_ORIGIN", ORIGIN.to_owned()),
    ]
}

pub(crate) struct PageNodes<'a> {
    page: Arc<Page>,
    host: Host,
    /// The options of `join`.
    options: Value,
    record: &'a Record,
}

impl<'a> PageNodes<'a> {
    pub(crate) fn open(
        browser: Browser,
        infrastructure: &Infrastructure,
        site: &Site,
        access: &Access,
        record: &'a Record,
    ) -> Self {
        let authority = site.folder.path().join("authority.pem").display().to_string();
        let mut flags = vec!["--ca", &authority];
        if let Some((_, proxy)) = access.env.iter().find(|(name, _)| *name == "HTTPS_PROXY") {
            flags.extend(["--proxy", proxy]);
        }
        let page =
            Page::open(browser, Some(&site.host), &source_file("tests/browser/pages/echo.mjs"), &flags);
        page.eval(&format!(
            "meetpoint.load({{ log: {} ?? 'info' }})",
            json!(std::env::var("MEETPOINT_LOG").ok())
        ));

        // Unlike a native node, a page only uses the servers that its application lists.
        let servers: Vec<_> = infrastructure.entries().into_iter().map(|entry| access.url(entry)).collect();
        let options = json!({ "server": servers, "joinToken": infrastructure.join_token });
        Self { page: Arc::new(page), host: site.host.clone(), options, record }
    }

    /// Starts a node that provides the echo service.
    pub(crate) fn join(&self, name: &str) {
        if let Err(error) = self.page.try_eval(&format!("start('{name}', {})", self.options)) {
            panic!("G1: {name} does not join: {error}");
        }
    }

    /// Starts a node, and forwards one TCP connection through it, as `meetpoint forward` would.
    pub(crate) fn forward(&self, name: &'static str, port: u16) {
        self.join(name);
        if let Err(error) = self.page.try_eval(&format!("dial('{name}', '{PEER}')")) {
            panic!("G1: {name} does not reach its peer: {error}");
        }

        let listener = self.host.run_in(|| TcpListener::bind((Ipv4Addr::LOCALHOST, port)));
        let listener = listener.expect("the host").expect("a port");
        let page = Arc::clone(&self.page);
        thread::spawn(move || copy_blocks(&page, name, &listener.accept().expect("a connection").0));
    }

    /// Reaches the peer from a new node. Returns the time at which that was done, or the error.
    pub(crate) fn visit(&self) -> Result<Instant, String> {
        self.page.try_eval(&format!("visit('{PEER}', {})", self.options))?;
        Ok(Instant::now())
    }
}

impl Drop for PageNodes<'_> {
    fn drop(&mut self) {
        let _ = fs::write(self.record.log_file("page"), self.page.console());
        self.page.close();
    }
}

/// Copies blocks between a TCP stream and the stream of a page's node, until either of them fails.
fn copy_blocks(page: &Page, name: &str, mut stream: &TcpStream) {
    let call = |method: String| {
        let result = page.try_eval(&format!("echoes.{name}.{method}.catch(console.error)"));
        result.unwrap_or_default()
    };
    let (sender, sent_blocks) = mpsc::channel();

    thread::scope(|scope| {
        scope.spawn(move || {
            let mut block = [0; BLOCK_BYTES];
            while stream.read_exact(&mut block).is_ok() && sender.send(()).is_ok() {
                call(format!("write({block:?})"));
            }
        });

        for () in sent_blocks {
            let block = serde_json::from_value::<Vec<u8>>(call(format!("read({BLOCK_BYTES})")));
            if !block.is_ok_and(|block| stream.write_all(&block).is_ok()) {
                break;
            }
        }
        let _ = stream.shutdown(Shutdown::Both);
    });
}
