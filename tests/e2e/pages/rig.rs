//! A server with a trusted certificate, and two sites behind port-restricted NATs.

use std::path::Path;

use meetpoint_lab::{Host, Lab, Process, SERVER_ADDRS};
use meetpoint_test_support::binary::{Server, example, meetpoint};
use meetpoint_test_support::browser::{Browser, ORIGIN, Page, source_file};
use meetpoint_test_support::command::{shell, started, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use meetpoint_test_support::networks::{Site, without_proxy};
use serde_json::{Value, json};

/// The amount of data that shows that a path works.
pub(super) const SAMPLE_BYTES: u64 = 512 * 1024;

/// Runs a test, unless this machine lacks the browser or the lab.
pub(super) fn run(name: &str, browser: Browser, test: fn(Lab, Browser)) {
    if browser.is_available_for(name)
        && let Some(lab) = lab_or_skip(name)
    {
        test(lab, browser);
    }
}

pub(super) struct Rig {
    pub(super) server: Server,
    pub(super) server_host: Host,
    /// The site of the page under test.
    pub(super) home: Site,
    /// The site of its peer.
    pub(super) office: Site,
    pub(super) lab: Lab,
    /// The file with the authority that has signed the server's certificate.
    pub(super) authority: String,
}

impl Rig {
    /// Starts a server on the public network.
    pub(super) fn public(mut lab: Lab) -> Self {
        let office = Site::new(&mut lab);
        let host = lab.server().clone();
        Self::start(
            lab,
            office,
            host,
            &["--allow-origin", ORIGIN, "--public", &format!("{}:8080", SERVER_ADDRS[0])],
        )
    }

    /// Starts a server in the office. Its cluster is private, and has no relay and no allowed
    /// origins.
    pub(super) fn private(mut lab: Lab) -> Self {
        let mut office = Site::new(&mut lab);
        let host = lab.host_behind(&mut office.gateway).expect("a host");
        Self::start(lab, office, host, &[])
    }

    fn start(mut lab: Lab, office: Site, server_host: Host, flags: &[&str]) -> Self {
        let [authority, identity] = office.certificate(&server_host.addr().to_string());
        let flags = [&["--tls-cert", &identity, "--tls-key", &identity], flags].concat();
        let server =
            Server::start(server_host.command(meetpoint()), &office.folder.path().join("data"), &flags);
        let server = Server { http: (server_host.addr(), 8080).into(), ..server };

        Self { server, server_host, home: Site::new(&mut lab), office, lab, authority }
    }

    /// Replaces the cluster's stored list of origins.
    pub(super) fn allow_origin(&self, origin: &str) {
        let body = json!({ "allowed_origins": [origin] }).to_string();
        let (status, response) =
            self.server.operate(&self.server_host, "PATCH", "/v1/clusters/default", &body);
        assert_eq!(status, 200, "{response}");
    }

    /// Returns the options of `join`.
    pub(super) fn options(&self) -> Value {
        json!({ "server": self.server.url(), "joinToken": self.server.join_token() })
    }

    /// Opens `echo.mjs` in a browser that trusts the server.
    pub(super) fn open(&self, browser: Browser, host: &Host) -> Page {
        let suite = format!("/suite/={}", source_file("sdk/js/tests"));
        Page::open(browser, Some(host), &script(), &["--ca", &self.authority, "--mount", &suite])
    }

    /// Opens a URL in Chromium at home.
    pub(super) fn visit(&self, url: &str) -> Page {
        Page::open(Browser::Chromium, Some(&self.home.host), url, &["--ca", &self.authority])
    }

    /// Like [`Self::open`], and starts a node that provides the echo service.
    pub(super) fn join(&self, browser: Browser, host: &Host, name: &str) -> Page {
        let page = self.open(browser, host);
        page.eval(&format!("start('{name}', {})", self.options()));
        page
    }

    /// Starts the Rust node `speed` in the office.
    pub(super) fn rust_peer(&self) -> Process {
        self.peer(&example("speed"))
    }

    /// Like [`Self::rust_peer`], with another build of the example.
    pub(super) fn peer(&self, program: &Path) -> Process {
        started(without_proxy(self.office.host.command(program)).arg("serve").envs(self.variables()), "ready")
    }

    /// Dials a node from a new Rust node in the office, and expects an echo.
    pub(super) fn expect_reachable(&self, name: &str) {
        let mut command = without_proxy(self.office.host.command("sh"));
        command.args(["-c", r#"echo hello | "$0" echo "$1""#]).arg(example("speed")).arg(name);
        assert_eq!(succeeds(command.envs(self.variables())), "hello\n");
    }

    /// Returns the server's record of a node's connection, which is null if the node is offline.
    pub(super) fn presence(&self, name: &str) -> Value {
        let (_, list) = self.server.operate(&self.server_host, "GET", "/v1/clusters/default/nodes", "");
        let node = list["items"].as_array().expect("a list").iter().find(|node| node["name"] == name);
        node.map(|node| node["presence"].clone()).unwrap_or_default()
    }

    /// Waits for a direct path, and verifies that the transfer no longer passes through the server.
    pub(super) fn expect_direct(&self, page: &Page) {
        page.until("echoes.alice.stream.path.direct");
        advance(page);

        let relayed = self.bytes_at_server_during_sample(page);
        assert!(
            relayed < SAMPLE_BYTES / 2,
            "{relayed} bytes were relayed: {}",
            page.eval("echoes.alice.paths")
        );
    }

    /// Verifies that both directions of the transfer pass through the server.
    pub(super) fn expect_relayed(&self, page: &Page) {
        let relayed = self.bytes_at_server_during_sample(page);
        assert!(relayed > 2 * SAMPLE_BYTES, "only {relayed} bytes were relayed");
        assert_eq!(page.eval("echoes.alice.stream.path.kind"), "relayed");
    }

    fn bytes_at_server_during_sample(&self, page: &Page) -> u64 {
        let received = || {
            let bytes = shell(&self.server_host, "cat /sys/class/net/wan/statistics/rx_bytes");
            bytes.trim().parse::<u64>().expect("a number")
        };

        let before = received();
        advance(page);
        received() - before
    }

    fn variables(&self) -> [(&'static str, String); 3] {
        [
            ("MEETPOINT_RENDEZVOUS", self.server.url()),
            ("MEETPOINT_JOIN_TOKEN", self.server.join_token()),
            ("SSL_CERT_FILE", self.authority.clone()),
        ]
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the server's log:\n{}", self.server.process.output());
        }
    }
}

pub(super) fn script() -> String {
    source_file("tests/browser/pages/echo.mjs")
}

/// Starts a continuous transfer from the node `alice` to a peer and back.
pub(super) fn begin_transfer(page: &Page, peer: &str) {
    page.eval(&format!("dial('alice', '{peer}').then(() => echoes.alice.begin())"));
}

/// Waits until the transfer has advanced by [`SAMPLE_BYTES`].
#[track_caller]
pub(super) fn advance(page: &Page) {
    page.eval(&format!("echoes.alice.advance({SAMPLE_BYTES})"));
}

/// Ends the transfer, and verifies that each byte has come back.
#[track_caller]
pub(super) fn finish_transfer(page: &Page) {
    page.eval("echoes.alice.finish()");
}
