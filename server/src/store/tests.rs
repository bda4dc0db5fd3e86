//! Tests of the writer, on a real database.

use sqlx::Row;
use tempfile::TempDir;

use super::*;

use meetpoint_test_support::small_disk::{fill, on_a_small_disk};

async fn store() -> (Store, Ended, TaskTracker, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let tasks = TaskTracker::new();
    let (store, ended) = Store::open(&dir.path().join("t.db"), &tasks, None).await.unwrap();
    run(&store, "CREATE TABLE t (n INTEGER PRIMARY KEY, filler BLOB)").await.unwrap();
    (store, ended, tasks, dir)
}

async fn run(store: &Store, sql: &'static str) -> Result<(), StoreError> {
    store
        .write(move |tx| {
            Box::pin(async move {
                sqlx::query(sql).execute(&mut **tx).await?;
                Ok(())
            })
        })
        .await
}

async fn insert(store: &Store, n: i64, then_fail: bool) -> Result<(), StoreError> {
    store
        .write(move |tx| {
            Box::pin(async move {
                sqlx::query("INSERT INTO t (n) VALUES (?)").bind(n).execute(&mut **tx).await?;
                if then_fail { Err(StoreError::Missing("on purpose")) } else { Ok(()) }
            })
        })
        .await
}

async fn numbers(store: &Store) -> Vec<i64> {
    let rows = sqlx::query("SELECT n FROM t ORDER BY n").fetch_all(store.reads()).await.unwrap();
    rows.iter().map(|row| row.get(0)).collect()
}

#[tokio::test]
async fn a_failed_use_case_is_undone_alone() {
    let (store, ..) = store().await;
    let writes = (0..200).map(|n| insert(&store, n, n % 3 == 0));
    let outcomes = futures_util::future::join_all(writes).await;
    for (n, outcome) in outcomes.iter().enumerate() {
        assert_eq!(outcome.is_err(), n % 3 == 0, "{n}");
    }
    let expect: Vec<i64> = (0..200).filter(|n| n % 3 != 0).collect();
    assert_eq!(numbers(&store).await, expect);
    // A constraint is a use case's own failure too.
    assert!(matches!(insert(&store, 1, false).await, Err(StoreError::Database(_))));
    insert(&store, 1000, false).await.unwrap();
}

#[tokio::test]
async fn posted_writes_keep_their_order() {
    let (store, ..) = store().await;
    for n in 0..500_i64 {
        store.post::<(), StoreError, _>(move |tx| {
            Box::pin(async move {
                let last: Option<i64> =
                    sqlx::query_scalar("SELECT max(n) FROM t").fetch_one(&mut **tx).await?;
                assert_eq!(last.unwrap_or(-1), n - 1);
                sqlx::query("INSERT INTO t (n) VALUES (?)").bind(n).execute(&mut **tx).await?;
                Ok(())
            })
        });
    }
    insert(&store, 500, false).await.unwrap();
    assert_eq!(numbers(&store).await.len(), 501);
}

#[tokio::test]
async fn full_disk_is_reported_and_writes_resume() {
    let (store, ..) = store().await;
    insert(&store, 1, false).await.unwrap();
    // The file can't grow from now on, so SQLite fails as it does on a full disk.
    run(&store, "PRAGMA max_page_count = 1").await.unwrap();
    let big = "INSERT INTO t (filler) VALUES (zeroblob(1000000))";
    assert!(matches!(run(&store, big).await, Err(StoreError::Full)));
    assert_eq!(numbers(&store).await, [1], "reads go on");
    run(&store, "PRAGMA max_page_count = 100000").await.unwrap();
    run(&store, big).await.unwrap();
}

/// The outcome of writes on a disk that is filled and then freed again.
#[derive(Debug)]
struct Filled {
    /// The writes that were acknowledged.
    acknowledged: Vec<i64>,
    stored: Vec<i64>,
    refused: Option<StoreError>,
    /// The outcome of a write after the disk was freed.
    after: Result<(), StoreError>,
}

