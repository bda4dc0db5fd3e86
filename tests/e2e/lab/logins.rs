//! Runs the guides' JavaScript with the real `jose` and `oidc-provider` packages, behind NATs.

use std::fs;
use std::net::TcpStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use meetpoint_lab::{Host, Lab, NatKind, Process, SERVER_ADDRS};
use meetpoint_proto::JoinToken;
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::command::succeeds;
use meetpoint_test_support::lab::{lab_or_skip, skip};
use meetpoint_test_support::poll::poll;
use serde_json::Value;
use tempfile::TempDir;

use super::applications::{self, write_files};
use crate::combinations::deployments::{Component, DEPLOYMENTS, Infrastructure, Role, SETUP_TIMEOUT};
use crate::combinations::program::{POLL_INTERVAL, sleep_until};
use crate::combinations::record::Record;

const GUIDE: &str = include_str!("../../../docs/guides/logins.md");
const ROOM: &str = "Friday night";
const ROOM_PATH: &str = "/v1/clusters/default/rooms/Friday%20night";
/// Serves the guide's provider over HTTPS, which is required for a provider on another machine.
const HTTPS_PROVIDER: &str = "
    import { readFileSync } from 'node:fs';
    import { createServer } from 'node:https';
    import { provider } from './provider.mjs';
    const identity = { cert: readFileSync('provider.crt'), key: readFileSync('provider.key') };
    createServer(identity, provider.callback()).listen(443, '0.0.0.0');
";

#[test]
fn users_log_in_and_are_moderated_on_a_single_server() {
    run_with("public");
}

#[test]
fn users_log_in_and_are_moderated_through_a_seed() {
    run_with("one-seed");
}

#[test]
fn users_log_in_and_are_moderated_on_replicated_servers() {
    run_with("replicated");
}

#[test]
fn the_jose_backend_signs_valid_passes() {
    let Some((mut lab, directory)) = prepare("the_jose_backend_signs_valid_passes") else { return };
    let server = Server::on_the_internet(&lab, &directory.path().join("meetpoint-data"), &[]);
    applications::run_commands(lab.server(), directory.path());
    let _backend = start_node_js(&lab, directory.path(), &["backend.mjs", "0.0.0.0"], 8000);

    let [mut alice, _bob] = ["a", "b"].map(|session| {
        let url = format!("http://{}:8000/pass/$MEETPOINT_NODE_ID", SERVER_ADDRS[0]);
        let fetch = format!("curl -fsS --oauth2-bearer {session} {url}");
        let host = lab.node(NatKind::PortRestricted).expect("a host");
        let mut node = command(&host, directory.path(), meetpoint());
        node.env("MEETPOINT_FINGERPRINT", server.fingerprint().to_string());
        Node::start(node, &server.url(), session, None, &["--room", "game-7", "--pass-command", &fetch])
    });

    assert_eq!(event(&mut alice, "member_joined")["owner"], "bob");
}

/// Returns a lab and a directory with the guides' files, or `None` if the test is skipped.
fn prepare(test: &str) -> Option<(Lab, TempDir)> {
    let lab = lab_or_skip(test)?;
    let Some(modules) = std::env::var_os("GUIDE_NODE_MODULES") else {
        skip(test, "needs Node.js 26 and the npm packages that tests/run installs");
        return None;
    };

    let directory = tempfile::tempdir().expect("a directory");
    std::os::unix::fs::symlink(modules, directory.path().join("node_modules")).expect("a link");
    write_files(applications::GUIDE, directory.path());
    write_files(GUIDE, directory.path());

    let identity = rcgen::generate_simple_self_signed([SERVER_ADDRS[0].to_string()]).expect("a certificate");
    fs::write(directory.path().join("provider.crt"), identity.cert.pem()).expect("a file");
    fs::write(directory.path().join("provider.key"), identity.signing_key.serialize_pem()).expect("a file");
    Some((lab, directory))
}

