//! `meetpoint log` with a running server.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Output, Stdio};

use meetpoint::Node;
use meetpoint::logs::GroupSettings;
use meetpoint_cluster::{Cluster, Message};
use meetpoint_lab::Process;
use meetpoint_test_support::port::free_port;
use serde_json::{Value, json};

use super::server::{STEP_TIMEOUT, Server};
use crate::cli::scratch::Scratch;

fn spawn(server: &Server, words: &str) -> Child {
    let mut command = server.operate(&words.split(' ').collect::<Vec<_>>());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts")
}

fn run(server: &Server, words: &str, input: &[u8]) -> Output {
    let mut child = spawn(server, words);
    child.stdin.take().expect("a pipe").write_all(input).expect("it reads");
    child.wait_with_output().expect("it ends")
}

/// Runs a command, and checks its exit code, its output, and a part of what it says on stderr.
#[track_caller]
fn check(server: &Server, words: &str, input: &[u8], (code, printed, said): (i32, &[u8], &str)) {
    let Output { status, stdout, stderr } = run(server, words, input);
    let stderr = String::from_utf8_lossy(&stderr);
    assert_eq!(stdout.escape_ascii().to_string(), printed.escape_ascii().to_string(), "{words}: {stderr}");
    assert!(status.code() == Some(code) && stderr.contains(said), "{words}: {status}: {stderr}");
    assert_eq!(stderr.is_empty(), said.is_empty(), "{words}: {stderr}");
}

fn json_of(server: &Server, words: &str) -> Value {
    let output = run(server, &format!("{words} --json"), b"");
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{words}: {output:?}"))
}

