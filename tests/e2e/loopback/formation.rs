//! Clusters that form by a name, a port and a secret, and whose seed is killed and comes back.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use meetpoint::{Code, Event as NodeEvent};
use meetpoint_cluster::{Builder, Cluster, Event, NewFounder, Reason, Received, StartError, Watch};
use meetpoint_lab::Process;
use meetpoint_test_support::binary::{STEP_TIMEOUT, meetpoint, request};
use meetpoint_test_support::port::free_port;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::common::member_process::{self, SECRET, config, program};

fn member(name: &str, seed: u16) -> Builder {
    let (first, longest) = (Duration::from_millis(50), Duration::from_millis(500));
    let builder = Cluster::builder(name).host("127.0.0.1").secret(SECRET).reconnect(first, longest);
    builder.config(config()).seed(format!("seed1@127.0.0.1:{seed}"))
}

async fn wait_for<T>(watch: &mut Watch, wanted: impl Fn(&Event) -> Option<T>) -> T {
    let next = async {
        loop {
            let event = watch.next().await.expect("the member goes on");
            if let Some(found) = wanted(&event) {
                return found;
            }
        }
    };
    timeout(STEP_TIMEOUT, next).await.expect("in time")
}

fn up(name: &'static str) -> impl Fn(&Event) -> Option<()> {
    move |event| matches!(event, Event::Up { member, .. } if member.name == name).then_some(())
}

