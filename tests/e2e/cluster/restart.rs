//! A rolling restart while members have work to do.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use meetpoint_cluster::{Call, Cluster, Problem, RestartError, RestartStep};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use tokio::time::{sleep, timeout};

use super::common::{start, start_at};

const WORKERS: [&str; 3] = ["ada", "bea", "cid"];

/// A program that ends when it is asked to, and whose supervisor starts it again.
async fn supervise(
    server: [String; 2],
    name: &'static str,
    starts: Arc<AtomicUsize>,
    is_over: Arc<AtomicBool>,
) {
    while !is_over.load(Relaxed) {
        let member = start_at(&server[0], &server[1], name).await;
        let here = member.clone();
        let add = move |_| {
            let member = here.clone();
            async move {
                let state = member.sessions().get("count").await.expect("there is an answer");
                sleep(Duration::from_millis(2)).await;
                state.map_or(0, |state| state.len()).to_string()
            }
        };
        member.service("count").serve(add).await.expect("it is offered");
        starts.fetch_add(1, Relaxed);
        member.ending_requested().await.expect("it waits nowhere else");
        member.stop().await;
    }
}

/// Calls without a pause, none of which may fail.
async fn call(caller: Cluster, calls: Arc<AtomicUsize>, is_over: Arc<AtomicBool>) {
    while !is_over.load(Relaxed) {
        let answer = caller.call_with(Call::new("count", "")).await;
        assert_eq!(answer.as_deref(), Ok(&b"7"[..]), "after {} calls", calls.load(Relaxed));
        calls.fetch_add(1, Relaxed);
    }
}

async fn until(what: impl Fn() -> bool) {
    let reached = async {
        while !what() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(STEP_TIMEOUT, reached).await.expect("in time");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_fails_during_a_rolling_restart() {
    let data = tempfile::tempdir().expect("a directory");
    let server = Server::on_loopback(&data.path().join("data"), &[]);
    let (starts, is_over, calls) = (Arc::new(AtomicUsize::new(0)), Arc::default(), Arc::default());
    for name in WORKERS {
        let server = [server.url(), server.join_token()];
        tokio::spawn(supervise(server, name, starts.clone(), Arc::clone(&is_over)));
    }
    let boss = start(&server, "boss").await;
    let offers = |member: &meetpoint_cluster::Member| member.metadata.contains_key("services");
    until(|| boss.alive().iter().filter(|member| offers(member)).count() == WORKERS.len()).await;
    boss.sessions().put("count", vec![0; 7]).await.expect("it is stored");
    let callers: Vec<_> =
        (0..4).map(|_| tokio::spawn(call(boss.clone(), Arc::clone(&calls), Arc::clone(&is_over)))).collect();

    let mut steps = Vec::new();
    boss.rolling_restart().only("services").run(|step| steps.push(step)).await.expect("all are back");
    println!("{} calls, {steps:?}", calls.load(Relaxed));
    assert_eq!(starts.load(Relaxed), 2 * WORKERS.len());
    let names = steps.iter().filter_map(|step| match step {
        RestartStep::Back { member, .. } => Some(member.as_str()),
        _ => None,
    });
    assert_eq!(names.collect::<Vec<_>>(), WORKERS);
    is_over.store(true, Relaxed);
    for caller in callers {
        caller.await.expect("no call has failed");
    }

    // A busy machine makes connections poor, which stops no restart.
    until(|| boss.health_check().iter().all(|problem| matches!(problem, Problem::PoorLink { .. }))).await;
    // The supervisors do not start these members again.
    let stopped = boss.rolling_restart().only("services").patience(Duration::from_secs(3)).run(drop).await;
    assert!(
        matches!(&stopped, Err(RestartError::NotBack { member, state: "away", .. }) if member == "ada"),
        "{stopped:?}"
    );
    boss.describe(|details| drop(details.metadata.insert("role".to_owned(), "boss".to_owned())))
        .await
        .expect("told");
    let refused = boss.rolling_restart().only("role=boss").run(drop).await.expect_err("its program goes on");
    assert!(refused.to_string().contains("failed to restart boss"), "{refused}");
}
