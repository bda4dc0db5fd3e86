//! Clients that have pinned the server's key, and hosts that show another trusted certificate.
//!
//! A mock stands in for both a proxy and a stolen seed, because a client sees no difference.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};

use meetpoint::{Builder, Node};
use meetpoint_proto::{JoinToken, host_proof};
use meetpoint_test_support::address::free_address;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{fails, invitation, succeeds};
use meetpoint_test_support::poll::wait_until;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

const CLUSTER: &str = "/v1/clusters/default";
const NOT_FOUND: &[u8] = b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n";
const NO_PROOF: &str = "did not prove that it belongs to this server";
const UNKNOWN_HOST: &str = "does not recognize this host";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Forwards TLS unchanged, like an honest seed.
    Forward,
    /// Terminates TLS, and forwards every request.
    Terminate,
    /// Also responds to requests for a proof as an older server does.
    Downgrade,
}

/// A host in front of the server. Changing its mode closes its connections.
struct Mock {
    addr: SocketAddr,
    mode: watch::Sender<Mode>,
    /// The first line of each request that the mock could read.
    requests: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    fn url(&self) -> String {
        format!("https://{}", self.addr)
    }

    /// Returns the number of requests for a proof, after checking that nothing secret was sent.
    #[track_caller]
    fn proof_requests(&self) -> usize {
        let requests = self.requests.lock().expect("the requests");
        let is_proof = |line: &&String| line.contains(host_proof::PATH);

        let is_harmless = |line: &String| is_proof(&line) || line.contains("/v1/status");
        assert!(requests.iter().all(is_harmless), "{requests:?}");
        requests.iter().filter(is_proof).count()
    }
}

async fn serve(
    mut client: TcpStream,
    mode: Mode,
    tls: TlsAcceptor,
    server: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    if mode == Mode::Forward {
        return copy_bidirectional(&mut client, &mut server).await.map(|_| ());
    }

    let mut client = BufReader::new(tls.accept(client).await?);
    let mut line = String::new();
    if client.read_line(&mut line).await? == 0 {
        return Ok(());
    }
    requests.lock().expect("the requests").push(line.clone());

    if mode == Mode::Downgrade && line.contains(host_proof::PATH) {
        client.write_all(NOT_FOUND).await?;
        return client.shutdown().await;
    }
    server.write_all(line.as_bytes()).await?;
    copy_bidirectional(&mut client, &mut server).await.map(|_| ())
}

/// A certificate authority that all clients trust.
struct Rig {
    runtime: Runtime,
    folder: TempDir,
    authority: CertifiedIssuer<'static, KeyPair>,
}

impl Rig {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority =
            CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a CA");

        let folder = tempfile::tempdir().expect("a directory");
        std::fs::write(folder.path().join("ca.pem"), authority.pem()).expect("a file");
        Self { runtime: Runtime::new().expect("a runtime"), folder, authority }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn server(&self, flags: &[&str]) -> Server {
        Server::on_loopback(&self.path("meetpoint-data"), flags)
    }

    fn issue(&self, host: &str) -> (rcgen::Certificate, KeyPair) {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new([host.to_owned()]).expect("a name");
        (params.signed_by(&key, &self.authority).expect("a certificate"), key)
    }

    /// Writes a certificate with a new key, and returns the flags that make a server use it.
    fn write_certificate(&self, host: &str) -> [String; 2] {
        let (certificate, key) = self.issue(host);
        [("tls-cert", certificate.pem()), ("tls-key", key.serialize_pem())].map(|(flag, pem)| {
            std::fs::write(self.path(flag), pem).expect("a file");
            format!("--{flag}={}", self.path(flag).display())
        })
    }

    fn mock(&self, server: &Server, mode: Mode) -> Mock {
        self.mock_at(free_address(), server, mode)
    }

