//! `--pass-file`, `--pass-command`, `--room` and `meetpoint passes sign`.

use std::fs;
use std::process::Command;
use std::time::Duration;

use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server, meetpoint};
use meetpoint_test_support::command::{fails, started, succeeds};
use meetpoint_test_support::poll::{poll, wait_until};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, SignatureAlgorithm};
use tempfile::TempDir;

const SIGN: &str = "meetpoint passes sign --key dev.key --issuer dev";

struct Rig {
    server: Server,
    directory: TempDir,
}

impl Rig {
    fn start(algorithm: &'static SignatureAlgorithm) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let server = Server::on_loopback(&directory.path().join("data"), &[]);
        let rig = Self { server, directory };

        let key = KeyPair::generate_for(algorithm).expect("a key");
        rig.write("dev.key", &key.serialize_pem());
        rig.write("dev.pub", &key.public_key_pem());
        rig.run("meetpoint issuers add dev --key dev.pub");
        rig
    }

    fn shell(&self, line: &str) -> Command {
        let binaries = meetpoint().parent().expect("a directory").display();
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {line}")]).current_dir(&self.directory).env_clear();
        shell.env("HOME", self.directory.path()).envs([
            ("PATH", format!("{binaries}:{}", std::env::var("PATH").expect("a search path"))),
            ("MEETPOINT_SERVER", format!("http://{}", self.server.http)),
            ("MEETPOINT_ADMIN_TOKEN_FILE", "data/admin-token".to_owned()),
            ("MEETPOINT_RENDEZVOUS", self.server.url()),
            ("MEETPOINT_FINGERPRINT", self.server.fingerprint().to_string()),
            ("MEETPOINT_NO_PORT_MAPPING", "true".to_owned()),
        ]);
        shell
    }

    fn run(&self, line: &str) -> String {
        succeeds(&mut self.shell(line))
    }

    fn write(&self, name: &str, text: &str) {
        let next = self.directory.path().join("next");
        fs::write(&next, text).expect("a file");
        fs::rename(&next, next.with_file_name(name)).expect("it is renamed");
    }

    /// Signs a pass for `ann.key`, and saves it the way Notepad does.
    fn save_pass(&self, flags: &str) -> String {
        let pass =
            self.run(&format!("{SIGN} --owner ann {flags} --node $(meetpoint passes node-id --key ann.key)"));
        self.write("ann.jwt", &format!("\u{FEFF}{}\r\n", pass.trim()));
        pass.trim().to_owned()
    }
}