async fn filled(disk: &Path) -> Filled {
    let (path, filler) = (disk.join("t.db"), disk.join("filler"));
    let (store, ended) = Store::open(&path, &TaskTracker::new(), None).await.unwrap();
    run(&store, "CREATE TABLE t (n INTEGER PRIMARY KEY)").await.unwrap();
    fill(&filler);
    let (mut acknowledged, mut refused) = (Vec::new(), None);
    for n in 0..100 {
        match insert(&store, n, false).await {
            Ok(()) => acknowledged.push(n),
            Err(error) => refused = refused.or(Some(error)),
        }
    }
    assert!(numbers(&store).await.len() < 100, "reads go on, and the disk is full");
    std::fs::remove_file(&filler).unwrap();
    let after = insert(&store, 1000, false).await;
    store.close().await;
    ended.await.unwrap();
    let (again, ..) = Store::open(&path, &TaskTracker::new(), None).await.unwrap();
    let mut stored = numbers(&again).await;
    stored.retain(|n| *n < 1000);
    Filled { acknowledged, stored, refused, after }
}

/// No acknowledged write is lost when another program fills the disk.
#[test]
fn a_full_disk_loses_nothing_and_is_recovered_from() {
    let dir = tempfile::tempdir().unwrap();
    on_a_small_disk(dir.path(), || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let Filled { acknowledged, stored, refused, after } = runtime.block_on(filled(dir.path()));
        assert!(after.is_ok(), "{after:?}");
        assert_eq!(acknowledged, stored);
        assert!(matches!(refused, Some(StoreError::Full)), "{refused:?}");
    });
}

#[tokio::test]
async fn failed_batch_fails_all_its_writes_and_the_writer_continues() {
    let (store, ..) = store().await;
    // This use case ends the writer's transaction.
    let sabotage = run(&store, "ROLLBACK");
    let (lost, broken, after) = tokio::join!(insert(&store, 1, false), sabotage, insert(&store, 2, false));
    assert!(broken.is_err(), "{broken:?}");
    // The first may have come with the batch before, and the third with the next: what was acknowledged
    // is there, and nothing else.
    let outcomes = [(1, lost), (2, after)];
    let acknowledged = outcomes.into_iter().filter(|(_, outcome)| outcome.is_ok()).map(|(number, _)| number);
    assert_eq!(numbers(&store).await, acknowledged.collect::<Vec<i64>>());
    insert(&store, 3, false).await.unwrap();
}

/// A use case that was refused because of another one learns that both were undone.
#[tokio::test]
async fn conflict_with_a_rolled_back_write_is_not_reported() {
    let (store, ..) = store().await;
    let duplicate = insert(&store, 1, false);
    let (first, duplicate, broken) =
        tokio::join!(insert(&store, 1, false), duplicate, run(&store, "ROLLBACK"));
    assert!(broken.is_err(), "{broken:?}");
    let is_refused =
        matches!(&duplicate, Err(StoreError::Database(error)) if error.to_string().contains("UNIQUE"));
    assert_eq!(is_refused, first.is_ok(), "{first:?} {duplicate:?}");
    assert_eq!(numbers(&store).await.is_empty(), first.is_err());
}

#[tokio::test]
async fn writer_checkpoints_and_ends_when_the_last_store_is_dropped() {
    let (store, ended, tasks, dir) = store().await;
    insert(&store, 1, false).await.unwrap();
    store.clone().close().await;
    drop(store);
    ended.await.unwrap();
    tasks.close();
    tasks.wait().await;
    assert_eq!(std::fs::metadata(dir.path().join("t.db-wal")).map_or(0, |meta| meta.len()), 0);
    let (again, ..) = Store::open(&dir.path().join("t.db"), &TaskTracker::new(), None).await.unwrap();
    assert_eq!(numbers(&again).await, [1]);
    let check: String = sqlx::query_scalar("PRAGMA integrity_check").fetch_one(again.reads()).await.unwrap();
    assert_eq!(check, "ok");
}