async fn sees(cluster: &Cluster, count: usize) {
    let mut watch = cluster.watch();
    while cluster.alive().len() != count {
        wait_for(&mut watch, |_| Some(())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_forms_by_its_secret_and_outlives_its_seed() {
    let folder = tempfile::tempdir().expect("a directory");
    let port = free_port();
    let seed_port = port.to_string();
    let start = |name: &str, seeds: &str, port: &str| {
        let settings = [("CLUSTER_BIND_IP", "127.0.0.1"), ("CLUSTER_PORT", port)];
        member_process::start(Command::new(program()), name, seeds, &settings, folder.path())
    };
    let mut seed = start("seed1", "", &seed_port);
    let worker = member("worker1", port).start().await.unwrap_or_else(|error| panic!("{error}"));
    let seeds = format!("seed1@127.0.0.1:{port}");
    let mut other = start("worker2", &seeds, "");
    sees(&worker, 3).await;

    // Each crash is seen, and the name is free at once.
    let mut watch = worker.watch();
    other.kill().expect("SIGKILL");
    let down = |event: &Event| match event {
        Event::Down { member, reason } => Some((member.name.clone(), *reason)),
        _ => None,
    };
    assert_eq!(wait_for(&mut watch, down).await, ("worker2".to_owned(), Reason::HeartbeatTimeout));
    let _other = start("worker2", &seeds, "");
    wait_for(&mut watch, up("worker2")).await;

    // The seed is killed and comes back. Nobody else dies of it, and others can join again.
    seed.kill().expect("SIGKILL");
    let _seed = start("seed1", "", &seed_port);
    let nobody_else = |event: &Event| {
        assert!(!matches!(event, Event::Down { member, .. } if member.name != "seed1"), "{event:?}");
        up("seed1")(event)
    };
    wait_for(&mut watch, nobody_else).await;
    let late = member("late", port).start().await.unwrap_or_else(|error| panic!("{error}"));
    sees(&late, 4).await;
    late.stop().await;
    worker.stop().await;
}

/// Any member with a port can be named as a seed, and takes the others in while the founder is away.
#[tokio::test(flavor = "multi_thread")]
async fn every_member_with_a_port_is_a_seed() {
    let (port, second) = (free_port(), free_port());
    let founder = Cluster::builder("seed1").host("127.0.0.1").port(port).secret(SECRET).temporary_data();
    let seed = founder.config(config()).start().await.unwrap_or_else(|error| panic!("{error}"));
    // This member's own port is in the list of seeds, which all members may share.
    let worker = member("worker1", port).seed(format!("worker1@127.0.0.1:{second}")).start().await;
    let worker = worker.unwrap_or_else(|error| panic!("{error}"));
    // This member knows only the second seed, and learns of the founder from it.
    let other = Cluster::builder("worker2").host("127.0.0.1").secret(SECRET).config(config());
    let other = other.reconnect(Duration::from_millis(50), Duration::from_millis(500));
    let other = other.seed(format!("worker1@127.0.0.1:{second}")).start().await;
    let other = other.unwrap_or_else(|error| panic!("{error}"));
    sees(&other, 3).await;
    // This one knows the founder only, and is told of the second one by the members.
    let third = member("worker3", port).start().await.unwrap_or_else(|error| panic!("{error}"));
    sees(&third, 4).await;
    let mut events = third.node().events();
    seed.stop().await;
    let moved = async {
        let url = format!("https://127.0.0.1:{second}");
        loop {
            match events.next().await.expect("the node goes on") {
                NodeEvent::Joined { again: true, server, .. } if server.contains(&url) => return,
                _ => {}
            }
        }
    };
    timeout(STEP_TIMEOUT, moved).await.expect("it goes to the other seed");
    sees(&worker, 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seeds_server_reports_its_member() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let founder = Cluster::builder("seed1").host("127.0.0.1").port(port).secret(SECRET);
    let seed = founder.data(folder.path()).start().await.unwrap_or_else(|error| panic!("{error}"));
    let token = std::fs::read_to_string(folder.path().join("admin-token")).expect("a token");
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("a connection");
    let (status, info) = request(stream, token.trim(), "GET", "/node/info", "").expect("an answer");
    let info: Value = serde_json::from_str(&info).expect("JSON");
    let id = seed.node().id().to_string();
    assert_eq!((status, &info["nodeId"], &info["name"]), (200, &json!(id), &json!("seed1")), "{info}");
    seed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_start_of_a_member_gives_the_reason() {
    let port = free_port();
    let founder = Cluster::builder("seed1").host("127.0.0.1").port(port).secret(SECRET).temporary_data();
    let seed = founder.config(config()).start().await.unwrap_or_else(|error| panic!("{error}"));
    let refusal = async |builder: Builder| match builder.start().await {
        Ok(_) => panic!("it is admitted"),
        Err(error) => error,
    };
    let why = refusal(member("worker1", port).secret("another")).await.to_string();
    assert!(why.contains("cluster secret mismatch"), "{why}");
    match refusal(member("seed1", port).temporary_data()).await {
        // The member's own name comes first, so it would found the cluster a second time.
        StartError::NameTaken(why) => assert!(why.contains("is already running"), "{why}"),
        why => panic!("{why}"),
    }
    let worker = member("worker1", port).start().await.unwrap_or_else(|error| panic!("{error}"));
    let why = refusal(member("worker1", port)).await.to_string();
    assert!(why.contains("worker1 is in use by a node at 127.0.0.1:") && why.contains("s ago"), "{why}");

    // The secret is replaced while a member is there.
    for secrets in [&["a phrase", SECRET][..], &["a phrase"]] {
        for cluster in [&worker, &seed] {
            cluster.set_secrets(secrets.iter().copied()).await.expect("good secrets");
        }
    }
    let why = refusal(member("worker2", port)).await.to_string();
    assert!(why.contains("cluster secret mismatch"), "{why}");
    let late = member("worker2", port).secret("a phrase").start().await.expect("the new secret admits");
    sees(&late, 3).await;
    sees(&worker, 3).await;
    // The seed's server stops with the seed, and frees its port.
    seed.stop().await;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).expect("a free port");
}

/// Starts the real program as a supervisor does.
fn run(folder: &Path, name: &str, port: u16, more: &[&str]) -> Process {
    let mut command = Command::new(meetpoint());
    command.current_dir(folder).args(["cluster", "start", "--host", "127.0.0.1", "--json"]).args(more);
    command.args(["--heartbeat-interval", "500ms", "--heartbeat-misses", "6"]);
    // These are the variables that programs with the library read too.
    command.env("NODE_NAME", name).env("CLUSTER_SECRET", SECRET);
    command.env("CLUSTER_SEEDS", format!("seed1@127.0.0.1:{port}"));
    Process::spawn(name, &mut command).expect("it starts")
}

/// Waits until a process has reported this event for these members. It must never report a lost quorum.
fn tells(process: &mut Process, event: &str, names: &[&str]) {
    let mut missing = names.to_vec();
    // A member that is up may be suspect at first: this one has heard so from others, probes it, and gets an answer.
    let events = if event == "up" { &["up", "trusted"][..] } else { &[event] };
    let is_last = |line: &str| {
        assert!(!line.contains(r#""quorum":false"#), "{line}");
        let line: Value = serde_json::from_str(line).ok()?;
        let listed = line["members"].as_array().filter(|_| event == "up").into_iter().flatten();
        let told = events.iter().any(|event| line["event"] == *event).then_some(&line["member"]);
        for member in listed.chain(told) {
            missing.retain(|name| member["name"] != *name || event == "up" && member["state"] != "alive");
        }
        missing.is_empty().then_some(())
    };
    process
        .expect_line(&format!("{names:?} are {event}"), STEP_TIMEOUT, is_last)
        .unwrap_or_else(|error| panic!("{error}"));
}

/// The simulator of the cluster machine runs many more such sequences.
#[test]
fn members_that_are_killed_and_started_again_keep_the_quorum() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let names = ["seed1", "worker1", "worker2"];
    // One of them keeps its key.
    let start = |member: usize| {
        run(folder.path(), names[member], port, if member == 2 { &["--key", "worker2.key"] } else { &[] })
    };
    let mut members = vec![start(0)];
    tells(&mut members[0], "up", &["seed1"]);
    members.extend([start(1), start(2)]);
    tells(&mut members[0], "up", &names[1..]);
    members[1..].iter_mut().for_each(|member| tells(member, "up", &names));
    for victim in [1, 2, 0, 1, 2, 0] {
        members[victim].kill().expect("SIGKILL");
        members[victim] = start(victim);
        for other in (0..3).filter(|other| *other != victim) {
            tells(&mut members[other], "down", &[names[victim]]);
            tells(&mut members[other], "up", &[names[victim]]);
        }
        tells(&mut members[victim], "up", &names);
    }
    // A founder that is back waits for the others, and does not take itself for the cluster.
    members[0].kill().expect("SIGKILL");
    members[0] = start(0);
    let alive = |line: &str| Some(line.matches(r#""state":"alive""#).count());
    assert!(members[0].expect_line("its members", STEP_TIMEOUT, alive).is_ok_and(|alive| alive > 1));
}

/// The founder may be a container without a volume, for example. The state in the other members' memory stays.
#[tokio::test(flavor = "multi_thread")]
async fn members_follow_a_founder_that_has_lost_its_data() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let start = || {
        let settings = [("CLUSTER_BIND_IP", "127.0.0.1"), ("CLUSTER_PORT", &port.to_string())];
        member_process::start(Command::new(program()), "seed1", "", &settings, folder.path())
    };
    let mut founder = start();
    let worker = member("worker1", port).start().await.unwrap_or_else(|error| panic!("{error}"));
    let leaves = member("worker2", port).new_founder(NewFounder::Leave);
    let leaves = leaves.start().await.unwrap_or_else(|error| panic!("{error}"));
    worker.state().set("version", "2.1").await.expect("it is short");
    let (mut watch, mut leaving) = (worker.watch(), leaves.watch());
    founder.kill().expect("SIGKILL");
    std::fs::remove_dir_all(folder.path().join("seed1")).expect("its data");
    let _founder = start();
    wait_for(&mut watch, |event| (*event == Event::FoundedAnew).then_some(())).await;
    wait_for(&mut watch, up("seed1")).await;
    timeout(STEP_TIMEOUT, async { while leaving.next().await.is_some() {} }).await.expect("it leaves");

    let late = member("late", port).start().await.unwrap_or_else(|error| panic!("{error}"));
    sees(&late, 3).await;
    let mut changes = late.state().changes();
    while late.state().get("version").is_none() {
        timeout(STEP_TIMEOUT, changes.next()).await.expect("in time").expect("it is there");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_stops_and_all_members_learn_the_reason() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let founder = Cluster::builder("seed1").host("127.0.0.1").port(port).secret(SECRET);
    let seed =
        founder.data(folder.path().join("seed")).start().await.unwrap_or_else(|error| panic!("{error}"));
    let worker = member("worker1", port).start().await.unwrap_or_else(|error| panic!("{error}"));
    let mut removed = run(folder.path(), "worker2", port, &[]);
    sees(&worker, 3).await;
    sees(&seed, 3).await;
    let (mut watch, members) = (worker.watch(), seed.members());
    let token = std::fs::read_to_string(folder.path().join("seed/admin-token")).expect("a token");
    let remove = |name: &str| {
        let id = members.iter().find(|member| member.name == name).expect("it is there").id;
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("a connection");
        let path = format!("/v1/clusters/default/nodes/{id}");
        let (status, body) = request(stream, token.trim(), "DELETE", &path, "").expect("an answer");
        assert!((200..300).contains(&status), "{status}: {body}");
    };
    remove("worker2");
    let down = |event: &Event| match event {
        Event::Down { member, reason } => Some((member.name.clone(), *reason)),
        _ => None,
    };
    assert_eq!(wait_for(&mut watch, down).await, ("worker2".to_owned(), Reason::Removed));
    let status = tokio::task::spawn_blocking(move || removed.wait(STEP_TIMEOUT)).await.expect("no panic");
    assert_eq!(status.expect("it ends").code(), Some(3));

    // A program that looks only after the end learns the reason too.
    remove("worker1");
    timeout(STEP_TIMEOUT, async { while watch.next().await.is_some() {} }).await.expect("it ends");
    let mut late = worker.watch();
    let why = late.next().await;
    assert!(matches!(&why, Some(Event::Rejected(refusal)) if refusal.code == Code::Removed), "{why:?}");
    assert_eq!(late.next().await, None);
}

/// The line break in the output of `openssl rand -base64 50` would make two secrets of one.
#[test]
fn a_secret_with_a_line_break_is_refused() {
    let folder = tempfile::tempdir().expect("a directory");
    std::fs::write(folder.path().join("secret"), format!("{}\nab==\n", "x".repeat(64))).expect("a file");
    let mut start = Command::new(meetpoint());
    start.current_dir(folder.path()).args([
        "cluster",
        "start",
        "--name",
        "a",
        "--cluster-secret-file",
        "secret",
    ]);
    let output = start.output().expect("it runs");
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && why.contains("line breaks"), "{why}");
}

/// The example of the guide to clusters, as a program of its own. Only the address differs.
macro_rules! guide {
    ($secret:ident, $seed:ident: $($shown:tt)*) => {
        const GUIDE_EXAMPLE: &str = stringify!($($shown)*);

        #[tokio::test(flavor = "multi_thread")]
        #[ignore = "another test starts it"]
        async fn guide_example() -> Result<(), Box<dyn std::error::Error>> {
            let $secret = SECRET;
            $($shown)*
            $seed.stop().await;
            Ok(())
        }
    };
}

guide! { secret, seed:
    let seed = Cluster::builder("seed1").secret(secret).start().await?;
    seed.serve("count", |text: Received| async move {
        let words = String::from_utf8_lossy(&text.payload).split_whitespace().count();
        text.answer(words.to_string());
    })?;
    let worker = Cluster::builder("worker1").secret(secret).seed("seed1@127.0.0.1:4369").start().await?;
    let answer = worker.request("seed1", "count", "three short words").await?;
    assert_eq!(answer, "3");
}

#[test]
fn the_guide_shows_a_cluster_that_works() {
    let guide = include_str!("../../../addons/manual/cluster.md").replace("192.168.1.10", "127.0.0.1");
    let dense = |text: &str| text.split_whitespace().collect::<String>();
    assert!(dense(&guide).contains(&dense(GUIDE_EXAMPLE)), "the guide has another example");
    if TcpListener::bind((Ipv4Addr::UNSPECIFIED, 4369)).is_err() {
        // Another program has the port that the guide takes.
        return;
    }
    let folder = tempfile::tempdir().expect("a directory");
    let mut example = Command::new(program());
    example.args(["--ignored", "--exact", "--nocapture", "loopback::formation::guide_example"]);
    let output = example.current_dir(folder.path()).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
