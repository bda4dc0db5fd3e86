//! A cluster of programs behind different NATs, which know the secret and the address of the first one.

use meetpoint_lab::{NatKind, SERVER_ADDRS};
use meetpoint_test_support::lab::lab_or_skip;

use crate::common::member_process::{expect, program, start};

#[test]
fn a_cluster_behind_nats_outlives_its_seed() {
    let Some(mut lab) = lab_or_skip("a_cluster_behind_nats_outlives_its_seed") else { return };
    let near = lab.node(NatKind::PortRestricted).expect("a host");
    let far = lab.node(NatKind::Remap).expect("a host");
    let data = tempfile::tempdir().expect("a directory");
    let seeds = format!("seed1@{}:4369", SERVER_ADDRS[0]);
    let found = || start(lab.server().command(program()), "seed1", "", &[], data.path());
    let mut seed = found();
    let mut one = start(near.command(program()), "worker1", &seeds, &[], data.path());
    let mut two = start(far.command(program()), "worker2", &seeds, &[], data.path());
    expect(&mut one, "up seed1");
    expect(&mut one, "up worker2");
    expect(&mut two, "up worker1");

    // No other member goes down when the seed is killed, nor when it comes back.
    seed.kill().expect("SIGKILL");
    let _seed = found();
    let before = expect(&mut one, "up seed1");
    assert!(!before.iter().any(|line| line.starts_with("down worker2") || line == "partition"), "{before:?}");
    two.kill().expect("SIGKILL");
    expect(&mut one, "down worker2 HeartbeatTimeout");
}