#[test]
fn entries_go_in_and_come_out_unchanged() {
    let dir = Scratch::new();
    let server = Server::start(&dir.path().join("data"), 0);
    check(&server, "log read orders", b"", (1, b"", "log orders does not exist"));
    check(&server, "log append orders apple --id a", b"", (0, b"1\n", ""));
    check(&server, "log append Orders apple --id a", b"", (0, b"1\n", "an earlier append"));
    check(&server, "log append orders pear --expect 1", b"", (1, b"", "next entry number is 2"));
    check(&server, "log append orders -", b"\xff\r\n\0", (0, b"2\n", ""));
    check(&server, "log read orders --from 2 --raw", b"", (0, b"\xff\r\n\0", ""));
    let lines = "log append orders --lines --id import";
    check(&server, lines, b"a\r\n\n", (0, b"appended 2 lines as entries 3 to 4\n", ""));
    check(
        &server,
        lines,
        b"a\r\n\nc",
        (0, b"appended 3 lines as entries 3 to 5 (2 already stored by an earlier attempt)\n", ""),
    );
    check(&server, "log read orders", b"", (0, b"apple\n\xff\r\n\0\na\n\nc\n", ""));
    check(
        &server,
        "log read orders --from 7",
        b"",
        (1, b"", "past the end of the log (the next entry number is 6)"),
    );
    check(
        &server,
        "log trim orders --before 3",
        b"",
        (0, b"removing entries before number 3 from log orders\n", ""),
    );
    for read in ["log read orders --from 1 --count 1", "log read orders --from 1 --count 1 --follow"] {
        check(&server, read, b"", (0, b"a\n", "entries 1 to 2 were removed"));
    }
    assert_eq!(json_of(&server, "log read orders --from 5")["text"], "c");

    // A change of one setting leaves the others.
    json_of(&server, "log configure orders --max-age 7d --max-bytes 140 --refuse-when-full");
    let settings = &json_of(&server, "log configure orders --max-age off")["settings"];
    assert_eq!([&settings["max_age_ms"], &settings["max_bytes"]], [&json!(null), &json!(140)]);
    check(&server, "log append orders --lines", b"d\ne\n", (1, b"", "line 2 was rejected"));
    let table = b"NAME    ENTRIES  LAST  SIZE   GROUPS  BEHIND  DEAD LETTERS\norders  4        6     131 B  0       -       -\n";
    check(&server, "log list", b"", (0, table, ""));
    assert_eq!(json_of(&server, &format!("backup {}", dir.path().join("backup").display()))["entries"], 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_settles_dead_letters_and_deletes_kept_messages() {
    let dir = Scratch::new();
    let server = Server::start(&dir.path().join("data"), 0);
    let token = std::fs::read_to_string(server.data.join("join-token")).expect("a join token");
    let node = Node::builder(format!("http://{}", server.http)).name("anna").port_mapping(false);
    let anna =
        Cluster::start(node.join_token(token.trim()).start().await.expect("it joins")).expect("a member");
    let orders = anna.log("orders").await.expect("a log");
    let mut billing =
        orders.group_with("billing", GroupSettings::default().max_failures(1)).await.expect("a group");
    for reason in ["no price", "no address"] {
        orders.append("an order").await.expect("stored");
        billing.next().await.expect("a job").fail(reason).await.expect("stored");
    }
    let table = b"NUMBER  FAILURES  LAST REASON\n1       1         no price\n2       1         no address\n";
    check(&server, "log dead-letters orders Billing", b"", (0, table, ""));
    // The command's former name.
    check(&server, "log aside orders billing", b"", (0, table, ""));
    check(&server, "log retry orders billing 2", b"", (0, b"retried entry 2\n", ""));
    assert_eq!(billing.next().await.expect("a job").number, 2);
    check(&server, "log dismiss orders billing 1", b"", (0, b"dismissed entry 1\n", ""));
    check(
        &server,
        "log delete-group orders billing",
        b"",
        (0, b"deleted group billing from log orders\n", ""),
    );
    check(&server, "log dead-letters orders billing", b"", (1, b"", "billing"));

    anna.send("Bob", Message::new("job", "a text").keep(STEP_TIMEOUT)).await.expect("it is kept");
    let waiting = &json_of(&server, "log mailboxes")[0];
    assert_eq!([&waiting["member"], &waiting["messages"]], [&json!("Bob"), &json!(1)]);
    check(&server, "log mailboxes delete bob", b"", (0, b"deleted all kept messages for bob\n", ""));
    assert_eq!(json_of(&server, "log mailboxes"), json!([]));
}

#[test]
fn writer_and_follower_outlive_the_server() {
    const LINES: usize = 4_000;
    let (dir, port) = (Scratch::new(), free_port());
    let data = dir.path().join("data");
    let mut server = Server::start(&data, port);
    json_of(&server, "log configure numbers");
    let follow = &mut server.operate(&["log", "read", "numbers", "--follow"]);
    let mut follower = Process::spawn("follower", follow).expect("it starts");
    let mut writer = spawn(&server, "log append numbers --lines --json");
    let numbers: Vec<String> = (1..=LINES).map(|number| number.to_string()).collect();
    let mut input = writer.stdin.take().expect("a pipe");
    writeln!(input, "{}", numbers[..LINES - 1].join("\n")).expect("it reads");
    let mut next =
        || follower.expect_line("an entry", STEP_TIMEOUT, |line| Some(line.to_owned())).expect("an entry");
    assert_eq!(next(), "1");
    server.process.kill().expect("it ends");
    let server = Server::start(&data, port);
    writeln!(input, "{LINES}").expect("it reads");
    drop(input);
    let result: Value =
        serde_json::from_slice(&writer.wait_with_output().expect("it ends").stdout).expect("JSON");
    assert_eq!([&result["entries"], &result["last"]], [LINES, LINES]);
    for number in &numbers[1..] {
        assert_eq!(next(), *number);
    }

    // As in `| head -1`. The entries are more than a pipe holds.
    let mut reader = spawn(&server, "log read numbers --json");
    BufReader::new(reader.stdout.take().expect("a pipe")).read_line(&mut String::new()).expect("a line");
    let Output { status, stderr, .. } = reader.wait_with_output().expect("it ends");
    assert_eq!((status.code(), &stderr[..]), (Some(0), &b""[..]));

    check(&server, "log delete numbers", b"", (0, b"deleted log numbers\n", ""));
    assert_eq!(follower.wait(STEP_TIMEOUT).expect("it ends").code(), Some(1));
    assert_eq!(json_of(&server, "log list"), json!([]));
}