    fn mock_at(&self, ip: Ipv4Addr, server: &Server, mode: Mode) -> Mock {
        let listener = self.runtime.block_on(TcpListener::bind((ip, 0))).expect("a port");
        let addr = listener.local_addr().expect("an address");
        let (certificate, key) = self.issue(&addr.ip().to_string());
        let tls = ServerConfig::builder_with_provider(Arc::new(meetpoint_io::tls::crypto_provider()))
            .with_safe_default_protocol_versions()
            .expect("TLS")
            .with_no_client_auth()
            .with_single_cert(
                vec![certificate.der().clone()],
                PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
            );
        let tls = TlsAcceptor::from(Arc::new(tls.expect("a matching key")));

        let mock = Mock { addr, mode: watch::Sender::new(mode), requests: Arc::default() };
        let modes = mock.mode.clone();
        let requests = Arc::clone(&mock.requests);
        let server = server.http;
        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let mut mode = modes.subscribe();
                let served = serve(client, *mode.borrow(), tls.clone(), server, Arc::clone(&requests));
                tokio::spawn(async move {
                    tokio::select! {
                        _ = served => {}
                        _ = mode.changed() => {}
                    }
                });
            }
        });
        mock
    }

    fn builder(&self, url: &str, token: &str) -> Builder {
        Node::builder(url).name("alice").join_token(token).root_certificates(self.authority.pem())
    }

    /// Joins and leaves again, or returns the error.
    fn join(&self, builder: Builder) -> Result<(), String> {
        self.runtime.block_on(async {
            let started = tokio::time::timeout(STEP_TIMEOUT, builder.start()).await.expect("an outcome");
            started.map_err(|error| error.to_string())?.leave().await;
            Ok(())
        })
    }

    #[track_caller]
    fn is_rejected(&self, builder: Builder, reason: &str) {
        let error = self.join(builder).expect_err("the node accepted the host");
        assert!(error.contains(reason), "{error}");
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(meetpoint());
        command.current_dir(self.folder.path()).args(line.split(' '));
        command.env("XDG_CONFIG_HOME", self.folder.path()).env("SSL_CERT_FILE", self.path("ca.pem"));
        command
    }
}

fn fingerprint(server: &Server) -> meetpoint::Fingerprint {
    server.join_token().parse::<JoinToken>().expect("a token").fingerprint().expect("a pin")
}

fn invite_seed(server: &Server) {
    let body = json!({ "name": "cloud" }).to_string();
    let (status, body) = server.operate_here("POST", &format!("{CLUSTER}/seeds/invitations"), &body);
    assert_eq!(status, 201, "{body}");
}

/// Returns the arguments of `meetpoint login`, and whether the installation command has a pin.
fn invite_machine(server: &Server, mock: &Mock) -> (String, bool) {
    let body = json!({ "url": mock.url() }).to_string();
    let (_, made) = server.operate_here("POST", &format!("{CLUSTER}/invitations"), &body);

    let line = |kind: &str| made[kind]["line"].as_str().expect("a command").to_owned();
    (line("login").replace("meetpoint ", ""), line("install").contains("--pinnedpubkey"))
}

#[test]
fn a_proxy_needs_no_setup_until_a_seed_is_invited_and_can_then_be_registered() {
    let rig = Rig::new();
    let server = rig.server(&[]);
    let proxy = rig.mock(&server, Mode::Terminate);
    let node = || rig.builder(&proxy.url(), &server.join_token());
    rig.join(node()).expect("the proxy is accepted");

    invite_seed(&server);
    rig.is_rejected(node(), UNKNOWN_HOST);

    let seed = json!({ "host": proxy.addr.ip(), "port": proxy.addr.port() }).to_string();
    assert_eq!(server.operate_here("PUT", &format!("{CLUSTER}/seeds/proxy"), &seed).0, 201);
    rig.join(node()).expect("the proxy is accepted");
    succeeds(&mut rig.command(&format!(
        "nodes --server {} --fingerprint {}",
        proxy.url(),
        fingerprint(&server)
    )));

    let (login, has_pin) = invite_machine(&server, &proxy);
    assert!(!has_pin, "curl would reject the proxy");
    succeeds(&mut rig.command(&login));
}

