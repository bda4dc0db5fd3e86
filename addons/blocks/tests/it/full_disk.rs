//! A nearly full disk: updates are refused before a write fails, reads continue, and updates resume when there is space again.

use std::path::Path;

use meetpoint_directory::{DirectoryError, RawBatch};
use meetpoint_proto::directory::Batch;
use nix::mount::{MsFlags, mount};

use crate::{NOW_MS, block, location, node, open, plant, send};
use meetpoint_test_support::small_disk::{fill, on_a_small_disk};

fn resize(disk: &Path, size: &str) {
    mount(None::<&str>, disk, None::<&str>, MsFlags::MS_REMOUNT, Some(size)).expect("another size");
}

async fn body(disk: &Path) {
    resize(disk, "size=400m");
    let directory = open(&disk.join("directory"));
    send(&directory, 1, "a", NOW_MS, vec![location("film", true)]).await;
    resize(disk, "size=24m");
    let filler = disk.join("filler");
    fill(&filler);
    let batch = Batch { batch_id: "b".to_owned(), timestamp: NOW_MS, updates: vec![location("song", true)] };
    let batch = RawBatch::from(batch);
    let refused =
        directory.apply(&plant(), node(1), NOW_MS, batch.clone()).await.expect_err("too little room");
    assert!(matches!(refused, DirectoryError::Full { .. }), "{refused:?}");
    assert!(block(&directory, "film", NOW_MS).await.is_some(), "reads go on");
    std::fs::remove_file(&filler).expect("the filler");
    resize(disk, "size=400m");
    let accepted = directory.apply(&plant(), node(1), NOW_MS, batch).await.expect("room");
    assert_eq!((accepted.repeated, accepted.accepted), (false, 1));
}

#[test]
fn low_disk_space_pauses_updates_but_not_reads() {
    let folder = tempfile::tempdir().expect("a folder");
    on_a_small_disk(folder.path(), || {
        tokio::runtime::Runtime::new().expect("a runtime").block_on(body(folder.path()));
    });
}
