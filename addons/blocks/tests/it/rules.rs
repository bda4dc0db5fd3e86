//! The rules of the directory, one test for each.

use std::collections::BTreeSet;

use meetpoint_directory::{Directory, DirectoryError, RawBatch, Settings};
use meetpoint_proto::directory::sync::{Comparison, SyncResponse};
use meetpoint_proto::directory::{Accepted, Batch, BlockHash, MAX_FIELDS_LEN, Metadata, block_key};

use crate::{DAY_MS, HOUR_MS, NOW_MS, block, id, location, metadata, node, open, plant, send, used};

#[tokio::test]
async fn a_block_has_holders_metadata_and_a_temperature_that_cools() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let film = Metadata { size: Some(7), ..Metadata::default() };
    let updates = vec![used("film", 8.0), location("film", true), metadata("film", film.clone())];
    assert_eq!(send(&directory, 1, "a", NOW_MS, updates).await.accepted, 3);
    send(&directory, 2, "a", NOW_MS + 1, vec![location("film", true)]).await;
    drop(directory);

    let directory = open(folder.path());
    let found = block(&directory, "film", NOW_MS + HOUR_MS).await.expect("a block");
    assert_eq!(found.metadata, Some(film));
    assert_eq!(found.temperature, 4.0);
    let holders: Vec<_> = found.holders.iter().map(|holder| (holder.node, holder.since_ms)).collect();
    assert_eq!(holders, [(node(1), NOW_MS), (node(2), NOW_MS + 1)]);
    assert_eq!(block(&directory, "song", NOW_MS).await, None);
    let totals = directory.totals(&plant()).await.expect("totals");
    assert_eq!((totals.blocks, totals.locations), (1, 2));
}

