//! Blocks that go from node to node.

use std::io::{Cursor, Read};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use meetpoint::Node;
use meetpoint::directory::{Content, FetchError, Settings};
use meetpoint_test_support::binary::STEP_TIMEOUT;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::example::store;
use super::{Rig, flush};

/// Longer than a chunk and no multiple of one.
const LEN: usize = 200_001;

/// Says nothing until the test has ended.
struct Silent(Mutex<mpsc::Receiver<()>>);

impl Read for &Silent {
    fn read(&mut self, _: &mut [u8]) -> std::io::Result<usize> {
        // An error is the end of the test.
        let _ = self.0.lock().recv();
        Ok(0)
    }
}

struct Shared(Arc<Silent>);

impl Read for Shared {
    fn read(&mut self, bytes: &mut [u8]) -> std::io::Result<usize> {
        (&*self.0).read(bytes)
    }
}

async fn fetch(node: &Node, id: &str, to: &Path) -> Result<meetpoint::directory::Holder, FetchError> {
    timeout(STEP_TIMEOUT, node.directory().fetch(id, to)).await.expect("in time")
}

fn files(folder: &Path) -> usize {
    std::fs::read_dir(folder).expect("a directory").count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_block_comes_whole_from_the_first_holder_that_has_it() {
    let folder = tempfile::tempdir().expect("a directory");
    let rig = Rig::start(folder.path()).await;
    let content: Vec<u8> = (0..LEN).map(|at| (at % 251) as u8).collect();
    let (source, inbox) = (folder.path().join("source"), folder.path().join("inbox"));
    std::fs::write(&source, &content).expect("a file");
    std::fs::create_dir(&inbox).expect("a directory");

    // In this order they are asked.
    let names = ["without", "broken", "liar", "slow", "good"];
    let mut nodes = Vec::new();
    for name in names {
        nodes.push(rig.node(name).await);
    }
    let [without, broken, liar, slow, good] = &nodes[..] else { unreachable!() };
    for node in [without, broken, liar, slow] {
        node.directory().announce("film", None).await.expect("it is said");
        flush(node).await.expect("it is taken");
    }
    broken
        .directory()
        .serve("film", || Ok(Content::new(LEN as u64, Cursor::new(b"too short"))))
        .expect("a protocol");
    let lie = move || Ok(Content::new(LEN as u64, std::io::repeat(7)));
    liar.directory().serve("film", lie).expect("a protocol");
    let (end, silence) = mpsc::channel();
    let silent = Arc::new(Silent(Mutex::new(silence)));
    let stall = move || Ok(Content::new(LEN as u64, Shared(Arc::clone(&silent))));
    slow.directory().serve("film", stall).expect("a protocol");
    good.directory().share("film", &source).await.expect("it is shared");
    flush(good).await.expect("it is taken");

    let hasty = Settings::default().patience(Duration::from_secs(1));
    let alice = rig.builder("alice").directory(hasty).start().await.expect("a member");
    let to = inbox.join("film");
    let from = fetch(&alice, "film", &to).await.expect("the block");
    assert_eq!(from.node_id, good.id());
    assert!(std::fs::read(&to).expect("a file") == content);
    let again = fetch(&alice, "film", &to).await;
    assert!(matches!(again, Err(FetchError::File { .. })), "nothing is replaced: {again:?}");

    good.directory().withdraw("film").await.expect("it is said");
    flush(good).await.expect("it is taken");
    let Err(FetchError::Failed(misses)) = fetch(&alice, "film", &inbox.join("again")).await else {
        panic!("nobody has it");
    };
    assert_eq!(misses.len(), 4, "{misses:?}");
    assert!(
        misses[2].ends_with("size or checksum mismatch") && misses[3].ends_with("timed out"),
        "{misses:?}"
    );
    assert_eq!(files(&inbox), 1, "nothing is left of the attempts");
    assert!(matches!(fetch(&alice, "other", &inbox.join("other")).await, Err(FetchError::NoHolder)));
    drop(end);
}

/// A fetch keeps its connection for the next one, which leads nowhere when the holder has another port.
#[tokio::test(flavor = "multi_thread")]
async fn a_holder_that_starts_anew_is_found_at_once() {
    let folder = tempfile::tempdir().expect("a directory");
    let rig = Rig::start(folder.path()).await;
    let films = folder.path().join("films");
    std::fs::create_dir(&films).expect("a directory");
    std::fs::write(films.join("film"), "content").expect("a file");
    let hasty = Settings::default().patience(Duration::from_secs(1));
    let alice = rig.builder("alice").directory(hasty).start().await.expect("a member");
    for run in ["first", "killed"] {
        let mut bob = store(&rig, "bob", &films, &[]);
        for copy in ["a", "b"] {
            let to = folder.path().join(format!("{run}-{copy}"));
            fetch(&alice, "film", &to).await.unwrap_or_else(|error| panic!("{run} {copy}: {error}"));
        }
        bob.kill().expect("SIGKILL");
    }
    // A node that ends by itself says so.
    for run in ["dropped", "again"] {
        let key = folder.path().join("films.key");
        let bob = rig.builder("bob").key_file(key).start().await.expect("a member");
        bob.directory().share("film", films.join("film")).await.expect("it is shared");
        flush(&bob).await.expect("it is taken");
        let fetched = fetch(&alice, "film", &folder.path().join(run)).await;
        fetched.unwrap_or_else(|error| panic!("{run}: {error}"));
    }
}
