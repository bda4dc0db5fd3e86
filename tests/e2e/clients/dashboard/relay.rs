//! Breaks the relay in several ways, and checks that **Test relay** names the cause each time.

use meetpoint_lab::{Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Server, meetpoint};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::lab_or_skip;
use rcgen::{CertificateParams, DnType, KeyPair, date_time_ymd};
use tempfile::TempDir;

use super::cdp::Page;
use super::{DESKTOP, PHONE, check_access, check_width, has_browser, pictures, token};

const PUBLIC: &str = "--public=20.0.0.1";
const UDP: &str = "3478?transport=udp";
const TCP: &str = "3478?transport=tcp";
const TLS: &str = "turns:";
const PORTS: &str = "Relayed addresses";

/// An operator who works behind a home router.
struct Rig {
    page: Page,
    server: Option<Server>,
    lab: Lab,
    dir: TempDir,
}

impl Rig {
    fn new(name: &str) -> Option<Self> {
        if !has_browser(name) {
            return None;
        }

        let mut lab = lab_or_skip(name)?;
        let mut page = Page::open_on(&lab.node(NatKind::PortRestricted).expect("a host"));
        page.emulate(DESKTOP, "light");
        Some(Self { page, server: None, lab, dir: tempfile::tempdir().expect("a directory") })
    }

    /// Restarts the server with these flags, and opens the Relay page.
    fn serve(&mut self, flags: &[&str]) {
        self.page.go("about:blank");
        if let Some(mut server) = self.server.take() {
            server.process.terminate().expect("it exits");
        }

        let flags = [flags, &["--drain-timeout=0s"]].concat();
        let data = tempfile::tempdir_in(self.dir.path()).expect("a directory").keep().join("data");
        let server = Server::start(self.lab.server().command(meetpoint()), &data, &flags);

        self.page.go(&format!("https://{}:8080/#/relay", SERVER_ADDRS[0]));
        self.page.click("document.querySelector('#token')");
        self.page.write(&token(&server, "admin-token"));
        self.page.press("Enter");
        self.server = Some(server);
    }

    /// Replaces the server's stateful firewall with one that drops new packets to these UDP ports.
    fn block_udp(&self, ports: &str) {
        let rules = format!(
            "add table inet wall; flush table inet wall; \
             add chain inet wall in {{ type filter hook input priority 0; }}; \
             add rule inet wall in iifname wan ct state new udp dport {ports} drop"
        );
        succeeds(self.lab.server().command("nft").arg(rules));
    }

    /// Runs the test, and checks that the row of each subject contains the given text.
    #[track_caller]
    fn expect(&mut self, expected: &[(&str, &str)]) {
        self.page.click("[...document.querySelectorAll('button')].find((one) => one.innerText === 'Test relay' && !one.hidden)");
        self.page.until("document.querySelector('main').innerText.includes('Finished:')");

        let rows = "[...document.querySelectorAll('[aria-label=\"Test results\"] tr')].map((row) => row.textContent).join('\\n')";
        let rows = self.page.eval(rows);
        let rows = rows.as_str().expect("text");
        for (subject, text) in expected {
            let row = rows.lines().find(|row| row.contains(subject));
            assert!(row.is_some_and(|row| row.contains(text)), "{subject}: {text}\n{rows}");
        }
    }

    fn sees(&mut self, table: &str, text: &str) {
        self.page.until(&format!(
            "document.querySelector('[aria-label=\"{table}\"]').textContent.includes('{text}')"
        ));
    }
}

#[test]
fn the_relay_test_names_blocked_ports() {
    let Some(mut rig) = Rig::new("the_relay_test_names_blocked_ports") else { return };
    rig.serve(&[PUBLIC, "--relay-allocations-per-user=3"]);
    rig.expect(&[(UDP, "Works"), (TCP, "Works"), (TLS, "self-signed"), (PORTS, "Works")]);
    rig.sees("Usage and quotas", "dashboard-test");

    rig.block_udp("49152-65535");
    rig.expect(&[(UDP, "Works"), (PORTS, "Allow inbound UDP ports 49152-65535 (--relay-ports)")]);

    rig.page.picture(&pictures().join("relay-test.png"));

    rig.block_udp("1-65535");
    rig.expect(&[(UDP, "no response on UDP port 3478"), (TCP, "Works"), (PORTS, "Not tested")]);

    rig.block_udp("49152-49155");
    rig.serve(&[PUBLIC, "--relay-shared-ports=49152-49155"]);
    rig.expect(&[(UDP, "Works"), (PORTS, "49152-49155 (--relay-shared-ports)")]);

    rig.block_udp("9");
    rig.expect(&[(UDP, "Works"), (TCP, "Works"), (PORTS, "Works")]);
}

#[test]
fn the_relay_test_names_wrong_settings() {
    let Some(mut rig) = Rig::new("the_relay_test_names_wrong_settings") else { return };
    rig.serve(&["--public=20.0.0.77"]);
    rig.expect(&[(UDP, "responds at 20.0.0.1, but not at its advertised address 20.0.0.77")]);

    let mut expired = CertificateParams::new([SERVER_ADDRS[0].to_string()]).expect("parameters");
    expired.distinguished_name.push(DnType::CommonName, "Example CA");
    expired.not_after = date_time_ymd(2020, 1, 1);
    let key = KeyPair::generate().expect("a key");
    let files =
        [("cert", expired.self_signed(&key).expect("a certificate").pem()), ("key", key.serialize_pem())];
    let [cert, key] = files.map(|(name, text)| {
        let path = rig.dir.path().join(name);
        std::fs::write(&path, text).expect("a file");
        format!("--tls-{name}={}", path.display())
    });

    rig.serve(&[PUBLIC, &cert, &key, "--relay-deny-peer=20.0.0.0/8"]);
    rig.expect(&[
        (UDP, "Check --relay-deny-peer"),
        (TLS, "certificate expired on 2020-01-01"),
        (PORTS, "--relay-deny-peer"),
    ]);
    rig.sees("Refusals", "--relay-deny-peer");
    rig.sees("Relays", "Example CA");

    for (size, name) in [(PHONE, "phone"), (DESKTOP, "desk")] {
        rig.page.emulate(size, "light");
        check_access(&mut rig.page, name);
        check_width(&mut rig.page, name);
        rig.page.picture(&pictures().join(format!("relay-test-{name}.png")));
    }
}