fn run_with(deployment: &str) {
    let Some((lab, directory)) = prepare(&format!("users_log_in ({deployment})")) else { return };
    let directory = directory.path();
    let _provider = start_node_js(&lab, directory, &["--input-type=module", "--eval", HTTPS_PROVIDER], 443);

    let deployment = DEPLOYMENTS.iter().find(|known| known.name == deployment).expect("a deployment");
    let trust = vec![("SSL_CERT_FILE", directory.join("provider.crt").display().to_string())];
    let record = Record::new();
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        let mut servers = Infrastructure::start_in(lab, deployment, 8080, trust, &record);
        (deployment.publish)(&mut servers);
        servers.wait_until_ready();

        register_provider(&servers, directory);
        meet_and_moderate(&servers, directory);
    }));

    assert!(outcome.is_ok(), "{}", record.into_report());
}

fn register_provider(servers: &Infrastructure, directory: &Path) {
    let guide = GUIDE.replace("\\\n", "").replace("http://127.0.0.1:3000", &issuer());
    let add_issuer = guide.lines().find_map(|line| line.strip_prefix("$ meetpoint ")).expect("a command");
    let set_rules = format!("rules set {}", directory.join("rules.json").display());

    // On a busy machine, replicated servers can be electing a leader at any time.
    for args in [add_issuer, &set_rules] {
        poll(SETUP_TIMEOUT, POLL_INTERVAL, || match servers.operate(&servers.components[0], args) {
            (true, _) => Ok(()),
            (false, output) => Err(output),
        });
    }
}

fn meet_and_moderate(servers: &Infrastructure, directory: &Path) {
    let [ann, bob] = ["ann", "bob"].map(|name| {
        let host = servers.lab.lock().node(NatKind::PortRestricted).expect("a host");
        User { name, host, directory, servers }
    });
    let mut ann_node = ann.log_in(&["--echo"]);
    let mut bob_node = bob.log_in(&["--connect", "ann"]);

    let member = event(&mut ann_node, "member_joined");
    assert_eq!(member["owner"], "bob");
    assert_eq!(event(&mut bob_node, "member_joined")["owner"], "ann");
    assert_eq!(event(&mut bob_node, "echo")["peer"], "ann");

    let moderator = servers.with_role(Role::Server).last().expect("a server");
    expect_owners(servers, moderator, &["ann", "bob"]);
    let id = member["id"].as_str().expect("an ID");
    request(servers, moderator, "DELETE", &format!("{ROOM_PATH}/members/{id}?reason=Too%20loud"));
    let removed_at = Instant::now();
    expect_removal(bob_node);
    assert_eq!(event(&mut ann_node, "member_left")["id"], id);

    let survivor = restart_or_fail_over(servers);
    expect_owners(servers, survivor, &["ann"]);
    expect_removal(bob.start(&["--pass-file", "bob.jwt"]));

    // The refresh token yields a newer ID token with the same nonce, without another login. Its
    // `iat` claim must be in a later second than the removal.
    sleep_until(removed_at + Duration::from_secs(1));
    let mut bob_node = bob.start(&["--pass-command", &bob.pass_command()]);
    assert_eq!(event(&mut bob_node, "member_joined")["owner"], "ann");
}

/// Kills the leader, or kills and restarts the only server. Returns a server that is running.
fn restart_or_fail_over<'a>(servers: &'a Infrastructure) -> &'a Component {
    if servers.with_role(Role::Server).count() == 1 {
        let server = &servers.components[0];
        server.program.kill();
        server.program.start();
        return server;
    }

    let leader = poll(SETUP_TIMEOUT, POLL_INTERVAL, || {
        let leader = servers.components.iter().find(|server| servers.member(server)["role"] == "leader");
        leader.ok_or_else(|| "there is no leader".to_owned())
    });
    leader.program.kill();
    servers.server_except(Some(leader))
}

fn expect_removal(mut node: Node) {
    let rejection = event(&mut node, "room_rejected");
    assert_eq!(rejection["code"], "removed_from_room");
    assert_eq!(rejection["reason"], "Too loud");
    assert_eq!(node.exit_code(), Some(3));
}

