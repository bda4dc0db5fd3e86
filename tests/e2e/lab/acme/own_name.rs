//! `--acme` on single servers, replicated servers and seeds.

use std::io;
use std::net::{Ipv4Addr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_io::tls::crypto_provider;
use meetpoint_io::tls::{Validity, client_config};
use meetpoint_lab::{Host, Lab, NatKind, SERVER_ADDRS};
use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server};
use meetpoint_test_support::command::{started, succeeds};
use meetpoint_test_support::networks::listening;
use meetpoint_test_support::poll::poll;
use meetpoint_test_support::turn_client::{Client, Wire};
use rustls::RootCertStore;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio_rustls::TlsConnector;

use super::{Authority, OWN_NAME, lab_with};
use crate::common::publishing::assert_has;

/// Long enough for three attempts, which the server makes 10 and 60 seconds apart.
const ORDER_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const LONG_LIFETIME_S: u64 = 90 * 24 * 3600;
const PUBLIC: &str = "--public meet.example.test:443";

/// A host name, its address and a port.
type Endpoint<'a> = (&'a str, Ipv4Addr, u16);
type TlsStream = tokio_rustls::client::TlsStream<tokio::net::TcpStream>;

const OWN: Endpoint<'_> = (OWN_NAME, SERVER_ADDRS[0], 443);

struct Rig {
    authority: Authority,
    runtime: Runtime,
    client: Host,
    lab: Lab,
}

impl Rig {
    fn new(test: &str, lifetime_s: u64) -> Option<Self> {
        Self::with_binding(test, lifetime_s, None)
    }

    fn with_binding(test: &str, lifetime_s: u64, hmac_key: Option<&str>) -> Option<Self> {
        let mut lab = lab_with(&["pebble", "socat"], test)?;
        Some(Self {
            authority: Authority::with_binding(&lab, 443, lifetime_s, hmac_key),
            runtime: tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime"),
            client: lab.node(NatKind::Open).expect("a host"),
            lab,
        })
    }

    /// Adds a public host with a DNS record.
    fn host(&mut self, name: &str) -> Host {
        let host = self.lab.node(NatKind::Open).expect("a host");
        let hosts = self.authority.file("hosts");
        let known = std::fs::read_to_string(&hosts).expect("a file");
        std::fs::write(hosts, format!("{known}{} {name}\n", host.addr())).expect("a file");

        let record = json!({ "host": name, "addresses": [host.addr()] }).to_string();
        let mut curl = self.lab.server().command("curl");
        curl.args(["--fail", "--retry", "30", "--retry-delay", "1", "--retry-connrefused"]);
        succeeds(curl.args(["--data", &record, "http://127.0.0.1:8055/add-a"]));
        host
    }

    fn serve(&self, host: &Host, data: &str, flags: &str) -> Server {
        // Draining would only delay the restarts.
        let flags: Vec<_> = flags.split(' ').chain(["--drain-timeout=0s"]).collect();
        Server::start(self.authority.meetpoint(host), &self.authority.file(data), &flags)
    }

    /// Connects without ALPN, as Chromium does for TURN, and only trusts the authority.
    fn connect(&self, (name, ip, port): Endpoint<'_>) -> io::Result<TlsStream> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::from_pem_file(self.authority.file("root.pem")));
        let config = client_config(move |shown| {
            // A short-lived certificate may expire before an overloaded machine verifies it.
            let issued_s = Validity::of(shown.end_entity).map_or(0, |validity| validity.not_before_s);
            let issued = UnixTime::since_unix_epoch(Duration::from_secs(issued_s));
            let own = ParsedCertificate::try_from(shown.end_entity)?;
            let algorithms = crypto_provider().signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&own, &roots, shown.intermediates, issued, algorithms)?;
            verify_server_name(&own, shown.server_name)
        });
        let tls = TlsConnector::from(Arc::new(config.expect("a TLS configuration")));
        let name = ServerName::try_from(name.to_owned()).expect("a name");