#[track_caller]
fn expect(process: &mut Process, text: &str) {
    let found = process.expect_line(text, STEP_TIMEOUT, |line| line.contains(text).then_some(()));
    found.unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn a_node_reports_members_and_why_its_rooms_were_closed() {
    let rig = Rig::start(&PKCS_ECDSA_P256_SHA256);
    rig.write(
        "rules",
        r#"{"rules": [{"name": "room", "from": ["*"], "to": ["same-room"], "allow": ["*"]}]}"#,
    );
    rig.run("meetpoint rules set rules");
    rig.save_pass("--name ann --room '*'");
    let node = "meetpoint node --key ann.key --pass-file ann.jwt --room a,b --room lobby";
    let mut ann = started(&mut rig.shell(node), "ann: entered room");
    expect(&mut ann, "ann: entered room");

    let ping = format!("meetpoint ping ann -c 1 -t 30s --pass-command '{SIGN} --owner bob --room a,b'");
    rig.run(&format!("{ping} --room a,b"));
    expect(&mut ann, r#"(owner bob) is in room "a,b""#);
    expect(&mut ann, r#"(owner bob) left room "a,b""#);
    fails(&mut rig.shell(&format!("{ping} --room lobby")), r#"failed to enter room "lobby""#);

    for room in ["a,b", "lobby"] {
        rig.run(&format!("meetpoint rooms close {room} --reason 'Good night'"));
        expect(&mut ann, &format!(r#"room "{room}": room_closed (Good night)"#));
    }
    assert_eq!(ann.wait(STEP_TIMEOUT).expect("it exits").code(), Some(3));
}

#[test]
fn the_file_is_read_again_and_passes_stay_out_of_the_log() {
    let rig = Rig::start(&PKCS_ED25519);
    let first = rig.save_pass("--ttl 5s");
    let node = "meetpoint node --key ann.key --pass-file ann.jwt --retry-max 1s --log-level trace 2>log";
    let mut ann = Process::spawn("ann", &mut rig.shell(node)).expect("it starts");
    let log = || fs::read_to_string(rig.directory.path().join("log")).unwrap_or_default();

    // On a slow machine, a pass can expire before the node has joined.
    poll(STEP_TIMEOUT, Duration::ZERO, || {
        rig.save_pass("--ttl 5s");
        let joined = |line: &str| line.contains("joined").then_some(());
        ann.expect_line("joined", Duration::from_secs(1), joined).map_err(|_| log())
    });
    rig.write("ann.jwt", "");
    wait_until(|| log().contains("expected a JWT, but found nothing"), log);

    let second = rig.save_pass("--tag renewed");
    let nodes = || rig.server.operate_here("GET", "/v1/clusters/default/nodes", "").1.to_string();
    wait_until(|| nodes().contains(r#"["renewed"]"#), nodes);

    ann.terminate().expect("it exits");
    assert!(!log().contains(&first) && !log().contains(&second));
}

#[test]
fn up_and_the_users_of_its_offers_join_with_passes() {
    let rig = Rig::start(&PKCS_ECDSA_P384_SHA384);
    let up = format!(
        "meetpoint up --offer web={} --pass-command '{SIGN} --owner ann --name desk'",
        rig.server.http
    );
    let desk = started(&mut rig.shell(&up), "desk offers web");
    assert!(!desk.output().to_string().contains("renamed"));
    fails(&mut rig.shell(&up), "already running");

    // The pass command must not consume the input of `pipe`.
    rig.write("request", "GET /healthz HTTP/1.0\r\n\r\n");
    let pipe = format!("meetpoint pipe desk:web --pass-command 'cat >stolen; {SIGN} --owner bob' <request");
    rig.run(&pipe);
    assert_eq!(rig.run("cat stolen"), "");
}

#[test]
fn errors_explain_the_cause_without_revealing_the_pass() {
    let rig = Rig::start(&PKCS_ED25519);
    let pass = rig.save_pass("--audience other");
    let id = rig.run("meetpoint passes node-id --key ann.key");

    for (flags, code, cause) in [
        ("--pass-file ann.jwt", 2, "requires --key"),
        ("--pass-file missing --key ann.key", 2, id.trim()),
        ("--pass-file ann.jwt --key ann.key", 3, "aud"),
        (&format!("--pass-file {pass}"), 2, "not the JWT itself"),
        ("--pass-command 'cat ann.jwt; echo not logged in >&2; false'", 2, "not logged in"),
        (&format!("--pass-command 'echo {{id_token: {pass}}}'"), 2, "found JSON"),
        ("--pass-command yes", 2, "limit"),
        // A surviving `sleep` would keep standard error open, and the test would hang.
        ("--pass-command 'sleep 3600 | cat' --pass-timeout 1s", 2, "--pass-timeout"),
    ] {
        let output = rig.shell(&format!("meetpoint node {flags}")).output().expect("it runs");
        let errors = String::from_utf8_lossy(&output.stderr);

        assert_eq!(output.status.code(), Some(code), "{flags}: {errors}");
        assert!(errors.contains(cause) && !errors.contains(&pass), "{flags}: {errors}");
    }

    rig.save_pass("--ttl 1ms");
    fails(&mut rig.shell("meetpoint ping bob -t 1s --key ann.key --pass-file ann.jwt"), "ann.jwt expired");
}

#[test]
fn a_program_that_the_command_leaves_running_does_not_block_the_node() {
    let rig = Rig::start(&PKCS_ED25519);
    let browser = "while [ -e dev.key ]; do sleep 1; done 2>/dev/null";
    let node = format!("meetpoint node --pass-command '{browser} & {SIGN} --owner ann --name ann'");

    started(&mut rig.shell(&node), "ann: joined");
}

#[test]
fn spaces_around_free_text_are_significant() {
    let rig = Rig::start(&PKCS_ED25519);
    rig.save_pass("--name ' ann ' --room Team --room='Team ' --tag ' a '");
    assert!(rig.run("meetpoint passes check ann.jwt").contains(r#"[" a "]"#));

    let node = "meetpoint node --key ann.key --pass-file ann.jwt";
    fails(rig.shell(node).env("MEETPOINT_ROOM", " Team"), r#"" Team""#);
    let mut ann = started(&mut rig.shell(&format!("{node} --room Team --room 'Team '")), "ann: entered room");
    expect(&mut ann, "ann: entered room");

    rig.run("meetpoint rooms --cluster ' default ' close --reason ' bye ' --json 'Team '");
    expect(&mut ann, r#"room "Team ": room_closed ( bye )"#);
    assert!(rig.run("meetpoint rooms show 'Team\r'").contains("ann"));

    rig.run("meetpoint users lock 'ann '");
    assert!(rig.run("meetpoint users list --json").contains(r#""ann ""#));
}

#[test]
fn a_pass_that_stays_expired_is_a_rejection() {
    let rig = Rig::start(&PKCS_ED25519);
    rig.save_pass("--ttl 1ms");

    // On a slow machine, the command can time out before the server has responded.
    let mut timeout_s = 0;
    poll(STEP_TIMEOUT, Duration::ZERO, || {
        timeout_s += 2;
        let ping = format!("meetpoint ping bob -t {timeout_s}s --key ann.key --pass-file ann.jwt");
        let output = rig.shell(&ping).output().expect("it runs");
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();

        let is_rejected = output.status.code() == Some(3) && errors.contains("rejected: pass_expired");
        if is_rejected { Ok(()) } else { Err(errors) }
    });
}

#[test]
fn a_node_reports_that_a_rule_closed_its_connection() {
    let rig = Rig::start(&PKCS_ED25519);
    let node = |name: &str| format!("meetpoint node --pass-command '{SIGN} --owner {name} --name {name}'");
    let _ann = started(&mut rig.shell(&format!("{} --echo", node("ann"))), "ann: joined");
    let mut bob = started(&mut rig.shell(&format!("{} --connect ann 2>&1", node("bob"))), "echoed by ann");

    rig.write("rules", r#"{"rules": [{"from": ["*"], "to": ["same-room"], "allow": ["*"]}]}"#);
    rig.run("meetpoint rules set rules");
    expect(&mut bob, "error=the server no longer permits this connection");
}
