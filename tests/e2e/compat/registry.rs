//! A registry of the first release opens whole in today's server: its rows are there, its keys and tokens work.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use meetpoint_test_support::binary::{Node, STEP_TIMEOUT, Server, meetpoint};
use serde_json::{Value, json};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _};

const BACKUP: &str = include_str!("../../compat/backup.sql");

/// The key of the node `alice` in that registry.
const ALICE: &str = "-----BEGIN PRIVATE KEY-----\n\
    MC4CAQAwBQYDK2VwBCIEIAiq2C3+krKXsDMV1HGEndC7mUwCuLXYOGBvvUwww2/k\n-----END PRIVATE KEY-----\n";
const ALICE_ID: &str = "ahyclogrolih2teagemkotgkge3nyki2foppvtfyuqgjndiaqmqa";
/// The secret of its cluster; the registry has only a key that was derived from it.
const CLUSTER_SECRET: &str = "mps1w63pno7j7jccpxm7r2u2mq2gd2mzlgxe7ygezeaksvmwcsz74ul2dxmy";
const CLUSTER_KEY: &str = "zo2iifdvrr2rboqx6ttycejsy6rixcvi3uhp45hwa2rwurwxvvfq";

/// Creates a server's data directory from the backup.
async fn restore(folder: &Path) -> PathBuf {
    let (file, data) = (folder.join("released.backup"), folder.join("data"));
    let mut database = SqliteConnectOptions::new()
        .filename(&file)
        .create_if_missing(true)
        .connect()
        .await
        .expect("a database");
    sqlx::raw_sql(BACKUP).execute(&mut database).await.expect("the rows of then");
    database.close().await.expect("it is written");
    let restored = Command::new(meetpoint()).arg("restore").arg("--data").arg(&data).arg(&file).output();
    let restored = restored.expect("the binary runs");
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    data
}

/// Runs an operator's command, and returns its JSON output.
fn ask(server: &Server, command: &str) -> Value {
    let output = Command::new(meetpoint())
        .args(command.split(' '))
        .args(["--json", "--server", &format!("http://{}", server.http), "--admin-token-file"])
        .arg(server.data.join("admin-token"))
        .output()
        .expect("the binary runs");
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// True if each member of `part` is in `whole`.
fn covers(whole: &Value, part: &Value) -> bool {
    part.as_object().expect("an object").iter().all(|(name, value)| &whole[name] == value)
}

#[tokio::test]
async fn a_registry_of_the_release_opens_whole() {
    let folder = tempfile::tempdir().expect("a directory");
    let data = restore(folder.path()).await;
    let server = Server::on_loopback(&data, &["--relay-ip", "127.0.0.1"]);
    let rows = [
        (
            "nodes",
            json!({"name": "alice", "id": ALICE_ID, "capabilities": ["gateway"], "datacenter": "fra1",
            "rack": "r7", "metadata": {"color": "blue"}, "first_seen_unix_ms": 1_797_944_478_342_u64}),
        ),
        ("nodes", json!({"name": "bob", "class": "Loopback"})),
        (
            "tokens list",
            json!({"label": "laptops", "state": "active", "max_uses": 5, "name_pattern": "web-*"}),
        ),
        ("tokens list", json!({"label": "of the server's start", "state": "active", "uses": 3})),
        ("tokens list", json!({"label": "seeds", "scope": "seed", "uses": 1})),
        ("tokens list", json!({"label": "gone", "state": "revoked"})),
        ("secrets list", json!({"id": "ua32gea7irdyc7ao"})),
        (
            "seeds list",
            json!({"name": "away", "origin": "operator", "approved": true, "network_type": "PRIVATE"}),
        ),
        (
            "seeds list",
            json!({"name": "second", "origin": "self", "approved": false,
            "public_key": "ppdjoldr46v4gyoni4aeccbz4nniwrf4jcp23lhdclaafhyeh5bq"}),
        ),
        ("revocations list", json!({"name": "mallory"})),
        ("relay users list", json!({"name": "phone"})),
        ("relay secrets list", json!({"id": "1"})),
        ("relay secrets list", json!({"id": "2", "state": "current"})),
    ];
    for (command, row) in rows {
        let all = ask(&server, command);
        let found = all.as_array().expect("a list").iter().any(|found| covers(found, &row));
        assert!(found, "{command}: no {row} in {all}");
    }
    // The audit log has the release's entries with their hashes, and the entry of this start.
    let audit = ask(&server, "audit verify");
    assert!(audit["intact"] == true && audit["entries"].as_u64() > Some(16), "{audit}");
    let clusters = ask(&server, "status")["clusters"].clone();
    assert!(covers(&clusters[1], &json!({"name": "partner", "foreign": true})), "{clusters}");
}

#[tokio::test]
async fn keys_and_tokens_of_the_release_admit() {
    let folder = tempfile::tempdir().expect("a directory");
    let data = restore(folder.path()).await;
    let mut server = Server::on_loopback(&data, &[]);
    let fingerprint = |line: &str| line.strip_prefix("fingerprint ").map(str::to_owned);
    let fingerprint = server.process.expect_line("its fingerprint", STEP_TIMEOUT, fingerprint);
    let fingerprint = fingerprint.unwrap_or_else(|error| panic!("{error}"));

    // Alice was registered then, so she comes back by her key, whatever has become of the token.
    let tokens = ask(&server, "tokens list");
    let of_start =
        tokens.as_array().expect("a list").iter().find(|token| token["label"] == "of the server's start");
    let id = of_start.and_then(|token| token["id"].as_str()).expect("the token of the start");
    assert_eq!(ask(&server, &format!("tokens revoke {id}"))["revoked"], true);
    // The join token also pins the release's certificate: a new one would be refused.
    let (key, certificate) = (folder.path().join("alice.key"), folder.path().join("alice.certificate"));
    std::fs::write(&key, ALICE).expect("a key");
    std::fs::set_permissions(&key, Permissions::from_mode(0o600)).expect("it is the owner's alone");
    let (key, certificate_path) = (key.to_str().expect("UTF-8"), certificate.to_str().expect("UTF-8"));
    let token = server.join_token();
    let flags = ["--key", key, "--membership-file", certificate_path];
    let mut alice = Node::start(Command::new(meetpoint()), &server.url(), "alice", Some(&token), &flags);
    assert_eq!(alice.event("joined")["id"], ALICE_ID);
    assert_eq!(alice.process.terminate().expect("a clean end").code(), Some(0));
    let certificate = std::fs::read_to_string(&certificate).expect("a membership certificate");
    assert!(certificate.starts_with(CLUSTER_KEY), "signed by another key: {certificate}");

    let secret = folder.path().join("secret");
    std::fs::write(&secret, CLUSTER_SECRET).expect("a secret");
    let flags = ["--cluster-secret-file", secret.to_str().expect("UTF-8"), "--fingerprint", &fingerprint];
    let mut carol = Node::start(Command::new(meetpoint()), &server.url(), "carol", None, &flags);
    assert_eq!(carol.event("joined")["cluster"], "default");
}
