//! Acknowledged batches survive `kill -9`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::{NOW_MS, block, location, open, plant, send};

const FOLDER: &str = "MEETPOINT_TEST_DIRECTORY";
const WRITERS: u16 = 4;
const BLOCKS: usize = 25;
/// Acknowledged batches after which the process is killed.
const BATCHES: usize = 150;

fn name(writer: u16, batch: u32, block: usize) -> String {
    format!("{writer}/{batch}/{block}")
}

/// Writes for ever, and prints each batch as soon as it is acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a process of the next test"]
async fn writer() {
    let Some(folder) = std::env::var_os(FOLDER).map(PathBuf::from) else { return };
    let directory = open(&folder);
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..WRITERS {
        let directory = directory.clone();
        writers.spawn(async move {
            for batch in 0..u32::MAX {
                let blocks = (0..BLOCKS).map(|block| location(&name(writer, batch, block), true)).collect();
                send(&directory, writer, &batch.to_string(), NOW_MS, blocks).await;
                writeln!(std::io::stdout().lock(), "acknowledged {writer} {batch}").expect("a reader");
            }
        });
    }
    writers.join_all().await;
}

#[tokio::test]
async fn acknowledged_batches_survive_a_kill() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut process = Command::new(std::env::current_exe().expect("this test"))
        .args(["--exact", "crash::writer", "--ignored", "--nocapture"])
        .env(FOLDER, folder.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("a process");
    let lines = BufReader::new(process.stdout.take().expect("its output")).lines();
    let lines = lines.map(|line| line.expect("text"));
    let acknowledged: BTreeSet<(u16, u32)> = lines
        .filter_map(|line| {
            let (writer, batch) = line.split_once("acknowledged ")?.1.split_once(' ')?;
            Some((writer.parse().ok()?, batch.parse().ok()?))
        })
        .take(BATCHES)
        .collect();
    process.kill().expect("it runs");
    process.wait().expect("it has ended");
    assert_eq!(acknowledged.len(), BATCHES);

    let directory = open(folder.path());
    let mut stored = BTreeMap::new();
    for writer in 0..WRITERS {
        for batch in 0.. {
            let mut blocks = 0;
            for at in 0..BLOCKS {
                blocks += usize::from(block(&directory, &name(writer, batch, at), NOW_MS).await.is_some());
            }
            assert!(blocks == 0 || blocks == BLOCKS, "{blocks} blocks of batch {batch} of {writer}");
            if blocks == 0 {
                break;
            }
            stored.insert((writer, batch), blocks);
        }
    }
    let lost: Vec<_> = acknowledged.iter().filter(|batch| !stored.contains_key(batch)).collect();
    assert!(lost.is_empty(), "lost: {lost:?}");
    let totals = directory.totals(&plant()).await.expect("totals");
    assert_eq!(totals.locations, stored.values().sum::<usize>() as u64);
}
