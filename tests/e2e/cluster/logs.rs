//! Logs and their groups, at one real server.

use std::time::Duration;

use futures_util::future::try_join_all;
use meetpoint_cluster::Cluster;
use meetpoint_cluster::logs::{
    Group, GroupSettings, Job, Limit, Log, LogError, LogInfo, MAX_PAYLOAD_LEN, NewEntry, Refusal, Settings,
    Start,
};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::port::free_port;
use tokio::time::{sleep, timeout};

use super::common::{start, start_at};

async fn member(flags: &[&str]) -> (Cluster, Server, tempfile::TempDir) {
    let folder = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback_at(free_port(), folder.path(), flags);
    (start(&server, "anna").await, server, folder)
}

async fn numbers(log: &Log) -> Vec<u64> {
    let (mut reader, mut numbers) = (log.read_from(0).await.expect("a reader"), Vec::new());
    loop {
        match reader.try_next().await {
            Ok(Some(entry)) => numbers.push(entry.number),
            Ok(None) => return numbers,
            Err(error) => assert!(matches!(error, LogError::Missed { .. }), "{error}"),
        }
    }
}

async fn next(group: &mut Group) -> Job {
    timeout(STEP_TIMEOUT, group.next()).await.expect("in time").expect("a job")
}

async fn until(log: &Log, is_expected: impl Fn(&LogInfo) -> bool) {
    let expected = async {
        while !is_expected(&log.info().await.expect("the log")) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    if timeout(STEP_TIMEOUT, expected).await.is_err() {
        panic!("{:?}", log.info().await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_members_read_one_order_without_gaps() {
    let (anna, server, _folder) = member(&[]).await;
    let ben = start(&server, "ben").await;
    let (hers, his) = tokio::try_join!(anna.log("orders"), ben.log("Orders")).expect("one log");
    let mut live = his.read_new().await.expect("a reader");
    let write = async |log: &Log, name: &str| {
        let mut receipts = Vec::new();
        for count in 0..1_500 {
            receipts.push(log.enqueue(format!("{name} {count}")).await.expect("room"));
        }
        try_join_all(receipts).await.expect("all are stored")
    };
    let (of_anna, of_ben) = tokio::join!(write(&hers, "anna"), write(&his, "ben"));
    assert!([&of_anna, &of_ben].iter().all(|appended| appended.is_sorted_by_key(|appended| appended.number)));
    let mut late = hers.read_from(1).await.expect("a reader");
    for number in 1..=3_000 {
        let (entry, again) = tokio::try_join!(live.next(), late.next()).expect("an entry");
        let place = |appended: &[_], name| {
            let at = appended
                .binary_search_by_key(&number, |appended: &meetpoint_cluster::logs::Appended| {
                    appended.number
                });
            at.ok().map(|count| format!("{name} {count}"))
        };
        assert_eq!(
            Some(String::from_utf8_lossy(&entry.payload).into_owned()),
            place(&of_anna, "anna").or_else(|| place(&of_ben, "ben"))
        );
        assert_eq!((entry.number, &entry), (number, &again));
    }
    assert_eq!(late.try_next().await, Ok(None));
    let concurrent = try_join_all((0..1_500).map(|_| hers.append(""))).await.expect("all are stored");
    assert!(concurrent.is_sorted(), "appends keep the order in which they began");
    assert_eq!(ben.logs().list().await.expect("a list").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_appends_take_no_number() {
    let (anna, _server, _folder) = member(&["--logs-quota", "1.5M"]).await;
    let log = anna.log("orders").await.expect("a log");
    assert_eq!(log.append(NewEntry::new("a").id("7").expect(1)).await, Ok(1));
    let repeated =
        log.enqueue(NewEntry::new("b").id("7").expect(1)).await.expect("room").await.expect("its number");
    assert_eq!((repeated.number, repeated.is_repeat), (1, true));
    assert_eq!(log.append(vec![0; MAX_PAYLOAD_LEN]).await, Ok(2));
    for (entry, refusal) in [
        (NewEntry::new("c").expect(2), Refusal::Conflict { next: 3 }),
        (NewEntry::new(vec![0; MAX_PAYLOAD_LEN + 1]), Refusal::TooLong { len: MAX_PAYLOAD_LEN as u64 + 1 }),
        (NewEntry::new(vec![0; MAX_PAYLOAD_LEN]), Refusal::Full(Limit::Cluster(1_500_000))),
    ] {
        assert_eq!(log.append(entry).await, Err(refusal.into()));
    }
    assert_eq!(log.append("").await, Ok(3));
    assert_eq!(log.read_from(5).await.map(drop), Err(Refusal::BeyondEnd { next: 4 }.into()));
    assert!(anna.log("my orders").await.is_err_and(|error| error.to_string().contains("position 3")));

    let mut reader = log.read_new().await.expect("a reader");
    log.clone().delete().await.expect("it is deleted");
    assert_eq!(log.append("d").await, Err(Refusal::NoLog("orders".to_owned()).into()));
    let log = anna.log("orders").await.expect("a new log");
    assert_eq!(
        log.append(NewEntry::new(vec![0; MAX_PAYLOAD_LEN]).id("7")).await,
        Ok(1),
        "space and ids are free again"
    );
    assert_eq!(reader.next().await, Err(Refusal::Replaced.into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_removes_entries_and_tells_who_has_missed_them() {
    let (anna, _server, _folder) = member(&[]).await;
    let filled = async |name: &str, settings: Settings| {
        let log = anna.log_with(name, settings).await.expect("a log");
        for key in ["a", "b", "a", "c"] {
            let _ = log.append(NewEntry::new("1234567").key(key)).await;
        }
        log
    };
    let small = filled("small", Settings::default().max_bytes(80)).await;
    let mut reader = small.read_from(1).await.expect("a reader");
    assert_eq!(reader.next().await, Err(LogError::Missed { first: 1, last: 2 }));
    assert_eq!(reader.next().await.map(|entry| entry.number), Ok(3));

    let strict = filled("strict", Settings::default().max_bytes(80).refuse_when_full()).await;
    assert_eq!(
        (strict.append("x").await, numbers(&strict).await),
        (Err(Refusal::Full(Limit::Log(80)).into()), vec![1, 2])
    );

    let compacted = filled("compacted", Settings::default().compacted()).await;
    let mut reader = compacted.read_from(1).await.expect("a reader");
    assert_eq!(reader.next().await.map(|entry| entry.number), Ok(2), "a replaced entry is not missed");

    let queue = filled("queue", Settings::default().until_read()).await;
    let (mut quick, _slow) = tokio::try_join!(queue.group("quick"), queue.group("slow")).expect("groups");
    next(&mut quick).await.ack().await.expect("stored");
    assert_eq!(numbers(&queue).await, [1, 2, 3, 4]);
    queue.delete_group("slow").await.expect("deleted");
    until(&queue, |info| info.first == Some(2)).await;

    queue.configure(Settings::default().max_age(Duration::from_millis(1))).await.expect("new settings");
    until(&queue, |info| {
        (info.entries, info.last, info.groups[0].behind, info.groups[0].missed) == (0, 4, 0, 3)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_entry_becomes_a_dead_letter_and_holds_up_no_other() {
    let (anna, _server, _folder) = member(&[]).await;
    let log = anna.log("orders").await.expect("a log");
    log.append("before the group").await.expect("stored");
    let settings = GroupSettings::default().start(Start::New).retry_delay(Duration::from_millis(1));
    let mut group = log.group_with("billing", settings.clone()).await.expect("a group");
    log.append("poison").await.expect("stored");
    next(&mut group).await.retry_after(Duration::ZERO).await.expect("put off");
    drop(next(&mut group).await);
    for failures in 1..5 {
        let job = next(&mut group).await;
        assert_eq!((job.number, job.failures()), (2, failures));
        job.fail("no such product").await.expect("stored");
    }
    log.append("good").await.expect("stored");
    let job = next(&mut group).await;
    assert_eq!(job.number, 3);
    job.ack().await.expect("stored");
    let dead_letters = log.dead_letters("Billing").await.expect("a list");
    assert_eq!(
        dead_letters.iter().map(|letter| (letter.number, letter.reason.as_str())).collect::<Vec<_>>(),
        [(2, "no such product")]
    );
    #[expect(deprecated, reason = "released programs use these names")]
    let by_former_name: Vec<meetpoint_cluster::logs::Aside> = log.aside("billing").await.expect("a list");
    assert_eq!(by_former_name, dead_letters);

    // The newest reader's settings hold.
    let mut impatient =
        log.group_with("billing", settings.timeout(Duration::from_millis(1))).await.expect("a group");
    log.retry("billing", Some(2)).await.expect("it is retried");
    let _stuck = next(&mut impatient).await;
    let job = next(&mut group).await;
    assert_eq!((job.number, job.failures()), (2, 1));
    log.delete_group("billing").await.expect("deleted");
    assert_eq!(group.next().await.map(drop), Err(Refusal::NoGroup("billing".to_owned()).into()));
}

/// Runs a reader in a runtime of its own that takes two jobs and is then never polled again, like a process that is stopped.
fn frozen_reader(url: &str, token: &str) -> impl Send + use<> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let held = runtime.block_on(async {
        let ben = start_at(url, token, "ben").await;
        let mut group =
            ben.log("orders").await.expect("a log").group("billing").await.expect("a group").prefetch(2);
        (next(&mut group).await, group, ben)
    });
    (held, runtime)
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_of_a_reader_that_is_silent_or_leaves_go_to_another() {
    let (anna, server, _folder) = member(&[]).await;
    let log = anna.log("orders").await.expect("a log");
    for order in ["one", "two"] {
        log.append(order).await.expect("stored");
    }
    let (url, token) = (server.url(), server.join_token());
    let frozen =
        tokio::task::block_in_place(|| std::thread::spawn(move || frozen_reader(&url, &token)).join());
    let frozen = frozen.expect("it holds both");
    let clara = start(&server, "clara").await;
    let mut group = clara.log("orders").await.expect("a log").group("billing").await.expect("a group");
    let mut jobs = [next(&mut group).await, next(&mut group).await];
    jobs.sort_by_key(|job| job.number);
    assert_eq!(jobs.each_ref().map(|job| job.failures()), [1, 0], "only the oldest job counts as failed");

    let [first, _second] = jobs;
    drop(first.ack());
    clara.stop().await;
    let mut group = log.group("billing").await.expect("a group");
    let job = next(&mut group).await;
    assert_eq!(
        (job.number, job.failures()),
        (2, 0),
        "the last acknowledgement has arrived, and leaving is no failure"
    );
    std::thread::spawn(move || drop(frozen)).join().expect("it ends");
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_wait_for_a_server_that_is_killed_and_count_once() {
    let (anna, mut server, folder) = member(&[]).await;
    let log = anna.log("orders").await.expect("a log");
    let (mut reader, mut group) =
        (log.read_from(0).await.expect("a reader"), log.group("billing").await.expect("a group"));
    log.append("held").await.expect("stored");
    let held = next(&mut group).await;
    let mut receipts = Vec::new();
    for count in 0..1_000 {
        receipts.push(log.enqueue(count.to_string()).await.expect("room"));
    }
    (&mut receipts[0]).await.expect("the first is stored");
    server.process.kill().expect("SIGKILL");
    let acknowledged = held.ack();
    let _server = Server::on_loopback_at(server.http.port(), folder.path(), &[]);
    let appended = try_join_all(receipts.drain(1..)).await.expect("all are stored");
    assert!(appended.iter().map(|appended| appended.number).eq(3..=1_001));
    acknowledged.await.expect("stored");
    assert_eq!(next(&mut group).await.number, 2);
    for number in 1..=1_001 {
        assert_eq!(reader.next().await.map(|entry| entry.number), Ok(number));
    }
    assert_eq!(reader.try_next().await, Ok(None));
}