        let tcp = self.client.run_in(|| TcpStream::connect((ip, port))).expect("the machine")?;
        tcp.set_nonblocking(true)?;
        self.runtime.block_on(async { tls.connect(name, tokio::net::TcpStream::from_std(tcp)?).await })
    }

    /// Waits until an endpoint presents a trusted certificate, and returns it.
    #[track_caller]
    fn certificate(&self, endpoint: Endpoint<'_>) -> Vec<u8> {
        let stream = eventually(|| self.connect(endpoint).map_err(|error| format!("{endpoint:?}: {error}")));
        stream.get_ref().1.peer_certificates().expect("a chain")[0].to_vec()
    }

    /// Waits until `iceServers` lists an endpoint, and creates an allocation there.
    #[track_caller]
    fn allocate(&self, server: &Server, endpoint: Endpoint<'_>) -> Client {
        let url = json!(format!("turns:{}:{}?transport=tcp", endpoint.0, endpoint.2));
        let has_url = |entry: &&Value| entry["urls"].as_array().is_some_and(|urls| urls.contains(&url));
        let entry = eventually(|| {
            let (_, body) =
                server.operate(self.lab.server(), "POST", "/v1/relay/credentials", r#"{"user":"anna"}"#);
            let entry = body["iceServers"].as_array().into_iter().flatten().find(has_url);
            entry.cloned().ok_or_else(|| format!("{body}\n{}", server.process.output()))
        });

        let [username, password] =
            ["username", "credential"].map(|key| entry[key].as_str().expect("a string"));
        let wire = Wire::stream(self.connect(endpoint).expect("a trusted certificate"));
        self.runtime.block_on(async {
            let mut client = Client::log_in_over(wire, username, password).await;
            client.allocate().await;
            client
        })
    }

    /// Joins with a node that does not trust the authority, and so relies on the token's pin.
    fn join(&self, server: &str, name: &str, token: &str) {
        let command = self.authority.meetpoint(&self.client);
        Node::start(command, &format!("https://{server}:443"), name, Some(token), &[]).event("joined");
    }
}

#[track_caller]
fn eventually<T>(attempt: impl FnMut() -> Result<T, String>) -> T {
    poll(ORDER_TIMEOUT, POLL_INTERVAL, attempt)
}

#[test]
fn pins_and_allocations_survive_issuance_and_renewal() {
    let Some(rig) = Rig::new("pins_and_allocations_survive_issuance_and_renewal", 9) else { return };
    let mut server = rig.serve(rig.lab.server(), "data", PUBLIC);
    let token = server.join_token();
    rig.join(OWN_NAME, "before", &token);
    server.process.expect_log("add --acme", STEP_TIMEOUT).expect("a hint");
    server.process.terminate().expect("it exits");
    assert!(!server.process.output().to_string().contains("ordering"));

    let server = rig.serve(rig.lab.server(), "data", &format!("{PUBLIC} --acme --acme-http off"));
    let mut client = rig.allocate(&server, OWN);
    let first = rig.certificate(OWN);
    rig.join(OWN_NAME, "issued", &token);

    eventually(|| {
        (rig.certificate(OWN) != first).then_some(()).ok_or_else(|| server.process.output().to_string())
    });
    assert_eq!(rig.runtime.block_on(client.refresh()), None);
    rig.join(OWN_NAME, "renewed", &token);
}

#[test]
fn a_bound_account_is_registered_once_and_renews_after_a_restart() {
    let key = data_encoding::BASE64URL_NOPAD.encode(&[0xfb; 32]);
    let Some(rig) = Rig::with_binding("a_bound_account_is_registered_once", 9, Some(&key)) else { return };
    let file = rig.authority.file("hmac-key");
    let unbound = format!("{PUBLIC} --acme");
    let bound = format!("{unbound} --acme-eab-id customer --acme-eab-key-file {}", file.display());

    let mut server = rig.serve(rig.lab.server(), "data", &unbound);
    server.process.expect_log("set --acme-eab-id", STEP_TIMEOUT).unwrap();
    server.process.terminate().unwrap();

    std::fs::write(&file, format!("{key}\r\n")).unwrap();
    let mut server = rig.serve(rig.lab.server(), "data", &bound);
    rig.certificate(OWN);
    server.process.terminate().unwrap();
    assert!(!server.process.output().to_string().contains(&key));

    // The authority would reject this key, so the renewal must use the stored account.
    std::fs::write(&file, "d3Jvbmc=").unwrap();
    let server = rig.serve(rig.lab.server(), "data", &bound);
    server.process.expect_log("certificate issued", ORDER_TIMEOUT).unwrap();
}

