//! Replication: commands, export and import, cursors across histories, and the folders of earlier releases.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use meetpoint_directory::{Directory, DirectoryError, Replica, Role};
use meetpoint_proto::directory::Metadata;
use meetpoint_proto::directory::copy::{MetadataAnswer, MetadataQuestion, Version};
use meetpoint_raft_types::{Replication, Store};
use tokio::sync::{Mutex, mpsc};

use crate::{HOUR_MS, NOW_MS, block, location, metadata, node, open, plant, send};

/// Two copies that apply the same commands.
pub(crate) struct Pair {
    pub(crate) copies: [Replica; 2],
    position: Mutex<u64>,
}

impl Pair {
    pub(crate) fn new(folder: &Path) -> Arc<Self> {
        let copies = ["a", "b"].map(|name| Replica::new(&folder.join(name)));
        Arc::new(Self { copies, position: Mutex::new(0) })
    }

    pub(crate) fn led_by(self: &Arc<Self>, leader: usize) -> Directory {
        Directory::new(self.copies[leader].clone(), Role::Leader(self.clone()))
    }
}

impl Replication for Pair {
    fn lead(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async { Ok(()) })
    }

    fn propose(&self, command: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async move {
            let mut position = self.position.lock().await;
            *position += 1;
            let first = self.copies[0].apply(position.to_be_bytes().to_vec(), command.clone()).await?;
            let second = self.copies[1].apply(position.to_be_bytes().to_vec(), command).await?;
            assert_eq!(first, second);
            Ok(first)
        })
    }

    fn catch_up(&self) -> BoxFuture<'_, io::Result<()>> {
        self.lead()
    }

    fn age(&self) -> Option<Duration> {
        None
    }
}

pub(crate) async fn export(replica: &Replica) -> Vec<Vec<u8>> {
    let (sender, mut parts) = mpsc::channel(100);
    replica.export(sender).await.expect("exported");
    std::iter::from_fn(|| parts.try_recv().ok()).collect()
}

pub(crate) async fn import(replica: &Replica, parts: &[Vec<u8>]) -> io::Result<()> {
    let (sender, receiver) = mpsc::channel(100);
    parts.iter().for_each(|part| sender.try_send(part.clone()).expect("room"));
    drop(sender);
    replica.import(receiver).await
}

fn folders(parent: &Path) -> usize {
    std::fs::read_dir(parent).expect("a folder").count()
}

#[tokio::test]
async fn only_a_command_creates_files_and_each_stores_its_position() {
    let folder = tempfile::tempdir().expect("a folder");
    let pair = Pair::new(folder.path());
    let directory = pair.led_by(0);
    assert_eq!(block(&directory, "film", NOW_MS).await, None);
    import(&pair.copies[1], &export(&pair.copies[0]).await).await.expect("imported");
    let refused = Directory::new(pair.copies[0].clone(), Role::Leaderless).tidy(NOW_MS).await;
    assert!(matches!(refused, Err(DirectoryError::Unavailable(_))), "{refused:?}");
    assert_eq!(pair.copies[1].state().await.expect("readable"), None);
    assert_eq!(folders(folder.path()), 0);
    assert_eq!(directory.forget(&plant(), node(1)).await.expect("applied"), 0);
    let state = pair.copies[1].state().await.expect("readable").expect("a state");
    assert_eq!(state.position, 1_u64.to_be_bytes());
}