fn expect_owners(servers: &Infrastructure, server: &Component, expected: &[&str]) {
    poll(SETUP_TIMEOUT, POLL_INTERVAL, || {
        let room = request(servers, server, "GET", ROOM_PATH);
        let members = room["members"].as_array().expect("a list");
        let mut owners: Vec<&str> = members.iter().filter_map(|member| member["owner"].as_str()).collect();
        owners.sort_unstable();

        if owners == expected { Ok(()) } else { Err(room.to_string()) }
    });
}

fn request(servers: &Infrastructure, server: &Component, method: &str, path: &str) -> Value {
    poll(SETUP_TIMEOUT, POLL_INTERVAL, || match server.request(&servers.admin_token, method, path, "") {
        (200, body) => Ok(body),
        (status, body) => Err(format!("{method} {path}: {status} {body}")),
    })
}

/// A user with one device behind a NAT.
struct User<'a> {
    name: &'static str,
    host: Host,
    directory: &'a Path,
    servers: &'a Infrastructure<'a>,
}

impl User<'_> {
    /// Runs the guide's login program, and keeps a copy of the token.
    fn pass_command(&self) -> String {
        format!("node login.mjs {} game | tee {}.jwt", issuer(), self.name)
    }

    fn start(&self, args: &[&str]) -> Node {
        let token: JoinToken = self.servers.join_token.parse().expect("a join token");
        let role = self.servers.components.last().expect("a component").role;
        let urls: Vec<String> =
            self.servers.with_role(role).map(|entry| format!("https://{}", entry.address)).collect();

        let mut node = command(&self.host, self.directory, meetpoint());
        node.env("MEETPOINT_FINGERPRINT", token.fingerprint().expect("a fingerprint").to_string());
        node.env("MEETPOINT_KEY", format!("{}.key", self.name));
        let args = [&["--room", ROOM, "--give-up-after", "5m"], args].concat();
        Node::start(node, &urls.join(","), self.name, None, &args)
    }

    /// Starts the node, opens the link that it prints, and submits the provider's two forms.
    fn log_in(&self, args: &[&str]) -> Node {
        let mut node = self.start(&[&["--pass-command", &self.pass_command()], args].concat());
        node.process.expect_log("method=S256", SETUP_TIMEOUT).unwrap_or_else(|error| panic!("{error}"));
        let output = node.process.output().to_string();
        let link = output.split_whitespace().find(|word| word.ends_with("method=S256")).expect("a link");

        let login = self.browse(link, &[]);
        let consent =
            self.browse(&login, &["--data", &format!("prompt=login&login={}&password=x", self.name)]);
        self.browse(&consent, &["--data", "prompt=consent"]);

        assert_eq!(event(&mut node, "room_entered")["room"], ROOM);
        node
    }

    /// Follows redirects with the user's cookies, and returns the final URL.
    fn browse(&self, url: &str, args: &[&str]) -> String {
        let mut curl = command(&self.host, self.directory, Path::new("curl"));
        curl.args(["-fsSL", "--cacert", "provider.crt", "--cookie", self.name, "--cookie-jar", self.name]);
        succeeds(curl.args(["--output", "/dev/null", "--write-out", "%{url_effective}", url]).args(args))
    }
}

fn issuer() -> String {
    format!("https://{}", SERVER_ADDRS[0])
}

fn event(node: &mut Node, kind: &str) -> Value {
    node.event_within(kind, SETUP_TIMEOUT)
}

fn command(host: &Host, directory: &Path, program: &Path) -> Command {
    let mut command = host.command(program);
    command.current_dir(directory).env("no_proxy", "*").env("NODE_EXTRA_CA_CERTS", "provider.crt");
    command
}

/// Starts Node.js on the lab's public host, and waits until it listens on `port`.
fn start_node_js(lab: &Lab, directory: &Path, args: &[&str], port: u16) -> Process {
    let mut node = command(lab.server(), directory, Path::new("node"));
    let process = Process::spawn("node.js", node.args(args).env("ISSUER", issuer())).expect("it starts");

    poll(SETUP_TIMEOUT, POLL_INTERVAL, || {
        let connected =
            lab.server().run_in(|| TcpStream::connect((SERVER_ADDRS[0], port))).expect("the host");
        connected.map_err(|error| format!("{error}: {}", process.output()))
    });
    process
}