#[test]
fn certificate_is_validated_on_port_80_and_kept_across_restarts() {
    let test = "certificate_is_validated_on_port_80_and_kept_across_restarts";
    let Some(rig) = Rig::new(test, LONG_LIFETIME_S) else { return };
    let flags = format!("--public {OWN_NAME} --acme");
    let turns = (OWN_NAME, SERVER_ADDRS[0], 5349);
    let mut server = rig.serve(rig.lab.server(), "data", &flags);
    rig.allocate(&server, turns);
    let certificate = rig.certificate(turns);
    server.process.terminate().expect("it exits");

    let _server = rig.serve(rig.lab.server(), "data", &flags);
    succeeds(rig.authority.curl(&rig.client, &format!("https://{OWN_NAME}:8080/healthz")).arg("--http1.0"));
    assert_eq!(rig.certificate(turns), certificate);
}

#[test]
fn a_server_without_a_name_gets_a_certificate_for_its_address() {
    let test = "a_server_without_a_name_gets_a_certificate_for_its_address";
    let Some(rig) = Rig::new(test, LONG_LIFETIME_S) else { return };
    let ip = SERVER_ADDRS[0].to_string();
    let endpoint = (ip.as_str(), SERVER_ADDRS[0], 443);

    for (data, flags) in [("by-tls", ":443 --acme-http off"), ("by-http", ":443 --acme-http 0.0.0.0:80")] {
        let mut server = rig.serve(rig.lab.server(), data, &format!("--acme --public {ip}{flags}"));
        rig.certificate(endpoint);
        let _client = rig.allocate(&server, endpoint);
        succeeds(&mut rig.authority.curl(&rig.client, &format!("https://{ip}/healthz")));
        rig.join(&ip, "pinned", &server.join_token());

        let get = |path| server.operate(rig.lab.server(), "GET", path, "").1["items"][0].clone();
        assert_eq!(get("/v1/relay/sessions")["transport"], "tls");
        assert_has(&get("/v1/relay/endpoints")["certificate"].to_string(), &["Pebble Intermediate CA"]);
        server.process.terminate().expect("it exits");
    }
}

#[test]
fn an_order_is_resumed_after_the_connection_to_the_authority_breaks() {
    let test = "an_order_is_resumed_after_the_connection_to_the_authority_breaks";
    let Some(rig) = Rig::new(test, LONG_LIFETIME_S) else { return };
    let nft = |rules: &str| succeeds(rig.lab.server().command("nft").arg(rules));

    // The authority becomes unreachable as soon as it connects to port 443 for the validation.
    nft("add table ip cut; add set ip cut validators { type ipv4_addr; flags dynamic; }; \
         add chain ip cut in { type filter hook input priority 0; }; \
         add rule ip cut in tcp dport 443 add @validators { ip saddr }; \
         add rule ip cut in tcp dport 14000 ip saddr @validators reject with tcp reset");
    let server = rig.serve(rig.lab.server(), "data", &format!("{PUBLIC} --acme"));
    server.process.expect_log("failed to order", ORDER_TIMEOUT).expect("a failure");
    nft("delete table ip cut");

    rig.certificate(OWN);
    let log = server.process.output().to_string();
    assert!(log.contains("resuming") && log.matches("ordering certificate").count() == 1, "{log}");
}

