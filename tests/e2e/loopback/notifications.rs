//! Notifications of the real server, at receivers on loopback.

pub(super) mod receivers;

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use data_encoding::BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use meetpoint_test_support::binary::{Node, Server, meetpoint};
use meetpoint_test_support::poll::wait_until;
use meetpoint_test_support::port::free_port;
use serde_json::{Value, json};
use sha2::Sha256;

use receivers::{Mock, Request};

const KEY: &[u8] = b"thirty-two bytes that sign hooks";
const SECRET: &str = "7Hq2wVx9Tz4Lr8Kb3Nd6";

/// Starts a node whose key is kept in `folder`.
pub(super) fn machine(folder: &Path, url: &str, name: &str, token: Option<&str>) -> Node {
    let key = folder.join(format!("{name}.key"));
    Node::start(Command::new(meetpoint()), url, name, token, &["--key", key.to_str().expect("a path")])
}

/// Waits until the server has stored that this many deliveries have succeeded, and that none is left.
pub(super) fn wait_for_deliveries(server: &Server, count: usize) {
    let list = || server.operate_here("GET", "/v1/notifications", "").1["deliveries"].take();
    let states = || -> Vec<Value> {
        list().as_array().into_iter().flatten().map(|one| one["state"].clone()).collect()
    };
    wait_until(|| states() == vec!["delivered"; count], || list().to_string());
    // A later write has been committed when this returns.
    assert_eq!(server.operate_here("POST", "/v1/clusters/default/join-tokens", "{}").0, 201);
}

fn check_signature(request: &Request) {
    let [id, timestamp, signature] =
        ["id", "timestamp", "signature"].map(|name| &request.headers[&format!("webhook-{name}")]);
    let mac = Hmac::<Sha256>::new_from_slice(KEY)
        .expect("a key")
        .chain_update(format!("{id}.{timestamp}.{}", request.body));
    assert_eq!(*signature, format!("v1,{}", BASE64.encode(&mac.finalize().into_bytes())));
}

