//! Members of a cluster as processes of their own, which tests start and kill.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use meetpoint_cluster::{Builder, Cluster, Config, Event, Received};
use meetpoint_lab::Process;
use meetpoint_test_support::binary::STEP_TIMEOUT;

pub(crate) const SECRET: &str = "mps1aqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcaibaeaqcifdgi";
/// Variable with the member's data folder. It is set only in processes that [`start`] has started.
const DATA_VARIABLE: &str = "MEMBER_DATA";
/// Variable with `RACK,CAPACITY`. If it is set, the member offers the service `who`.
pub(crate) const SERVICE_VARIABLE: &str = "MEMBER_SERVICE";

/// Heartbeats that detect a crash quickly, but tolerate a busy machine.
pub(crate) fn config() -> Config {
    Config::heartbeat(Duration::from_millis(500), 6)
}

/// Not a test: the main function of a member's process. Prints a line for each event.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests start it"]
async fn member() {
    let Some(data) = std::env::var_os(DATA_VARIABLE) else { return };
    let data = PathBuf::from(data).join(std::env::var("NODE_NAME").expect("a name"));
    let cluster = Builder::from_env().expect("settings").data(data).config(config()).start().await;
    let cluster = cluster.unwrap_or_else(|error| panic!("{error}"));
    if let Ok(details) = std::env::var(SERVICE_VARIABLE) {
        offer_service(&cluster, &details).await;
    }

    // The line break ends the line that the test harness has begun.
    println!("\nmember");
    let mut watch = cluster.watch();
    watch.members().iter().for_each(|member| println!("up {}", member.name));
    while let Some(event) = watch.next().await {
        match event {
            Event::Up { member, .. } => println!("up {}", member.name),
            Event::Down { member, reason } => println!("down {} {reason:?}", member.name),
            Event::Partition { .. } => println!("partition"),
            _ => {}
        }
    }
}

/// Responds with the member's name, except that a call with the payload `hold` never completes.
async fn offer_service(cluster: &Cluster, details: &str) {
    let (rack, capacity) = details.split_once(',').expect("a rack and a capacity");
    let described = cluster.describe(|details| {
        details.datacenter = Some("main".to_owned());
        details.rack = Some(rack.to_owned());
        details.capacity = capacity.parse().ok();
    });
    described.await.expect("it is short");

    let name = cluster.node().name().to_owned();
    let handler = move |call: Received| {
        let name = name.clone();
        async move { if call.payload == "hold" { std::future::pending().await } else { name } }
    };
    cluster.service("who").serve(handler).await.expect("it is offered");
}

/// This test's own program, to be given to [`start`].
pub(crate) fn program() -> PathBuf {
    std::env::current_exe().expect("this test")
}

/// Starts a member by this command, and waits until it is one. It founds the cluster if there are no `seeds`.
pub(crate) fn start(
    mut command: Command,
    name: &str,
    seeds: &str,
    settings: &[(&str, &str)],
    data: &Path,
) -> Process {
    command.args(["--ignored", "--exact", "--nocapture", "common::member_process::member"]);
    command
        .env("NODE_NAME", name)
        .env("CLUSTER_SEEDS", seeds)
        .env("CLUSTER_SECRET", SECRET)
        .env(DATA_VARIABLE, data);
    command.envs(settings.iter().copied());
    let mut process = Process::spawn(name, &mut command).expect("it starts");
    expect(&mut process, "member");
    process
}

/// Waits for a line. Gives those that came before it.
pub(crate) fn expect(process: &mut Process, line: &str) -> Vec<String> {
    let mut before = Vec::new();
    let is_it = |said: &str| {
        before.push(said.to_owned());
        (said == line).then_some(())
    };
    process.expect_line(line, STEP_TIMEOUT, is_it).unwrap_or_else(|error| panic!("{error}"));
    before
}
