//! Programs that keep a copy of metadata or temperatures get only what has changed.

use meetpoint_directory::{Directory, DirectoryError};
use meetpoint_proto::directory::copy::{MetadataCopy, MetadataQuestion, RangeDigest, TemperatureCopy};
use meetpoint_proto::directory::{Metadata, Update};

use crate::{DAY_MS, HOUR_MS, NOW_MS, location, metadata, open, plant, send, used};

/// Brings a copy up to date, and returns how many answers and blocks that took.
async fn follow(directory: &Directory, copy: &mut MetadataCopy) -> (usize, usize) {
    let (mut answers, mut blocks) = (0, 0);
    loop {
        let answer = directory.changed_metadata(&plant(), copy.question()).await.expect("an answer");
        answers += 1;
        blocks += answer.items.len();
        if !copy.answer(answer) {
            return (answers, blocks);
        }
    }
}

fn sized(number: usize, size: u64, expires: Option<u64>) -> Update {
    metadata(&format!("films/{number}"), Metadata { size: Some(size), expires, ..Metadata::default() })
}

/// The number and the size of each block, as the copy has them.
fn sizes(copy: &MetadataCopy) -> Vec<(usize, u64)> {
    let number = |id: &str| id.strip_prefix("films/").and_then(|number| number.parse().ok());
    let mut sizes: Vec<_> = copy
        .blocks()
        .map(|(id, metadata)| (number(id.as_str()).expect("a number"), metadata.size.expect("a size")))
        .collect();
    sizes.sort_unstable();
    sizes
}

#[tokio::test]
async fn copy_receives_new_changed_and_forgotten_metadata() {
    const BLOCKS: usize = 5_000;
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let (mut copy, mut lost) = (MetadataCopy::default(), MetadataCopy::default());
    assert_eq!(follow(&directory, &mut copy).await, (1, 0));
    for first in (0..BLOCKS).step_by(1_000) {
        let expires = |number| (number < 10).then_some(NOW_MS + HOUR_MS);
        let updates = (first..first + 1_000).map(|number| sized(number, 1, expires(number))).collect();
        send(&directory, 1, &first.to_string(), NOW_MS, updates).await;
        // Blocks without a holder are forgotten after a day.
        let held = (first..first + 1_000).map(|number| location(&format!("films/{number}"), true)).collect();
        send(&directory, 1, &format!("held-{first}"), NOW_MS, held).await;
    }
    assert_eq!(follow(&directory, &mut copy).await, (5, BLOCKS));
    follow(&directory, &mut lost).await;
    assert_eq!(follow(&directory, &mut copy).await, (1, 0));

    send(&directory, 2, "a", NOW_MS + 1, (100..150).map(|number| sized(number, 2, None)).collect()).await;
    directory.tidy(NOW_MS + HOUR_MS + 1).await.expect("tidied");
    assert_eq!(follow(&directory, &mut copy).await, (1, 60));
    let expected: Vec<_> =
        (10..BLOCKS).map(|number| (number, if (100..150).contains(&number) { 2 } else { 1 })).collect();
    assert_eq!(sizes(&copy), expected);

    // A day later the deletions are no longer listed, and only a comparison of ranges finds them.
    directory.tidy(NOW_MS + HOUR_MS + DAY_MS + 2).await.expect("tidied");
    let (answers, blocks) = follow(&directory, &mut lost).await;
    assert_eq!(sizes(&lost), expected);
    assert!(answers < 12 && blocks < 60 * 5, "{answers} answers, {blocks} blocks");
    assert_eq!(follow(&directory, &mut lost).await, (1, 0));
    assert_eq!(lost, copy);
}

#[tokio::test]
async fn overlapping_ranges_are_rejected() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let ask = async |ranges: &[&str]| {
        let digest =
            |range: &&str| RangeDigest { range: range.parse().expect("a range"), digest: String::new() };
        let question = MetadataQuestion { after: None, ranges: ranges.iter().map(digest).collect() };
        directory.changed_metadata(&plant(), question).await
    };
    assert!(ask(&["0", "1", "20"]).await.is_ok());
    for ranges in [&["", "0"][..], &["3", "1", "3"], &["00"; 1_001]] {
        assert!(matches!(ask(ranges).await, Err(DirectoryError::Question(_))), "{ranges:?}");
    }
}

#[tokio::test]
async fn decay_alone_is_not_reported_as_a_change() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let mut copy = TemperatureCopy::default();
    let follow = async |copy: &mut TemperatureCopy, now_ms| {
        let mut blocks = 0;
        loop {
            let answer = directory.changed_temperatures(&plant(), copy.question(), now_ms).await;
            let answer = answer.expect("an answer");
            blocks += answer.items.len();
            if !copy.answer(answer) {
                return blocks;
            }
        }
    };
    let uses = (0..1_000).map(|number| used(&format!("films/{number}"), 4.0)).collect();
    send(&directory, 1, "a", NOW_MS, uses).await;
    send(&directory, 1, "b", NOW_MS, vec![used("songs/1", 4.0)]).await;
    assert_eq!(follow(&mut copy, NOW_MS + HOUR_MS / 10).await, 1_001);
    let later_ms = NOW_MS + HOUR_MS;
    send(&directory, 1, "c", later_ms, vec![used("films/7", 1.0)]).await;
    assert_eq!(follow(&mut copy, later_ms).await, 1);
    for (name, expected) in [("films/7", 3.0), ("films/8", 2.0), ("films/none", 0.0)] {
        let temperature = copy.temperature(&name.parse().expect("an id"), later_ms);
        assert!((temperature - expected).abs() < 1e-9, "{name}: {temperature}");
    }
    let mut new = TemperatureCopy::default();
    assert_eq!(follow(&mut new, NOW_MS + 30 * HOUR_MS).await, 0, "all are cold");
}
