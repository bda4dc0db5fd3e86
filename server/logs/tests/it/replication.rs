//! No acknowledged entry is lost or moved, whichever server is killed, replaced or rolled back.

use std::collections::BTreeMap;
use std::time::Duration;

use meetpoint_logs::{ChangeError, Logs, Replica};
use meetpoint_proto::logs::{Append, Change, Operation, Outcome, Refusal, Reply, Settings};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::rig::{
    LOG, OPERATOR, STEP_TIMEOUT, Service, Session, append, change, copy_folder, create, entries,
};

async fn texts(logs: &Logs) -> Vec<String> {
    entries(logs).await.iter().map(|entry| String::from_utf8_lossy(&entry.payload).into_owned()).collect()
}

/// Appends until that fails, and reports each acknowledged entry.
async fn write(logs: Logs, prefix: String, acknowledged: mpsc::UnboundedSender<(u64, String)>) {
    for text in (0..).map(|count| format!("{prefix}-{count}")) {
        let Ok(Outcome::Appended { number, .. }) = logs.change(&OPERATOR, append(&text)).await else {
            return;
        };
        acknowledged.send((number, text)).unwrap();
    }
}

/// Each round elects another server while the writers of all earlier leaders go on, and may kill a server in the middle of a batch.
#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_entries_outlive_changes_of_the_leader() {
    let (service, mut random) = (Service::of(&[0, 1, 2]), ChaCha8Rng::seed_from_u64(1));
    let (sender, mut acknowledgements) = mpsc::unbounded_channel();
    let (mut logs, mut writers, mut leader) = (service.elect(0), JoinSet::new(), 0);
    change(&logs, create(Settings::default())).await;
    for round in 0..20 {
        change(&logs, append(&format!("round {round}"))).await;
        for writer in 0..3 {
            writers.spawn(write(logs.clone(), format!("{round}-{writer}"), sender.clone()));
        }
        sleep(Duration::from_micros(random.next_u64() % 20_000)).await;
        let next = (leader + 1 + random.next_u64() % 2) % 3;
        let victim = random.next_u64() % 4;
        if victim < 3 {
            service.kill(victim).await;
            service.start(victim);
        }
        (leader, logs) = (next, service.elect(next));
    }
    change(&logs, append("the end")).await;
    writers.shutdown().await;
    let stored = entries(&logs).await;
    assert!(stored.iter().map(|entry| entry.number).eq(1..=stored.len() as u64), "numbers have no gaps");
    let by_text: BTreeMap<_, _> = stored.iter().map(|entry| (entry.payload.clone(), entry.number)).collect();
    assert_eq!(by_text.len(), stored.len(), "no entry is there twice");
    assert!(acknowledgements.len() > 1);
    while let Ok((number, text)) = acknowledgements.try_recv() {
        assert_eq!(by_text.get(text.as_bytes()), Some(&number), "{text}");
    }
}

/// Servers 0 and 1 have the entry. Then 0 is rolled back and leads again, while 1 is slow to answer: 0 and 2 are a majority without it.
#[tokio::test(flavor = "multi_thread")]
async fn leader_with_a_rolled_back_disk_waits_for_the_server_that_has_more() {
    let service = Service::of(&[0, 1, 2]);
    // An empty copy counts for no majority, so each follower has to acknowledge a change.
    service.kill(1).await;
    let logs = service.elect(0);
    change(&logs, create(Settings::default())).await;
    service.start(1);
    service.kill(2).await;
    change(&logs, append("before")).await;
    service.kill(0).await;
    copy_folder(&service.folder(0), &service.folder(9));
    service.start(0);
    change(&service.elect(0), append("only on two disks")).await;
    service.kill(0).await;
    service.kill(1).await;
    copy_folder(&service.folder(9), &service.folder(0));
    [0, 2].into_iter().for_each(|server| service.start(server));
    let logs = service.elect(0);
    sleep(Duration::from_millis(100)).await;
    service.start(1);
    change(&logs, append("afterwards")).await;
    assert_eq!(texts(&logs).await, ["before", "only on two disks", "afterwards"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_that_have_lost_their_copies_wait_for_the_one_that_has_it() {
    let service = Service::of(&[0, 1, 2]);
    let logs = service.elect(0);
    change(&logs, create(Settings::default())).await;
    change(&logs, append("before")).await;
    for server in [0, 1, 2] {
        service.kill(server).await;
    }
    for server in [1, 2] {
        std::fs::create_dir_all(service.folder(server)).unwrap();
        std::fs::remove_dir_all(service.folder(server)).unwrap();
        service.start(server);
    }
    let logs = service.elect(1);
    let refusal = async || logs.change(&OPERATOR, create(Settings::default())).await.unwrap_err().to_string();
    // The first refusals come while the leader still waits for promises.
    let named = async { while !refusal().await.contains("its copy of the logs is empty") {} };
    timeout(STEP_TIMEOUT, named).await.expect("the refusal names the cause");
    service.start(0);
    change(&logs, append("afterwards")).await;
    assert_eq!(texts(&logs).await, ["before", "afterwards"]);
}

/// A single server has no journal, so the others begin with a copy.
#[tokio::test(flavor = "multi_thread")]
async fn logs_of_a_single_server_move_to_servers_that_join() {
    let service = Service::of(&[0]);
    service.start_as(0, Replica::single(&service.folder(0)));
    let logs = service.elect(0);
    change(&logs, create(Settings::default())).await;
    let large = Change::Append {
        log: LOG.to_owned(),
        entry: Append { payload: vec![b'x'; 1 << 20].into(), ..Append::default() },
    };
    for entry in [append("first"), large.clone(), large] {
        change(&logs, entry).await;
    }
    service.kill(0).await;
    [1, 2].into_iter().for_each(|server| service.start(server));
    service.set_voters(&[0, 1, 2]);
    let early = service.elect(1);
    let refused = early.change(&OPERATOR, create(Settings::default())).await;
    assert!(
        matches!(refused, Err(ChangeError::Refused(Refusal::Unavailable(_)))),
        "two empty servers begin nothing: {refused:?}"
    );

    service.start(0);
    change(&early, append("second")).await;
    assert_eq!(service.holders(), [0, 1, 2]);
    service.kill(0).await;
    let logs = service.elect(2);
    assert_eq!(change(&logs, append("first")).await, Outcome::Appended { number: 1, is_repeat: true });
    assert_eq!(texts(&logs).await.iter().map(String::len).collect::<Vec<_>>(), [5, 1 << 20, 1 << 20, 6]);
}

#[tokio::test(flavor = "multi_thread")]
async fn request_that_is_repeated_at_the_next_leader_counts_once() {
    let service = Service::of(&[0, 1, 2]);
    let logs = service.elect(0);
    change(&logs, create(Settings::default())).await;
    let ask = || {
        let entry = Append { expected: Some(1), ..Append::default() };
        Operation::Change { change: Change::Append { log: LOG.to_owned(), entry }, oldest_open: 1 }
    };
    let first = Ok(Reply::Changed(Outcome::Appended { number: 1, is_repeat: false }));
    assert_eq!(Session::open(&logs, 7).ask(1, ask()).await, first);
    service.kill(0).await;
    let logs = service.elect(1);
    change(&logs, append("between")).await;
    assert_eq!(Session::open(&logs, 7).ask(1, ask()).await, first);
    assert_eq!(
        Session::open(&logs, 8).ask(1, ask()).await,
        Err(Refusal::Conflict { next: 3 }),
        "another writer"
    );
}
