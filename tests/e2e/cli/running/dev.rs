//! The development server, `meetpoint serve --dev`.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use futures_util::future::join_all;
use meetpoint::Node;
use meetpoint_lab::Process;
use meetpoint_test_support::binary::send_signal;
use meetpoint_test_support::command::succeeds;
use nix::sys::signal::Signal;
use tempfile::TempDir;

use super::server::{STEP_TIMEOUT, meetpoint};

pub(super) struct DevServer {
    process: Process,
    pub(super) url: String,
    printed: Vec<String>,
    home: TempDir,
}

impl DevServer {
    pub(super) fn start() -> Self {
        Self::start_in(TempDir::new().expect("a directory"), &[])
    }

    fn start_in(home: TempDir, flags: &[&str]) -> Self {
        let mut command = serve(home.path());
        command.env("MEETPOINT_HTTP", "127.0.0.1:0").args(flags);
        let mut process = Process::spawn("server", &mut command).expect("it starts");

        let mut printed = Vec::new();
        let is_last = |line: &str| {
            printed.push(line.trim().to_owned());
            line.contains("viewer-token").then_some(())
        };
        process.expect_line("the instructions", STEP_TIMEOUT, is_last).expect("they are printed");

        let url = printed[0].replace("listening http ", "http://");
        Self { process, url, printed, home }
    }

    /// Runs the printed command for a node, which is named bob and echoes streams.
    pub(super) fn bob(&self) -> Process {
        let mut command = self.command("node", "node --no-port-mapping --node-addr 127.0.0.1:0");
        let mut bob = Process::spawn("bob", &mut command).expect("it starts");

        let has_entered = |line: &str| line.contains("entered room").then_some(());
        bob.expect_line("the room", STEP_TIMEOUT, has_entered).expect("bob enters");
        bob
    }

    /// Returns a command with the flags that the server printed for the subcommand `example`.
    fn command(&self, example: &str, words: &str) -> Command {
        let prefix = format!("meetpoint {example} ");
        let flags = self.printed.iter().find_map(|line| line.strip_prefix(&prefix)).expect("a command");

        let mut command = isolated(self.home.path());
        command.args(words.split(' ')).args(flags.split(' '));
        command
    }
}

fn isolated(home: &Path) -> Command {
    let mut command = meetpoint();
    command.env_clear().env("HOME", home).env("TMPDIR", home).current_dir(home);
    command.env("XDG_CONFIG_HOME", home.join("config"));
    command
}

fn serve(home: &Path) -> Command {
    let mut command = isolated(home);
    command.args(["serve", "--dev"]);
    command
}

/// Ignores the configuration directory, in which the server keeps its key.
fn count_entries(directory: &Path) -> usize {
    let entries = fs::read_dir(directory).expect("a directory").flatten();
    entries.filter(|entry| entry.file_name() != "config").count()
}

#[track_caller]
fn assert_fails(command: &mut Command, code: i32, message: &str) {
    let mut process = Process::spawn("command", command).expect("it starts");
    let status = process.wait(STEP_TIMEOUT).expect("it exits");

    let stderr = process.output().stderr.join("\n");
    assert!(status.code() == Some(code) && stderr.contains(message), "{command:?}: {status}: {stderr}");
}

#[test]
fn deployment_settings_are_rejected_from_every_source() {
    let directory = TempDir::new().unwrap();
    let home = directory.path();

    for (name, variable, value) in [
        ("public", "MEETPOINT_PUBLIC", "localhost"),
        ("seed", "MEETPOINT_SEEDS", "main@127.0.0.1:8080"),
        ("data", "MEETPOINT_DATA", "real"),
        ("http", "MEETPOINT_HTTP", "0.0.0.0:0"),
        ("stun", "MEETPOINT_STUN", "[::]:0"),
        ("metrics", "MEETPOINT_METRICS", "0.0.0.0:0"),
        ("stun-tcp", "MEETPOINT_STUN_TCP", "0.0.0.0:0"),
        ("relay-ip", "MEETPOINT_RELAY_IP", "auto"),
        ("trusted-proxy", "MEETPOINT_TRUSTED_PROXY", "127.0.0.1/32"),
    ] {
        let message = format!("--dev cannot be used with --{name}");
        assert_fails(serve(home).arg(format!("--{name}={value}")), 2, &message);
        assert_fails(serve(home).env(variable, value), 2, &format!("(set by {variable})"));

        fs::write(home.join("dev.toml"), format!("{name} = '{value}'")).unwrap();
        assert_fails(serve(home).arg("--config=dev.toml"), 2, "(set in dev.toml)");
    }

    assert_fails(serve(home).env("MEETPOINT_ALLOW_ORIGIN", "*"), 2, "with --allow-origin");
    let explain = ["config", "explain", "serve", "--dev", "--announce"];
    assert_fails(isolated(home).args(explain), 2, "with --announce");
    assert_eq!(count_entries(home), 1, "only the configuration file exists");
}