#[tokio::test]
async fn import_replaces_all_or_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let [source, target] = ["a", "b"].map(|name| Replica::new(&folder.path().join(name)));
    let directory = Directory::new(source.clone(), Role::Single);
    for batch in 0..8 {
        let blocks = (0..1_000).map(|block| location(&format!("{batch}/{block}"), true)).collect();
        send(&directory, 1, &batch.to_string(), NOW_MS, blocks).await;
    }
    let parts = export(&source).await;
    assert!(parts.len() > 3 && parts.iter().all(|part| part.len() < 257 << 10));
    let directory = Directory::new(target.clone(), Role::Single);
    send(&directory, 2, "a", NOW_MS, vec![location("own", true)]).await;
    let before = export(&target).await;

    let (sender, receiver) = mpsc::channel(1);
    let feed = async {
        for part in &parts[..3] {
            sender.send(part.clone()).await.expect("received");
        }
    };
    tokio::select! {
        outcome = target.import(receiver) => panic!("the import has ended: {outcome:?}"),
        () = feed => {}
    }
    import(&target, &parts[..parts.len() - 1]).await.expect_err("the end is missing");
    assert_eq!(folders(folder.path()), 2);
    // A crash between the two renames.
    target.close().await;
    std::fs::rename(folder.path().join("b"), folder.path().join("b.replaced")).expect("renamed");
    assert_eq!(export(&target).await, before);

    import(&target, &parts).await.expect("imported");
    assert!(export(&target).await == parts);
    assert_eq!(directory.totals(&plant()).await.expect("totals").locations, 8_000);
    assert_eq!(folders(folder.path()), 2);
}

async fn changes(directory: &Directory, after: Option<Version>) -> MetadataAnswer {
    let question = MetadataQuestion { after, ranges: Vec::new() };
    directory.changed_metadata(&plant(), question).await.expect("an answer")
}

/// Changes metadata, and returns the cursor after that.
async fn change(directory: &Directory, step: u64) -> Option<Version> {
    send(directory, 1, &step.to_string(), NOW_MS + step, vec![metadata("film", Metadata::default())]).await;
    Some(changes(directory, None).await.next)
}

#[tokio::test]
async fn cursor_survives_a_change_of_leader_but_not_of_history() {
    let folder = tempfile::tempdir().expect("a folder");
    let pair = Pair::new(folder.path());
    let kept = change(&pair.led_by(0), 1).await;
    let directory = pair.led_by(1);
    change(&directory, 2).await;
    let older = export(&pair.copies[1]).await;
    let lost = change(&directory, 3).await;
    for copy in &pair.copies {
        import(copy, &older).await.expect("imported");
        copy.adopt(vec![1]).await.expect("adopted");
    }
    change(&directory, 4).await;
    change(&pair.led_by(0), 5).await;
    assert!(changes(&directory, lost).await.stale);
    assert_eq!(changes(&directory, kept).await.items.len(), 1);

    for copy in &pair.copies {
        copy.move_into(&folder.path().join("aside")).await.expect("moved");
    }
    assert!(changes(&directory, kept).await.stale);
    change(&directory, 6).await;
    assert!(changes(&directory, kept).await.stale);
}

/// A folder as earlier releases left it: without a position, and a follower's with a mark.
async fn legacy(folder: &Path, at_ms: u64, mark: Option<u8>) -> Replica {
    send(&open(folder), 1, "a", at_ms, vec![location("film", true)]).await;
    let db = fjall::Database::builder(folder).open().expect("a store");
    let lists = db.keyspace("lists", fjall::KeyspaceCreateOptions::default).expect("a keyspace");
    lists.remove("xposition").expect("removed");
    if let Some(mark) = mark {
        lists.insert("xcopy", [mark]).expect("marked");
    }
    Replica::new(folder)
}

#[tokio::test]
async fn newest_usable_folder_of_an_earlier_release_ranks_highest() {
    let folder = tempfile::tempdir().expect("a folder");
    let partial = legacy(&folder.path().join("partial"), NOW_MS, Some(0)).await;
    assert_eq!(partial.state().await.expect("readable"), None);
    let mut lower = Vec::new();
    for (name, at_ms, mark) in
        [("former", NOW_MS - HOUR_MS, None), ("copy", NOW_MS, Some(1)), ("leader", NOW_MS, None)]
    {
        let replica = legacy(&folder.path().join(name), at_ms, mark).await;
        let state = replica.state().await.expect("readable").expect("a state");
        assert!(state.position.is_empty() && state.rank > lower, "{name}: {state:?}");
        lower = state.rank;
        replica.adopt(vec![7]).await.expect("adopted");
        assert_eq!(replica.state().await.expect("readable").expect("a state").position, [7]);
        assert!(block(&Directory::new(replica, Role::Leaderless), "film", NOW_MS).await.is_some());
    }
}
