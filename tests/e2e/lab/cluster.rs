//! The examples of `meetpoint-cluster` as programs behind NATs: they form a cluster by a secret, and talk.

use std::process::Command;

use meetpoint_lab::{Host, NatKind, Process};
use meetpoint_test_support::binary::{STEP_TIMEOUT, example};
use meetpoint_test_support::lab::lab_or_skip;

const SECRET: &str = "0123456789abcdef0123456789abcdef";

fn member(mut command: Command, name: &str, seeds: &str, data: &std::path::Path) -> Process {
    command
        .env("NODE_NAME", name)
        .env("CLUSTER_SECRET", SECRET)
        .env("CLUSTER_SEEDS", seeds)
        .current_dir(data);
    Process::spawn(name, &mut command).expect("it starts")
}

fn expect(process: &mut Process, line: &str) {
    let is_it = |found: &str| (found == line).then_some(());
    process.expect_line(line, STEP_TIMEOUT, is_it).unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn members_behind_nats_share_settings_work_and_talk() {
    let Some(mut lab) = lab_or_skip("members_behind_nats_share_settings_work_and_talk") else { return };
    let [one, other] = [NatKind::PortRestricted, NatKind::Remap].map(|kind| lab.node(kind).expect("a host"));
    let data = tempfile::tempdir().expect("a directory");
    let server: &Host = lab.server();
    let mut seed = server.command(example("config"));
    seed.arg("version=2.1").env("CLUSTER_BIND_IP", server.addr().to_string());
    let mut seed = member(seed, "seed1", "", data.path());
    expect(&mut seed, "version=2.1");
    let seeds = format!("seed1@{}:4369", server.addr());
    let start = |command: Command, name: &str| member(command, name, &seeds, data.path());

    expect(&mut start(one.command(example("config")), "reader"), "version=2.1");

    let mut worker = start(one.command(example("jobs")), "worker1");
    expect(&mut worker, "waiting for jobs");
    let mut boss = other.command(example("jobs"));
    boss.args(["worker1", "three short words"]);
    expect(&mut start(boss, "boss"), "worker1 says 3");
    expect(&mut worker, "3 words for boss");

    // Each member repeats its message until one of them exits.
    let chat = |host: &Host, words: &str| {
        let mut command = host.command("bash");
        let program = example("chat");
        command
            .args(["-c", &format!("exec {} < <(while sleep 0.2; do echo {words}; done)", program.display())]);
        command
    };
    let mut reader = start(chat(&one, "anybody?"), "bea");
    let _writer = start(chat(&other, "hello"), "ada");
    expect(&mut reader, "ada: hello");
}