#[test]
fn config_explain_lists_the_values_of_the_preset() {
    let home = tempfile::tempdir().unwrap();
    let explain = ["config", "explain", "--json", "serve", "--dev", "--http=127.0.0.1:0"];
    let settings: Vec<serde_json::Value> =
        serde_json::from_str(&succeeds(isolated(home.path()).args(explain))).unwrap();

    for (flag, value, origin) in [
        ("--open-join", "true", "--dev"),
        ("--cluster-network-type", "PRIVATE", "--dev"),
        ("--stun", "127.0.0.1:0", "--dev"),
        ("--http", "127.0.0.1:0", "flag"),
    ] {
        let setting = settings.iter().find(|setting| setting["flag"] == flag).unwrap();
        assert!(setting["values"][0] == value && setting["origin"] == origin, "{setting}");
    }
}

#[test]
fn a_reload_cannot_add_deployment_settings() {
    let home = TempDir::new().unwrap();
    let file = home.path().join("dev.toml");
    fs::write(&file, "limit-joins = 500").unwrap();
    let server = DevServer::start_in(home, &["--config=dev.toml"]);

    fs::write(&file, "external-ip = '127.0.0.1'").unwrap();
    send_signal(server.process.id(), Signal::SIGHUP);
    server.process.expect_log("--dev cannot be used with --external-ip", STEP_TIMEOUT).unwrap();
}

#[test]
fn signals_remove_the_temporary_data_and_leave_real_data_alone() {
    for signal in [Signal::SIGINT, Signal::SIGTERM] {
        let home = TempDir::new().unwrap();
        let real = home.path().join("meetpoint-data");
        fs::create_dir(&real).unwrap();
        let mut server = DevServer::start_in(home, &[]);
        assert_eq!(count_entries(server.home.path()), 2);

        send_signal(server.process.id(), signal);
        assert!(server.process.wait(STEP_TIMEOUT).unwrap().success());
        assert_eq!(count_entries(server.home.path()), 1, "{signal}");
        assert_eq!(count_entries(&real), 0);
    }
}

#[test]
fn a_failed_start_leaves_nothing_behind() {
    let home = TempDir::new().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = taken.local_addr().unwrap();

    assert_fails(serve(home.path()).arg(format!("--http={addr}")), 1, "--http");
    assert_eq!(count_entries(home.path()), 0);
}

#[test]
fn only_local_addresses_and_origins_are_configured() {
    let server = DevServer::start();

    let listeners = server.printed.iter().filter(|line| line.starts_with("listening "));
    let ips: Vec<_> = listeners.filter_map(|line| line.split([' ', ':']).nth(2)).collect();
    assert_eq!(ips, ["127.0.0.1"; 4]);

    let table = succeeds(&mut server.command("rooms list", "origins list"));
    let origins: Vec<_> = table.lines().skip(1).filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(origins, ["http://localhost:*", "https://localhost:*"]);
}

#[test]
fn the_printed_commands_join_and_manage_a_room() {
    let server = DevServer::start();
    let mut bob = server.bob();
    assert!(succeeds(&mut server.command("rooms list", "rooms list")).contains("lobby"));

    succeeds(&mut server.command("rooms list", "rooms remove lobby bob"));
    assert_eq!(bob.wait(STEP_TIMEOUT).unwrap().code(), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn running_nodes_return_to_their_room_after_a_restart() {
    // No other test uses this address, so the port is still free for the second start.
    let mut server = DevServer::start_in(TempDir::new().unwrap(), &["--http=127.0.0.88:0"]);
    let _bob = server.bob();

    send_signal(server.process.id(), Signal::SIGINT);
    server.process.wait(STEP_TIMEOUT).unwrap();
    assert!(!server.process.output().stderr.concat().contains("--public"));
    let server = DevServer::start_in(server.home, &[&server.url.replace("http://", "--http=")]);

    let alice = Node::builder(server.url.as_str()).port_mapping(false).name("alice").start().await.unwrap();
    let mut room = alice.room("lobby").await.unwrap();
    let member = tokio::time::timeout(STEP_TIMEOUT, room.next_joined()).await.unwrap().unwrap();
    alice.dial(&member, "echo").await.unwrap();
}

#[test]
fn the_javascript_guide_starts_with_the_printed_program() {
    let server = DevServer::start();
    let printed = server.printed.join("\n").replace(&server.url, "http://localhost:8080");

    let guide = include_str!("../../../../docs/guides/javascript.md");
    let (_, rest) = guide.split_once("```js\n").unwrap();
    let (program, _) = rest.split_once("```").unwrap();
    assert!(printed.contains(program), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_room_joins_from_one_address() {
    const MEMBERS: usize = 64;
    let server = DevServer::start();
    let url = server.url.replace("127.0.0.1", "localhost");

    let enter = async |index| {
        let node = Node::builder(url.as_str())
            .port_mapping(false)
            .name(format!("node-{index}"))
            .start()
            .await
            .unwrap();
        let mut room = node.room("lobby").await.unwrap();
        while room.members().len() < MEMBERS - 1 {
            room.next().await.unwrap();
        }
        (node, room)
    };
    let all = tokio::time::timeout(STEP_TIMEOUT, join_all((0..MEMBERS).map(enter))).await;
    let members = all.expect("all members see each other");

    join_all(members.iter().map(|(node, _)| node.leave())).await;
}
