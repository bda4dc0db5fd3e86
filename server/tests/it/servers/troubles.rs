//! Tests of a hung disk, a diverged copy and a missing store among several servers.

use std::fs;
use std::process::Command;

use serde_json::Value;

use super::*;

/// Servers that all vote. The first is called `s0`, and leads.
struct Group {
    members: Vec<Member>,
    running: Vec<JoinHandle<()>>,
    token: String,
}

impl Group {
    async fn start(dir: &Path, count: usize) -> Self {
        let members: Vec<_> = (1..=count).map(|_| Member::new(dir)).collect();
        let seeds: Vec<_> = members.iter().enumerate().map(|(n, one)| format!("s{n}@{}", one.http)).collect();
        let seeds = seeds.join(",");
        let first = &members[0];
        let mut running = vec![first.start(&seeds, &[])];
        until(first.http, "/v1/status", "", |reply| reply.status == 200).await;
        running.extend(members[1..].iter().map(|member| member.start(&seeds, &[first])));
        let token = fs::read_to_string(first.data.join("admin-token")).unwrap().trim().to_owned();
        until(first.http, "/v1/servers", &token, |reply| reply.text.matches("follower").count() == count - 1)
            .await;
        Self { members, running, token }
    }

    /// Waits until the server `at` lists the one with this name as expected.
    async fn until_listed(&self, at: usize, name: &str, is_well: impl Fn(&Value) -> bool) {
        let is_listed = |reply: &Reply| {
            let list = reply.json();
            list["items"].as_array().into_iter().flatten().any(|one| one["name"] == name && is_well(one))
        };
        until(self.members[at].http, "/v1/servers", &self.token, is_listed).await;
    }

    fn stop(self) {
        self.members.iter().for_each(|member| member.stop.cancel());
        self.running.into_iter().for_each(|server| server.join().unwrap());
    }
}

/// Replaces the probe's file by a pipe, which the server can't open until it has a reader.
fn hang(member: &Member) -> PathBuf {
    let pipe = member.data.join("pipe");
    let probe = member.data.join("raft/disk-probe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    fs::rename(pipe, &probe).unwrap();
    probe
}

/// Waits for a line of the metrics. A server whose role changes may close a connection without an answer.
async fn until_metric(member: &Member, line: &'static str) {
    let at = member.metrics;
    let scrape = move || until(at, "/metrics", "", move |reply| reply.text.lines().any(|one| one == line));
    if tokio::spawn(scrape()).await.is_err() {
        scrape().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_a_hung_disk_hands_over_and_recovers() {
    let dir = tempfile::tempdir().unwrap();
    let group = Group::start(dir.path(), 3).await;
    let first = &group.members[0];
    let probe = hang(first);
    until_metric(first, "meetpoint_leading 0").await;
    until_metric(first, "meetpoint_disk_hung 1").await;
    let ready = get("/readyz").send(first.http).await;
    ready.assert_problem(503, "not_ready");
    assert!(ready.text.contains("disk writes are hanging"), "{ready:?}");
    group
        .until_listed(1, "s0", |one| one["role"] == "follower" && one["warnings"][0]["code"] == "disk_hung")
        .await;

    let _reader = fs::File::open(probe).unwrap();
    until(first.http, "/readyz", "", |reply| reply.status == 200).await;
    group.until_listed(0, "s0", |one| one["warnings"][0].is_null()).await;
    group.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_stays_if_all_disks_hang() {
    let dir = tempfile::tempdir().unwrap();
    let group = Group::start(dir.path(), 3).await;
    let first = &group.members[0];
    let probes: Vec<_> = group.members.iter().map(hang).collect();
    until(first.http, "/v1/status", "", |reply| reply.text.matches("disk_hung").count() == 3).await;
    get("/readyz").send(first.http).await.assert_problem(503, "not_ready");
    let _readers: Vec<_> = probes.iter().map(|probe| fs::File::open(probe).unwrap()).collect();
    group.until_listed(0, "s0", |one| one["role"] == "leader" && one["warnings"][0].is_null()).await;
    group.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn diverged_copy_is_reported_until_it_is_removed() {
    const WARNING: &str = "server s1: 3 entries were lost; the previous data was saved to diverged/17-logs";
    let dir = tempfile::tempdir().unwrap();
    let group = Group::start(dir.path(), 2).await;
    let second = &group.members[1];
    let copy = second.data.join("diverged/17-logs");
    fs::create_dir_all(&copy).unwrap();
    fs::write(copy.join("loss.txt"), "3 entries were lost.\n").unwrap();
    until(second.http, "/v1/status", "", |reply| reply.text.contains(WARNING)).await;
    group.until_listed(0, "s1", |one| one["warnings"][0]["code"] == "diverged").await;
    until_metric(second, "meetpoint_diverged_copies 1").await;
    until(second.http, "/readyz", "", |reply| reply.status == 200).await;

    fs::remove_dir_all(copy).unwrap();
    group.until_listed(0, "s1", |one| one["warnings"][0].is_null()).await;
    until_metric(second, "meetpoint_diverged_copies 0").await;
    group.stop();
}

/// A file in place of the directory of its Raft log keeps the server from receiving one store.
#[tokio::test(flavor = "multi_thread")]
async fn server_that_lacks_a_store_is_behind_everywhere() {
    let dir = tempfile::tempdir().unwrap();
    let mut group = Group::start(dir.path(), 2).await;
    group.until_listed(0, "s1", |one| one["caught_up"] == true && one["behind"] == 0).await;

    let third = Member::new(dir.path());
    let obstacles = ["logs", "blocks"].map(|store| third.data.join("raft").join(store));
    fs::create_dir_all(third.data.join("raft")).unwrap();
    obstacles.iter().for_each(|obstacle| fs::write(obstacle, "").unwrap());
    let first = &group.members[0];
    group.running.push(third.start(&format!("s0@{},s2@{}", first.http, third.http), &[first]));

    for obstacle in obstacles {
        let ready = until(third.http, "/readyz", "", |reply| reply.text.contains("catching up")).await;
        ready.assert_problem(503, "not_ready");
        group
            .until_listed(0, "s2", |one| one["caught_up"] == false && one["behind"].as_u64() > Some(0))
            .await;
        until(first.http, "/v1/status", "", |reply| reply.text.contains("server s2 is lagging behind")).await;
        until_metric(&third, "meetpoint_replication_caught_up 0").await;
        fs::remove_file(obstacle).unwrap();
    }

    until(third.http, "/readyz", "", |reply| reply.status == 200).await;
    group.until_listed(0, "s2", |one| one["caught_up"] == true && one["behind"] == 0).await;
    until_metric(&third, "meetpoint_replication_behind 0").await;
    group.members.push(third);
    group.stop();
}