#[tokio::test]
async fn writer_uses_durable_settings_and_readers_are_read_only() {
    let (store, ..) = store().await;
    let settings = store.write(|tx| {
        Box::pin(async move {
            let journal: String = sqlx::query_scalar("PRAGMA journal_mode").fetch_one(&mut **tx).await?;
            let synchronous: i64 = sqlx::query_scalar("PRAGMA synchronous").fetch_one(&mut **tx).await?;
            let foreign_keys: i64 = sqlx::query_scalar("PRAGMA foreign_keys").fetch_one(&mut **tx).await?;
            let fullfsync: i64 = sqlx::query_scalar("PRAGMA fullfsync").fetch_one(&mut **tx).await?;
            Ok::<_, StoreError>((journal, synchronous, foreign_keys, fullfsync))
        })
    });
    assert_eq!(settings.await.unwrap(), ("wal".to_owned(), 2, 1, 1));
    let write = sqlx::query("DELETE FROM t").execute(store.reads()).await;
    assert!(write.is_err(), "readers can't write");
}

/// The files grow as they do during a backup with many writes, and shrink as after the removal of most nodes.
#[tokio::test]
async fn wal_and_registry_shrink_after_growth() {
    let (store, ended, tasks, dir) = store().await;
    let len = |name: &str| dir.path().join(name).metadata().unwrap().len();
    let limit = space::WAL_LIMIT_BYTES.parse::<u64>().unwrap();
    let mut reader = store.reads().begin().await.unwrap();
    sqlx::query("SELECT n FROM t").fetch_all(&mut *reader).await.unwrap();
    run(&store, "INSERT INTO t (n, filler) VALUES (1, zeroblob(20000000)), (2, zeroblob(1000))")
        .await
        .unwrap();
    assert!(len("t.db-wal") > limit);
    reader.rollback().await.unwrap();
    // The first write moves the log's pages to the registry's file, and the next one restarts the log.
    for n in 3..6 {
        insert(&store, n, false).await.unwrap();
    }
    assert!(len("t.db-wal") <= limit, "{}", len("t.db-wal"));

    run(&store, "DELETE FROM t WHERE n = 1").await.unwrap();
    store.close().await;
    ended.await.unwrap();
    assert!(len("t.db") > limit);
    let (store, ended) = Store::open(&dir.path().join("t.db"), &tasks, None).await.unwrap();
    assert_eq!(numbers(&store).await, [2, 3, 4, 5]);
    store.close().await;
    ended.await.unwrap();
    assert!(len("t.db") < limit);
}

#[tokio::test]
async fn writers_keep_statement_journals_in_memory_also_after_a_vacuum() {
    const MEMORY: i64 = 2;
    let temp_store = || sqlx::query_scalar::<_, i64>("PRAGMA temp_store");
    let (store, _ended, _tasks, dir) = store().await;
    let of_writer = store.write(move |tx| {
        Box::pin(async move { Ok::<_, StoreError>(temp_store().fetch_one(&mut **tx).await?) })
    });
    assert_eq!(of_writer.await.unwrap(), MEMORY);
    let mut follower = replica::open(&dir.path().join("follower.db")).await.unwrap();
    assert_eq!(temp_store().fetch_one(&mut follower).await.unwrap(), MEMORY);
    let waste = "CREATE TABLE waste AS SELECT zeroblob(20000000); DROP TABLE waste";
    sqlx::query(waste).execute(&mut follower).await.unwrap();
    space::shrink(&mut follower).await;
    let free: i64 = sqlx::query_scalar("PRAGMA freelist_count").fetch_one(&mut follower).await.unwrap();
    assert_eq!((free, temp_store().fetch_one(&mut follower).await.unwrap()), (0, MEMORY));
}