#[test]
fn each_change_of_a_machine_is_told_once_although_the_server_is_killed() {
    let folder = tempfile::tempdir().expect("a directory");
    let (dir, port) = (folder.path(), free_port());
    let mut statuses = ["503 Busy"].into_iter();
    let hook = Mock::web(move |_| (statuses.next().unwrap_or("200 OK"), String::new()));
    let (url, secret) = (format!("http://{}/hook", hook.addr), format!("whsec_{}", BASE64.encode(KEY)));
    let flags = [
        "--notify-webhook",
        &url,
        "--notify-webhook-secret",
        &secret,
        "--notify-offline-after",
        "2s",
        "--notify-disk-below",
        "1",
    ];
    let start = || Server::on_loopback_at(port, &dir.join("data"), &flags);
    let mut server = start();
    let (url, token) = (format!("http://{}", server.http), server.join_token());

    // Nodes without a key file are never told of, admitted or not.
    let mut temporary = Node::start(Command::new(meetpoint()), &url, "temporary", Some(&token), &[]);
    temporary.event("joined");
    assert_eq!(Node::start(Command::new(meetpoint()), &url, "uninvited", None, &[]).exit_code(), Some(3));
    let mut home = machine(dir, &url, "home", Some(&token));
    let (first, again) = (hook.next(), hook.next());
    check_signature(&again);
    assert_eq!((&first.headers["webhook-id"], &first.body), (&again.headers["webhook-id"], &again.body));
    assert_eq!(
        (&again.json()["type"], &again.json()["title"]),
        (&json!("node.joined"), &json!("home joined"))
    );

    drop(temporary);
    home.process.kill().expect("SIGKILL");
    assert_eq!(hook.next_title(), "home is offline");
    assert_eq!(machine(dir, &url, "stranger", None).exit_code(), Some(3));
    assert_eq!(hook.next_title(), "stranger was rejected");
    let (_, created) =
        server.operate_here("POST", "/v1/clusters/default/join-tokens", r#"{"approval":true}"#);
    let _guest = machine(dir, &url, "guest", created["secret"].as_str());
    assert_eq!(hook.next_title(), "guest is waiting for approval");
    wait_for_deliveries(&server, 4);

    server.process.kill().expect("SIGKILL");
    let server = start();
    assert_eq!(machine(dir, &url, "stranger", None).exit_code(), Some(3));
    let _home = machine(dir, &url, "home", Some(&token));
    assert_eq!(hook.next_title(), "home is back online");
    wait_for_deliveries(&server, 5);
}

#[test]
fn test_reaches_each_channel_and_explains_failures_without_logging_secrets() {
    let folder = tempfile::tempdir().expect("a directory");
    let [config, ca, script, got] =
        ["config.toml", "ca.pem", "script", "script.got"].map(|name| folder.path().join(name));
    let web = Mock::web(|request| match request.line.contains("/gone/") {
        true => ("404 Not Found", format!("no route for {}", request.line)),
        false => ("200 OK", String::new()),
    });
    let mail = Mock::mail(&ca);
    std::fs::write(&script, "#!/bin/sh\n{ echo \"$# $NOTIFICATION_TITLE\"; cat; } > \"$0.got\"\n")
        .expect("a file");
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o700)).expect("a mode");
    let (web_addr, mail_addr) = (web.addr, mail.addr);
    let failing =
        format!("notify-webhook = 'http://{web_addr}/gone/{SECRET}'\nnotify-disk-below = '1000000G'\n");
    std::fs::write(&config, &failing).expect("a file");
    let server =
        Server::on_loopback(&folder.path().join("data"), &["--config", config.to_str().expect("a path")]);
    assert_eq!(web.next().json()["type"], "disk.low");
    let overview = || String::from_utf8_lossy(&notifications(&server, &[]).stdout).into_owned();
    wait_until(|| overview().contains("404 Not Found (check the URL): no route for"), overview);

    let working = format!(
        "notify-ntfy = 'http://{web_addr}/ntfy/topic'\nnotify-ntfy-token = '{SECRET}'\nnotify-slack = 'http://{web_addr}/slack?a=b'\n\
         notify-matrix = 'http://{web_addr}/'\nnotify-matrix-room = '!ops:example.org'\nnotify-matrix-token = '{SECRET}'\n\
         notify-email = 'ada@example.org'\nnotify-smtp = 'smtp://{mail_addr}'\nnotify-smtp-user = 'bot@example.org'\n\
         notify-smtp-password = 'p@ss:#%/'\nnotify-ca = {ca:?}\nnotify-command = {script:?}\n"
    );
    std::fs::write(&config, failing + &working).expect("a file");
    assert_eq!(server.operate_here("POST", "/v1/reload", "").0, 200);
    let output = notifications(&server, &["test"]);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!((output.status.code(), printed.matches("delivered").count()), (Some(1), 5), "{printed}");

    let requests = std::iter::repeat_with(|| web.next()).filter(|request| !request.line.contains("/gone/"));
    let mut requests: Vec<Request> = requests.take(3).collect();
    requests.sort_by(|a, b| a.line.cmp(&b.line));
    let [ntfy, slack, matrix] = &requests[..] else { unreachable!() };
    assert_eq!((&*ntfy.line, &*ntfy.headers["title"]), ("POST /ntfy/topic HTTP/1.1", "Test notification"));
    assert!(ntfy.body.starts_with("This notification channel is working."), "{ntfy:?}");
    assert_eq!(slack.line, "POST /slack?a=b HTTP/1.1");
    let text = r#""text":"Test notification\nThis notification channel is working."#;
    assert!(slack.body.contains(text), "{slack:?}");
    assert!(
        matrix.line.starts_with("PUT /_matrix/client/v3/rooms/%21ops%3Aexample.org/send/m.room.message/msg_"),
        "{matrix:?}"
    );
    assert_eq!(
        (&matrix.json()["msgtype"], &matrix.json()["body"]),
        (&json!("m.text"), &slack.json()["text"])
    );
    assert!(
        [ntfy, matrix].iter().all(|request| request.headers["authorization"] == format!("Bearer {SECRET}"))
    );
    let (lines, login) = (mail.next(), BASE64.encode(b"\0bot@example.org\0p@ss:#%/"));
    for part in [
        &*login,
        "MAIL FROM:<bot@example.org>",
        "RCPT TO:<ada@example.org>",
        "Subject: [Meetpoint] Test notification",
        "\nDate: ",
        "\nMIME-Version: 1.0",
        "\nMessage-ID: <msg_",
    ] {
        assert!(lines.contains(part), "{part} is not in {lines}");
    }
    let got = std::fs::read_to_string(got).expect("the script has run");
    assert!(got.starts_with("0 Test notification\n{") && got.contains(r#""type":"test""#), "{got}");

    let explained =
        Command::new(meetpoint()).args(["config", "explain", "serve", "--config"]).arg(&config).output();
    let explained = String::from_utf8(explained.expect("it runs").stdout).expect("text");
    let log = server.process.output().to_string();
    assert!(log.contains("404 Not Found") && explained.contains("notify-webhook"), "{log}{explained}");
    assert!(
        !log.contains(SECRET) && !explained.contains(SECRET) && !explained.contains("p@ss"),
        "{log}{explained}"
    );
}

#[test]
fn reload_ends_the_wait_for_a_silent_mail_server() {
    let folder = tempfile::tempdir().expect("a directory");
    let config = folder.path().join("config.toml");
    let configure = |mail: &Mock<_>| {
        let settings = "notify-email = 'ada@example.org'\nnotify-disk-below = '1000000G'";
        std::fs::write(&config, format!("{settings}\nnotify-smtp = 'smtp://{}'", mail.addr)).expect("a file");
    };
    let first = Mock::silent();
    configure(&first);
    let server =
        Server::on_loopback(&folder.path().join("data"), &["--config", config.to_str().expect("a path")]);
    let _open = first.next();
    let second = Mock::silent();
    configure(&second);
    assert_eq!(server.operate_here("POST", "/v1/reload", "").0, 200);
    let _open = second.next();
    let (_, list) = server.operate_here("GET", "/v1/notifications", "");
    assert_eq!(list["deliveries"][0]["attempts"], 0, "no attempt has timed out: {list}");
}

fn notifications(server: &Server, args: &[&str]) -> std::process::Output {
    let mut command = Command::new(meetpoint());
    command.arg("notifications").args(args).args([
        "--server",
        &format!("http://{}", server.http),
        "--admin-token-file",
    ]);
    command.arg(server.data.join("admin-token")).output().expect("it runs")
}