#[test]
fn failure_is_explained_until_a_tcp_proxy_forwards_the_validation() {
    let test = "failure_is_explained_until_a_tcp_proxy_forwards_the_validation";
    let Some(rig) = Rig::new(test, LONG_LIFETIME_S) else { return };
    let flags = format!("{PUBLIC} --acme --http 127.0.0.1:8080 --trusted-proxy 127.0.0.1/32");
    let server = rig.serve(rig.lab.server(), "data", &flags);
    let warnings = |expects_failure: bool| {
        eventually(|| {
            let text = server.operate(rig.lab.server(), "GET", "/v1/status", "").1["warnings"].to_string();
            if text.contains("certificate_order") == expects_failure { Ok(text) } else { Err(text) }
        })
    };
    assert_has(&warnings(true), &["could not reach this server at meet.example.test", "self-signed"]);

    let _proxies = [80, 443].map(|port| {
        let listen = format!("TCP-LISTEN:{port},fork,reuseaddr");
        listening(rig.lab.server(), port, "socat", &[&listen, "TCP:127.0.0.1:8080"])
    });
    rig.allocate(&server, OWN);
    warnings(false);
}

#[test]
fn followers_are_validated_and_serve_the_certificates() {
    let test = "followers_are_validated_and_serve_the_certificates";
    let Some(mut rig) = Rig::new(test, LONG_LIFETIME_S) else { return };
    let hosts = ["tls.example.test", "http.example.test"].map(|name| rig.host(name));
    let secret = rig.authority.file("secret");
    std::fs::write(&secret, "a phrase that all servers share").expect("a file");
    let common = format!("--acme --seed main@{OWN_NAME}:443 --secret-file {}", secret.display());
    let founder = format!("{}:8081", SERVER_ADDRS[0]);
    let leader = rig.serve(rig.lab.server(), "leader", &format!("{common} {PUBLIC} --raft-addr {founder}"));
    let shared = rig.certificate(OWN);

    // Each name leads to one follower, which is only reachable for one challenge type.
    let endpoints =
        [("tls.example.test", hosts[0].addr(), 443), ("http.example.test", hosts[1].addr(), 8443)];
    let _followers = [0, 1].map(|index| {
        let (name, ip, port) = endpoints[index];
        let http = ["off", "0.0.0.0:80"][index];
        let own = format!("--public {name}:{port} --acme-http {http} --raft-addr {ip}:8081");
        rig.serve(&hosts[index], name, &format!("{common} {own} --join {founder}"))
    });
    let certificates = endpoints.map(|endpoint| rig.certificate(endpoint));

    drop(leader);
    for ((name, ip, port), certificate) in endpoints.into_iter().zip(certificates) {
        assert_eq!(rig.certificate((name, ip, port)), certificate);
        assert_eq!(rig.certificate((OWN_NAME, ip, 5349)), shared);
    }
}

#[test]
fn seed_offers_turns_and_still_forwards_nodes() {
    let Some(mut rig) = Rig::new("seed_offers_turns_and_still_forwards_nodes", LONG_LIFETIME_S) else {
        return;
    };
    let name = "seed.example.test";
    let host = rig.host(name);
    let endpoint = (name, host.addr(), 443);
    let home = rig.serve(rig.lab.server(), "meetpoint-data", &format!("--public {OWN_NAME} --acme"));
    rig.certificate((OWN_NAME, SERVER_ADDRS[0], 8080));

    let mut invite = rig.authority.meetpoint(rig.lab.server());
    invite.current_dir(rig.authority.file("")).args(["seeds", "invite", &format!("cloud@{name}:443")]);
    let output = succeeds(&mut invite);
    let invitation = output.split_whitespace().find(|word| word.starts_with("mpi1")).expect("an invitation");
    let start = || {
        let mut seed = rig.authority.meetpoint(&host);
        seed.args([
            "seed",
            "--acme",
            invitation,
            "--acme-domain",
            name,
            "--acme-http=off",
            "--drain-timeout=0s",
        ]);
        started(seed.arg("--data").arg(rig.authority.file("seed")), "listening")
    };

    let mut seed = start();
    rig.allocate(&home, endpoint);
    rig.allocate(&home, (name, host.addr(), 5349));
    rig.join(name, "forwarded", &home.join_token());

    let certificate = rig.certificate(endpoint);
    seed.terminate().expect("it exits");
    let _seed = start();
    assert_eq!(rig.certificate(endpoint), certificate);
}
