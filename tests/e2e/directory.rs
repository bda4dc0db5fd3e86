//! The directory as a node's program uses it, with real nodes.

mod blocks;
mod example;
mod front;

use std::path::Path;
use std::time::Duration;

use meetpoint::directory::{DirectoryError, Metadata, Settings};
use meetpoint::{Builder, Node};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::timeout;

use front::{Fault, Front};

/// The operator's own token has no fingerprint, so nodes speak plain HTTP to this machine, and the directory can read it.
const TOKEN: &str = "a-token-of-the-operator";

/// A server with a directory before it.
pub(crate) struct Rig {
    front: Front,
    _server: Server,
}

impl Rig {
    pub(crate) async fn start(folder: &Path) -> Self {
        let server = Server::on_loopback(&folder.join("data"), &["--join-token", TOKEN]);
        Self { front: Front::start(server.http).await, _server: server }
    }

    pub(crate) fn builder(&self, name: &str) -> Builder {
        Node::builder(&self.front.url).name(name).join_token(TOKEN).directory(settings())
    }

    pub(crate) async fn node(&self, name: &str) -> Node {
        self.builder(name).start().await.unwrap_or_else(|error| panic!("{name}: {error}"))
    }
}

/// Nothing is sent before it is flushed.
fn settings() -> Settings {
    Settings::default().interval(STEP_TIMEOUT).retry_attempts(2).retry_delay(Duration::from_millis(10))
}

pub(crate) async fn flush(node: &Node) -> Result<(), DirectoryError> {
    timeout(STEP_TIMEOUT, node.directory().flush()).await.expect("in time")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_counts_once_whatever_happens_on_the_way() {
    let folder = tempfile::tempdir().expect("a directory");
    let rig = Rig::start(folder.path()).await;
    let alice = rig.node("alice").await;
    let directory = alice.directory();
    let metadata = Metadata { size: Some(7), owner: Some("alice".to_owned()), ..Metadata::default() };
    directory.announce("films/a b", metadata.clone()).await.expect("it is said");
    directory.touch("films/a b", 1.5).await.expect("it is said");
    assert!(rig.front.state().batches.is_empty(), "it is collected");

    let faults = [Fault::Away, Fault::Status(503), Fault::Status(500), Fault::LosesAnswer, Fault::Away];
    rig.front.state().faults.extend(faults);
    flush(&alice).await.expect("it is taken");
    let batches = rig.front.state().batches.clone();
    assert_eq!(batches.len(), 2, "once with a lost answer, once with one that arrives");
    assert_eq!(batches[0], batches[1]);
    let block = directory.lookup("films/a b").await.expect("an answer").expect("a block");
    assert_eq!((block.temperature, block.metadata), (1.5, Some(metadata)));
    assert_eq!(block.holders[0].node_id, alice.id());

    let connections = rig.front.state().connections;
    for _ in 0..5 {
        directory.announce("films/a b", None).await.expect("it is said");
        flush(&alice).await.expect("it is taken");
    }
    // The node's report on itself may use a second connection.
    assert!(rig.front.state().connections <= connections + 1, "they stay open");
    directory.withdraw("films/a b").await.expect("it is said");
    flush(&alice).await.expect("it is taken");
    assert!(directory.holders("films/a b").await.expect("an answer").is_empty());
    assert_eq!(directory.lookup("films/b").await.expect("an answer"), None);
}

/// By https, the server is trusted for the same reasons as on the control channel: its fingerprint, or the secret that it has proven.
#[tokio::test(flavor = "multi_thread")]
async fn requests_go_by_the_same_checks_as_the_control_channel() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&folder.path().join("data"), &[]);
    let (status, made) = server.operate_here("POST", "/v1/clusters/default/secrets", "{}");
    let secret = made["value"].as_str().unwrap_or_else(|| panic!("{status}: {made}"));
    let builder = Node::builder(server.url());
    let by_token = builder.clone().name("alice").join_token(server.join_token());
    for builder in [by_token, builder.name("bob").cluster_secret(secret)] {
        let node = builder.start().await.expect("a member");
        let answer = node.directory().lookup("a").await;
        assert!(matches!(answer, Ok(None) | Err(DirectoryError::Refused { status: 404, .. })), "{answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_name_the_lost_updates() {
    let folder = tempfile::tempdir().expect("a directory");
    let rig = Rig::start(folder.path()).await;
    let alice = rig.node("alice").await;
    let directory = alice.directory();
    directory.touch("nothing", 1.0).await.expect("it is said");
    let lost = flush(&alice).await.expect_err("it is rejected").to_string();
    assert_eq!(lost, "the directory rejected 1 of the updates; first error: nothing: nobody has it");
    directory.announce("a", None).await.expect("it is said");
    rig.front.state().faults.extend([Fault::Status(403); 3]);
    let lost = flush(&alice).await.expect_err("it is given up").to_string();
    assert!(lost.contains("scripted: so it is (do better)"), "{lost}");
    rig.front.state().faults.push_back(Fault::Status(403));
    let refused = directory.lookup("a").await.expect_err("it is refused");
    assert!(matches!(refused, DirectoryError::Refused { status: 403, .. }), "{refused}");

    assert!(matches!(directory.announce("", None).await, Err(DirectoryError::Id(_))));
    assert!(matches!(directory.touch("a", f64::NAN).await, Err(DirectoryError::Amount(_))));
    let long = Metadata { owner: Some("x".repeat(100_000)), ..Metadata::default() };
    assert!(matches!(directory.announce("a", long).await, Err(DirectoryError::Metadata)));
    alice.leave().await;
    assert!(matches!(directory.announce("a", None).await, Err(DirectoryError::NodeEnded)));
    assert!(matches!(directory.flush().await, Err(DirectoryError::NodeEnded)));
    assert!(matches!(directory.lookup("a").await, Err(DirectoryError::NodeEnded)));
}

#[tokio::test(flavor = "multi_thread")]
async fn unacknowledged_updates_survive_a_restart() {
    let folder = tempfile::tempdir().expect("a directory");
    let rig = Rig::start(folder.path()).await;
    let settings = settings().file(folder.path().join("updates"));
    let builder = rig.builder("alice").key_file(folder.path().join("key")).directory(settings);
    let alice = builder.clone().start().await.expect("a member");
    // The directory is away until the faults are taken back.
    rig.front.state().faults.extend([Fault::LosesAnswer].into_iter().chain([Fault::Away; 1_000]));
    alice.directory().announce("a", None).await.expect("it is said");
    let flushing = alice.directory();
    let flushing = tokio::spawn(async move { flushing.flush().await });
    let is_sent = async {
        while rig.front.state().batches.is_empty() {
            tokio::task::yield_now().await;
        }
    };
    timeout(STEP_TIMEOUT, is_sent).await.expect("in time");
    alice.directory().announce("b", None).await.expect("it is said");
    assert!(builder.clone().start().await.is_err(), "another node uses the file");
    alice.leave().await;
    assert!(flushing.await.expect("it ends").is_err());

    rig.front.state().faults.clear();
    let alice = builder.start().await.expect("a member");
    flush(&alice).await.expect("it is taken");
    for id in ["a", "b"] {
        let holders = alice.directory().holders(id).await.expect("an answer");
        assert_eq!(holders[0].node_id, alice.id(), "{id}");
    }
    let batches = rig.front.state().batches.clone();
    assert!(batches.len() >= 3 && batches[0] == batches[1], "under the same id: {batches:?}");
}