#[tokio::test]
async fn invalid_updates_are_reported_by_index_and_the_rest_is_applied() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let long = "x".repeat(MAX_FIELDS_LEN);
    let updates = [
        (r#"{"type":"LOCATION","blockId":"a","data":{"held":true}}"#.to_owned(), None),
        (r#"{"type":"LOCATION","blockId":"","data":{"held":true}}"#.to_owned(), Some("1 to 256 bytes")),
        (
            r#"{"type":"LOCATION","blockId":"a\u0007","data":{"held":true}}"#.to_owned(),
            Some("control characters"),
        ),
        (r#"{"type":"LOCATION","blockId":"a","data":{}}"#.to_owned(), Some("missing field `held`")),
        (r#"{"type":"TEMPERATURE","blockId":"a","data":{"amount":1e999}}"#.to_owned(), Some("out of range")),
        (r#"{"type":"TEMPERATURE","blockId":"a","data":{"amount":-1}}"#.to_owned(), Some("greater than 0")),
        (r#"{"type":"WARMTH","blockId":"a","data":{}}"#.to_owned(), Some("unknown variant `WARMTH`")),
        (format!(r#"{{"type":"{long}","blockId":"a","data":{{}}}}"#), Some("...")),
        (
            format!(r#"{{"type":"METADATA","blockId":"a","data":{{"fields":{{"a":"{long}"}}}}}}"#),
            Some("8192"),
        ),
        (r#"{"type":"METADATA","blockId":"a","data":{"checksum":"md5:1"}}"#.to_owned(), Some("sha256:")),
        (
            format!(r#"{{"type":"METADATA","blockId":"a","data":{{"expires":{}}}}}"#, NOW_MS / 1_000 + 3_600),
            Some("milliseconds"),
        ),
        ("7".to_owned(), Some("invalid type")),
    ];
    let json = updates.iter().map(|(update, _)| update.as_str()).collect::<Vec<_>>().join(",");
    let batch = format!(r#"{{"batchId":"b","timestamp":{NOW_MS},"updates":[{json}]}}"#);
    let batch: RawBatch = serde_json::from_str(&batch).expect("a batch");
    let accepted = directory.apply(&plant(), node(1), NOW_MS, batch).await.expect("accepted");
    assert_eq!(accepted.accepted, 1);
    let wrong = updates.iter().enumerate().filter_map(|(index, (_, reason))| Some((index, (*reason)?)));
    for (rejected, (index, reason)) in accepted.rejected.iter().zip(wrong.clone()) {
        assert_eq!(rejected.index, index);
        assert!(rejected.reason.contains(reason), "{index}: {}", rejected.reason);
        assert!(rejected.reason.len() < 250, "{index}: {} bytes", rejected.reason.len());
    }
    assert_eq!(accepted.rejected.len(), wrong.count());
}

#[tokio::test]
async fn invalid_batch_is_rejected_with_a_reason() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let long = "x".repeat(65);
    for (batch_id, timestamp, updates, reason) in [
        ("", NOW_MS, 1, "1 to 64 visible"),
        ("a b", NOW_MS, 1, "1 to 64 visible"),
        (long.as_str(), NOW_MS, 1, "1 to 64 visible"),
        ("a", NOW_MS + DAY_MS, 1, "86400 seconds in the future"),
        ("a", NOW_MS - 2 * DAY_MS, 1, "172800 seconds in the past"),
        ("a", 0, 1, "seconds in the past"),
        ("a", u64::MAX, 1, "seconds in the future"),
        ("a", NOW_MS, 1_001, "(limit 1000)"),
    ] {
        let raw = serde_json::value::to_raw_value(&location("a", true)).expect("JSON");
        let batch =
            RawBatch { cluster: None, batch_id: batch_id.to_owned(), timestamp, updates: vec![raw; updates] };
        let error = directory.apply(&plant(), node(1), NOW_MS, batch).await.expect_err(reason);
        assert!(matches!(error, DirectoryError::Batch(_)), "{error:?}");
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert_eq!(directory.totals(&plant()).await.expect("totals").locations, 0);
}

#[tokio::test]
async fn duplicate_and_older_batches_change_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    send(&directory, 1, "a", NOW_MS, vec![location("film", true), used("film", 1.0)]).await;
    let again = send(&directory, 1, "a", NOW_MS, vec![used("film", 1.0)]).await;
    assert_eq!(again, Accepted { repeated: true, ..Accepted::default() });
    assert!(!send(&directory, 2, "a", NOW_MS, vec![location("film", true)]).await.repeated, "another node's");
    send(&directory, 1, "c", NOW_MS + 2, vec![location("film", false)]).await;
    send(&directory, 1, "b", NOW_MS + 1, vec![location("film", true)]).await;
    let found = block(&directory, "film", NOW_MS).await.expect("a block");
    assert_eq!(found.holders.iter().map(|holder| holder.node).collect::<Vec<_>>(), [node(2)]);
    assert_eq!(found.temperature, 1.0);
}

#[tokio::test]
async fn corrected_clock_does_not_undo_updates() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let size = |size| metadata("film", Metadata { size: Some(size), ..Metadata::default() });
    let apply = async |batch: &str, timestamp, now_ms, updates| {
        let batch = Batch { batch_id: batch.to_owned(), timestamp, updates };
        directory.apply(&plant(), node(1), now_ms, batch.into()).await.expect("accepted")
    };
    let film = async || block(&directory, "film", NOW_MS).await.expect("a block");

    // The node's clock is four minutes ahead, and is set right within a second.
    let early_ms = NOW_MS + 4 * 60_000;
    apply("ahead", early_ms, NOW_MS, vec![location("film", true), size(7)]).await;
    assert_eq!(film().await.holders[0].since_ms, NOW_MS);
    apply("right", NOW_MS + 900, NOW_MS + 1_000, vec![location("film", false), size(8)]).await;
    assert_eq!((film().await.holders.len(), film().await.metadata.unwrap().size), (0, Some(8)));
    // An attacker replays the first batch.
    assert!(apply("ahead", early_ms, early_ms, vec![location("film", true)]).await.repeated);

    // The server's clock was ahead too.
    apply("both", early_ms, early_ms, vec![location("film", true), size(9)]).await;
    apply("later", NOW_MS + 2_000, NOW_MS + 2_000, vec![location("film", false), size(10)]).await;
    assert_eq!((film().await.holders.len(), film().await.metadata.unwrap().size), (0, Some(10)));
}

#[tokio::test]
async fn a_large_node_is_forgotten_whole_and_a_large_block_expires_whole() {
    const BLOCKS: usize = 5_000;
    const HOLDERS: u16 = 2_100;
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    for batch in 0..BLOCKS / 1_000 {
        let blocks = (0..1_000).map(|block| location(&format!("{batch}/{block}"), true)).collect();
        send(&directory, 0, &batch.to_string(), NOW_MS, blocks).await;
    }
    let mut senders = tokio::task::JoinSet::new();
    for holder in 1..=HOLDERS {
        let directory = directory.clone();
        senders
            .spawn(async move { send(&directory, holder, "a", NOW_MS, vec![location("hot", true)]).await });
    }
    senders.join_all().await;
    let totals = directory.totals(&plant()).await.expect("totals");
    assert_eq!((totals.blocks, totals.locations), (BLOCKS as u64 + 1, BLOCKS as u64 + u64::from(HOLDERS)));

    assert_eq!(directory.forget(&plant(), node(0)).await.expect("forgotten"), BLOCKS as u64);
    assert_eq!(directory.forget(&plant(), node(0)).await.expect("forgotten"), 0);
    let ends = Metadata { expires: Some(NOW_MS + HOUR_MS), ..Metadata::default() };
    send(&directory, 1, "b", NOW_MS, vec![metadata("hot", ends)]).await;
    assert!(block(&directory, "hot", NOW_MS + HOUR_MS - 1).await.is_some());
    assert_eq!(block(&directory, "hot", NOW_MS + HOUR_MS).await, None);
    directory.tidy(NOW_MS + HOUR_MS + 1).await.expect("tidied");
    let totals = directory.totals(&plant()).await.expect("totals");
    assert_eq!((totals.blocks, totals.locations), (0, 0));
}

/// The remains of a block do not count when the same nodes get it again.
#[tokio::test]
async fn a_block_that_many_nodes_have_left_can_come_back() {
    const HOLDERS: u16 = 12;
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let holders =
        async |now_ms| block(&directory, "hot", now_ms).await.map_or(0, |block| block.holders.len());
    for (batch, day, held) in [("a", 0, true), ("b", 0, false), ("c", 2, true)] {
        let now_ms = NOW_MS + day * DAY_MS;
        directory.tidy(now_ms).await.expect("tidied");
        for holder in 1..=HOLDERS {
            send(&directory, holder, batch, now_ms, vec![location("hot", held)]).await;
        }
        assert_eq!(holders(now_ms).await, if held { usize::from(HOLDERS) } else { 0 }, "{batch}");
    }
    for left in (0..HOLDERS).rev() {
        assert_eq!(directory.forget(&plant(), node(left + 1)).await.expect("forgotten"), 1);
        assert_eq!(holders(NOW_MS + 2 * DAY_MS).await, usize::from(left));
    }
}

#[tokio::test]
async fn changed_redundancy_rebuilds_the_under_replicated_index() {
    let folder = tempfile::tempdir().expect("a folder");
    for (redundancy, expected) in [(1, vec![]), (2, vec!["one"]), (3, vec!["one", "two"]), (1, vec![])] {
        let settings = Settings { redundancy, ..Settings::default() };
        let directory = Directory::open(folder.path(), settings).expect("a directory");
        send(&directory, 1, "a", NOW_MS, vec![location("one", true), location("two", true)]).await;
        send(&directory, 2, "a", NOW_MS, vec![location("two", true)]).await;
        let present = BTreeSet::from([node(1), node(2)]);
        let missing = directory.missing(&plant(), present, None, 10).await.expect("a list");
        let mut missing: Vec<_> = missing.into_iter().map(|missing| missing.id).collect();
        missing.sort();
        assert_eq!(missing, expected.into_iter().map(id).collect::<Vec<_>>(), "redundancy {redundancy}");
    }
}

#[tokio::test]
async fn returning_node_learns_the_differences() {
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let held = vec![location("film", true), location("old", true), location("song", true)];
    send(&directory, 1, "a", NOW_MS, held).await;
    send(&directory, 1, "b", NOW_MS + 1, vec![location("song", false)]).await;
    send(&directory, 2, "a", NOW_MS, vec![location("new", true), location("other", true)]).await;
    let hash = |name| BlockHash::from(block_key(&plant(), &id(name)));
    let question = Comparison::new(vec![hash("film"), hash("new")]).question().expect("a question");
    let differences =
        SyncResponse { known: 2, too_many: None, announce: vec![hash("new")], withdraw: vec![id("old")] };
    for (asker, expect) in [(1, differences), (3, SyncResponse::default())] {
        let answer = directory.compare(&plant(), node(asker), question.clone()).await.expect("an answer");
        assert_eq!(answer, expect, "node {asker}");
    }
}

#[tokio::test]
async fn folder_cannot_be_opened_twice() {
    let folder = tempfile::tempdir().expect("a folder");
    let _first = open(folder.path());
    let second = Directory::open(folder.path(), Settings::default()).err().expect("refused");
    assert!(matches!(second, DirectoryError::InUse { .. }), "{second:?}");
}

/// The reports exceed one group commit, so later ones are prepared while earlier ones are written.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_report_the_same_blocks_at_once_all_hold_them() {
    const NODES: u16 = 24;
    const BLOCKS: usize = 1_000;
    let folder = tempfile::tempdir().expect("a folder");
    let directory = open(folder.path());
    let mut reports = tokio::task::JoinSet::new();
    for number in 0..NODES {
        let directory = directory.clone();
        reports.spawn(async move {
            let updates = (0..BLOCKS).map(|block| location(&format!("films/{block}"), true)).collect();
            assert_eq!(send(&directory, number, "a", NOW_MS, updates).await.accepted, BLOCKS);
        });
    }
    reports.join_all().await;
    for film in 0..BLOCKS {
        let found = block(&directory, &format!("films/{film}"), NOW_MS).await.expect("a block");
        assert_eq!(found.holders.len(), usize::from(NODES), "films/{film}");
    }
    let totals = directory.totals(&plant()).await.expect("totals");
    assert_eq!((totals.blocks, totals.locations), (BLOCKS as u64, BLOCKS as u64 * u64::from(NODES)));
}
