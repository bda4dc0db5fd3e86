//! The logs as a replicated store: commands and snapshots give equal copies.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use meetpoint_logs::{Logs, Replica};
use meetpoint_proto::logs::{Append, Change, Operation, Outcome, Refusal, Reply, Settings};
use meetpoint_raft_types::{Replication, Store as _};
use tokio::sync::mpsc;

use crate::rig::{LOG, Session, append, change, create, entries, lead};

/// A group that applies each command to all copies.
struct Copies(Vec<Replica>);

impl Replication for Copies {
    fn lead(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async { Ok(()) })
    }

    fn propose(&self, command: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async move {
            let mut outcomes = Vec::new();
            for copy in &self.0 {
                outcomes.push(copy.apply(b"position".to_vec(), command.clone()).await?);
            }
            outcomes.dedup();
            assert_eq!(outcomes.len(), 1, "all copies decide the same");
            Ok(outcomes.remove(0))
        })
    }

    fn catch_up(&self) -> BoxFuture<'_, io::Result<()>> {
        self.lead()
    }

    fn age(&self) -> Option<Duration> {
        None
    }
}

fn two_copies() -> (tempfile::TempDir, [Replica; 2]) {
    let folder = tempfile::tempdir().unwrap();
    let copies = ["a", "b"].map(|name| Replica::new(&folder.path().join(name)));
    (folder, copies)
}

fn leader_of(copies: &[Replica]) -> Logs {
    lead(copies[0].clone(), Some(Arc::new(Copies(copies.to_vec()))))
}

fn large() -> Change {
    Change::Append {
        log: LOG.to_owned(),
        entry: Append { payload: vec![b'x'; 1 << 20].into(), ..Append::default() },
    }
}

/// Copies up to this many parts.
async fn copy(from: &Replica, to: &Replica, count: usize) -> io::Result<()> {
    let (sender, mut exported) = mpsc::channel(100);
    from.export(sender).await.unwrap();
    let (sender, parts) = mpsc::channel(100);
    std::iter::from_fn(|| exported.try_recv().ok())
        .take(count)
        .for_each(move |part| sender.try_send(part).unwrap());
    to.import(parts).await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_whole_snapshot_replaces_a_copy() {
    let (_folder, [first, second]) = two_copies();
    let logs = leader_of(std::slice::from_ref(&first));
    for each in [create(Settings::default()), append("first"), large(), large()] {
        change(&logs, each).await;
    }
    let other = lead(second.clone(), None);
    change(&other, create(Settings::default())).await;
    change(&other, append("its own")).await;

    copy(&first, &second, 3).await.unwrap_err();
    assert_eq!(entries(&other).await[0].payload, "its own");
    copy(&first, &second, usize::MAX).await.unwrap();
    assert_eq!(entries(&other).await, entries(&logs).await);
    assert_eq!(second.state().await.unwrap(), first.state().await.unwrap());
    assert_eq!(change(&other, append("first")).await, Outcome::Appended { number: 1, is_repeat: true });
}

#[tokio::test(flavor = "multi_thread")]
async fn request_that_is_repeated_at_the_next_leader_counts_once() {
    let (_folder, copies) = two_copies();
    let logs = leader_of(&copies);
    change(&logs, create(Settings::default())).await;
    let ask = || {
        let entry = Append { expected: Some(1), ..Append::default() };
        Operation::Change { change: Change::Append { log: LOG.to_owned(), entry }, oldest_open: 1 }
    };
    let first = Ok(Reply::Changed(Outcome::Appended { number: 1, is_repeat: false }));
    assert_eq!(Session::open(&logs, 7).ask(1, ask()).await, first);

    let logs = leader_of(&copies[1..]);
    change(&logs, append("between")).await;
    assert_eq!(Session::open(&logs, 7).ask(1, ask()).await, first);
    assert_eq!(
        Session::open(&logs, 8).ask(1, ask()).await,
        Err(Refusal::Conflict { next: 3 }),
        "another writer"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_is_read_although_its_file_opens_no_longer() {
    let (folder, copies) = two_copies();
    let logs = leader_of(&copies);
    change(&logs, create(Settings::default())).await;
    change(&logs, append("first")).await;
    std::fs::rename(folder.path().join("b"), folder.path().join("moved")).unwrap();
    let following = Logs::following(copies[1].clone(), Arc::new(Copies(Vec::new())));
    assert_eq!(entries(&following).await[0].payload, "first");
}
