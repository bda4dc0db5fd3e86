//! A server's disk stalls for longer than the election timeout, but not long enough to count as hung.

use std::time::Duration;

use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _};
use tokio::task::block_in_place;

use super::Servers;

const STALL: Duration = Duration::from_secs(2);

/// Holding the write lock of a server's Raft log delays its appends as a stalled disk does.
#[tokio::test(flavor = "multi_thread")]
async fn a_short_stall_of_the_leader_causes_no_election_and_no_failed_write() {
    let mut servers = Servers::bootstrap();
    servers.join(1);
    servers.join(2);
    servers.until(|list| list.iter().all(|server| server["behind"] == 0));
    let elections = || {
        let logs = servers.logs();
        ["became the leader", "no longer the leader"].map(|line| logs.matches(line).count())
    };
    let before = elections();

    let options = SqliteConnectOptions::new().filename(servers.data(0).join("raft/log.db"));
    let mut log = options.connect().await.expect("the Raft log");
    sqlx::query("BEGIN IMMEDIATE").execute(&mut log).await.expect("the write lock");
    let stall = tokio::spawn(async move {
        tokio::time::sleep(STALL).await;
        log.close().await
    });
    let created = block_in_place(|| servers.operate(&servers.running[1], &["tokens", "create"]));
    stall.await.expect("no panic").expect("the lock is released");

    assert!(created.is_some(), "{}", servers.logs());
    assert_eq!(elections(), before, "{}", servers.logs());
}
