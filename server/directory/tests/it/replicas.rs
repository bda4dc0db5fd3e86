//! Replication: another server gets the same directory, and can take it over.

use std::path::Path;

use meetpoint_directory::{Commits, Directory, Replica, Settings};
use meetpoint_proto::directory::Metadata;
use meetpoint_proto::directory::copy::MetadataCopy;

use crate::{HOUR_MS, NOW_MS, block, location, metadata, node, open, plant, send, used};

/// Runs a full comparison. Returns the commits that follow it, and the total size of the answers.
async fn compare(directory: &Directory, replica: &Replica) -> (Commits, usize) {
    let (comparison, commits) = directory.follow().await.expect("a comparison");
    replica.begin().await.expect("it begins");
    let mut answers_len = 0;
    while let Some(question) = replica.question().await.expect("a question") {
        let answer = comparison.answer(question).await.expect("an answer");
        answers_len += answer.len();
        replica.answer(answer).await.expect("it fits");
    }
    (commits, answers_len)
}

/// Closes the directory and opens the replica's folder in its place, as a server does that takes over.
pub(crate) async fn take_over(directory: Directory, folder: &Path, now_ms: u64) -> Directory {
    let replica = Replica::open(folder).await.expect("a replica");
    compare(&directory, &replica).await;
    drop(directory);
    replica.close().await.expect("it closes");
    Directory::open(folder, Settings::default(), now_ms).expect("a directory")
}

async fn known(directory: &Directory) -> MetadataCopy {
    let mut copy = MetadataCopy::default();
    while copy.answer(directory.changed_metadata(&plant(), copy.question()).await.expect("an answer")) {}
    copy
}

#[tokio::test]
async fn replica_has_all_commits_and_can_take_over() {
    let (folder, other) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    let directory = open(folder.path());
    for batch in 0..5 {
        let blocks = (0..1_000).map(|block| location(&format!("{batch}/{block}"), true)).collect();
        send(&directory, 1, &batch.to_string(), NOW_MS, blocks).await;
    }
    let replica = Replica::open(other.path()).await.expect("a replica");
    assert!(!replica.is_whole().await.expect("it can be read"), "nobody can go on with an empty one");
    let (mut commits, all_len) = compare(&directory, &replica).await;
    assert!(replica.is_whole().await.expect("it can be read"));
    let sized = metadata("film", Metadata { size: Some(7), ..Metadata::default() });
    send(&directory, 2, "a", NOW_MS, vec![location("film", true), used("film", 2.0), sized]).await;
    send(&directory, 1, "a", NOW_MS, vec![location("0/0", false)]).await;
    for _ in 0..2 {
        let commit = commits.next().await.expect("a commit");
        replica.commit(commit.to_vec()).await.expect("it is written");
    }
    // The replica misses two changes, and makes one that no other server has.
    replica.close().await.expect("it closes");
    let own = open(other.path());
    send(&own, 3, "a", NOW_MS, vec![location("own", true)]).await;
    drop(own);
    send(&directory, 2, "b", NOW_MS, vec![location("song", true)]).await;
    send(&directory, 1, "b", NOW_MS, vec![location("0/1", false)]).await;
    let replica = Replica::open(other.path()).await.expect("a replica");
    let (mut commits, differences_len) = compare(&directory, &replica).await;
    assert!(differences_len < all_len / 10, "{differences_len} of {all_len} bytes");

    let (totals, film) =
        (directory.totals(&plant()).await.expect("totals"), block(&directory, "film", NOW_MS).await);
    let mut copy = known(&directory).await;
    drop(directory);
    assert!(commits.next().await.is_none(), "it is told that the directory is closed");
    replica.close().await.expect("it closes");
    let directory = open(other.path());
    assert_eq!(directory.totals(&plant()).await.expect("totals"), totals);
    assert_eq!((totals.locations, totals.nodes.len()), (5_000, 2));
    assert_eq!(block(&directory, "film", NOW_MS).await, film);
    assert!(film.is_some_and(|film| film.temperature == 2.0));
    assert!(send(&directory, 2, "b", NOW_MS, vec![location("song", true)]).await.repeated);

    // A program that keeps a copy of the metadata does not notice.
    let answer = directory.changed_metadata(&plant(), copy.question()).await.expect("an answer");
    assert!(!answer.stale && answer.items.is_empty(), "{answer:?}");
    copy.answer(answer);
    send(&directory, 2, "c", NOW_MS, vec![metadata("film", Metadata::default())]).await;
    let answer = directory.changed_metadata(&plant(), copy.question()).await.expect("an answer");
    assert_eq!(answer.items.len(), 1);
    assert_eq!(directory.forget(&plant(), node(1)).await.expect("forgotten"), 4_998);
    directory.tidy(NOW_MS + HOUR_MS).await.expect("tidied");
}