#[test]
fn a_stolen_seed_with_a_trusted_certificate_receives_nothing() {
    const CHOSEN: &str = "a-token-without-a-fingerprint";
    let rig = Rig::new();
    let mut server = rig.server(&[]);
    invite_seed(&server);

    // The server must remember the invitation.
    server.process.kill().expect("it stops");
    let server = rig.server(&[]);
    let fingerprint = fingerprint(&server);

    for (mode, reason) in [(Mode::Terminate, UNKNOWN_HOST), (Mode::Downgrade, NO_PROOF)] {
        let seed = rig.mock(&server, mode);
        let url = seed.url();
        rig.is_rejected(rig.builder(&url, &server.join_token()), reason);
        rig.is_rejected(rig.builder(&url, CHOSEN).fingerprint(fingerprint), reason);
        fails(&mut rig.command(&format!("nodes --server {url} --fingerprint {fingerprint}")), reason);

        let (login, has_pin) = invite_machine(&server, &seed);
        assert!(has_pin, "the seed could supply the installation script");
        fails(&mut rig.command(&login), reason);

        assert!(seed.proof_requests() >= 4);
    }
}

/// The seed could be stolen between the invitation and the installation.
#[test]
fn an_installation_through_a_seed_is_pinned_even_if_the_certificate_is_trusted() {
    let rig = Rig::new();
    let ip = free_address();
    let flags = rig.write_certificate(&ip.to_string());
    let server = rig.server(&flags.each_ref().map(String::as_str));
    let seed = rig.mock_at(ip, &server, Mode::Forward);
    let has_pin = || {
        let invite = format!("invite --install sh --server http://{} --url {}", server.http, seed.url());
        invitation(&mut rig.command(&invite)).1.contains("--pinnedpubkey")
    };

    assert!(!has_pin());
    invite_seed(&server);
    assert!(has_pin());
}

#[test]
fn an_older_token_tolerates_a_missing_proof_until_the_node_knows_better() {
    let rig = Rig::new();
    let mut server = rig.server(&[]);
    let token = JoinToken::mint([7; 16], fingerprint(&server));
    server.process.kill().expect("it stops");
    let server = rig.server(&["--join-token", token.reveal()]);
    invite_seed(&server);

    // This is what an older server looks like behind its proxy.
    let proxy = rig.mock(&server, Mode::Downgrade);
    rig.join(rig.builder(&proxy.url(), token.reveal())).expect("the proxy is accepted");

    // The seed is stolen after the node has joined through it.
    let seed = rig.mock(&server, Mode::Forward);
    let node = rig.runtime.block_on(rig.builder(&seed.url(), token.reveal()).start()).expect("it joins");
    seed.mode.send_replace(Mode::Downgrade);
    wait_until(|| seed.proof_requests() >= 2, || "the node did not try again".to_owned());

    seed.mode.send_replace(Mode::Forward);
    wait_until(|| node.server_error().is_none(), || format!("{:?}", node.server_error()));
    rig.runtime.block_on(node.leave());
}

#[test]
fn tokens_keep_working_after_the_key_of_a_trusted_certificate_has_changed() {
    let rig = Rig::new();
    let renew = || rig.write_certificate("127.0.0.1");
    let flags = renew();
    let flags = flags.each_ref().map(String::as_str);

    let mut server = rig.server(&flags);
    let first = server.join_token();
    renew();
    assert_eq!(server.operate_here("POST", "/v1/reload", "").0, 200);
    let second = server.join_token();
    assert_ne!(first, second);

    renew();
    server.process.terminate().expect("it stops");
    let server = rig.server(&flags);
    for token in [first, second] {
        rig.join(rig.builder(&server.url(), &token)).expect("the new key is accepted");
    }
}
