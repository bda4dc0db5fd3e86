//! The cost of access rules and rooms with 10,000 nodes, including the encoding of frames: `cargo bench -p meetpoint-broker`.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

#[path = "../tests/it/rig/mod.rs"]
mod rig;

use std::hint::black_box;
use std::time::{Duration, Instant};

use meetpoint_broker::{ConnId, Input, Output};
use meetpoint_proto::EffectiveNetwork;
use meetpoint_proto::access::Attributes;
use meetpoint_proto::wire::{ClientMessage, MAX_ROOM_MEMBERS, encode};

use rig::users::{enter, owner, rule, rules};
use rig::{Rig, connect};

const NODES: u16 = 10_000;
/// With the three general rules there are 1,000.
const TEAMS: u16 = 997;
const ROUNDS: u16 = 9;

fn document(action: &str) -> Input {
    let teams = (0..TEAMS).map(|n| rule(&format!("tag:team-{n}"), &format!("tag:team-{n}"), action));
    let general = [rule("*", "same-owner", "*"), rule("*", "same-room", "connect"), rule("*", "", "room:*")];
    rules(teams.chain(general).collect())
}

fn populate(has_attributes: bool) -> Rig {
    let mut rig = Rig::new(EffectiveNetwork::Private);
    for n in 0..NODES {
        let tags = vec![format!("team-{}", n / 10 % TEAMS)];
        let attributes = has_attributes.then(|| Attributes { tags, ..owner(&format!("user-{n}")) });
        rig.attested(n, attributes.unwrap_or_default(), None);
        rig.log.clear();
    }
    rig
}

fn from(n: u16, message: ClientMessage) -> Input {
    Input::Message { conn: ConnId(u64::from(n) + 1), message }
}

/// Encodes and counts the frames.
fn drain(rig: &mut Rig) -> usize {
    std::iter::from_fn(|| rig.broker.poll_output())
        .filter(|output| match output {
            Output::Send { message, .. } => !black_box(encode(message)).is_empty(),
            other => matches!(other, Output::SendFrame { .. }),
        })
        .count()
}

/// The seconds for the introductions of each node to another of its team.
fn introduce(rig: &mut Rig, round: u16) -> f64 {
    let ask = |n: u16| from(n, connect(&format!("node-{}", n - n % 10 + (n + round) % 10), false));
    let inputs: Vec<Input> = (0..NODES).map(ask).collect();
    let start = Instant::now();
    for input in inputs {
        rig.broker.handle(rig.now, input);
        assert_eq!(drain(rig), 2, "both nodes are introduced");
    }
    start.elapsed().as_secs_f64()
}

/// Times inputs, with the paced work that follows them.
fn measure(rig: &mut Rig, what: &str, inputs: Vec<Input>) {
    let start = Instant::now();
    let mut frames = 0;
    for input in inputs {
        rig.broker.handle(rig.now, input);
        frames += drain(rig);
    }
    for _ in 0..120 {
        rig.now += Duration::from_millis(10);
        rig.broker.handle_timeout(rig.now);
        frames += drain(rig);
    }
    println!("{what}: {:.1?}, {frames} frames", start.elapsed());
}

fn main() {
    let mut rigs = [true, true, false].map(populate);
    measure(&mut rigs[0], "the first 1,000 rules", vec![document("connect")]);
    let rounds: Vec<[f64; 3]> =
        (1..=ROUNDS).map(|round| rigs.each_mut().map(|rig| introduce(rig, round))).collect();
    let [ruled, attested, plain] = [0_usize, 1, 2].map(|column| {
        let mut times: Vec<f64> = rounds.iter().map(|round| round[column]).collect();
        times.sort_by(f64::total_cmp);
        times[times.len() / 2] * 1e6 / f64::from(NODES)
    });
    println!("an introduction with 1,000 rules: {ruled:.2} µs");
    println!("  without rules: {attested:.2} µs, ratio {:.2}", ruled / attested);
    println!("  without rules, owners and tags: {plain:.2} µs, ratio {:.2}", ruled / plain);
    let rig = &mut rigs[0];
    measure(rig, "a change of all rules, with 45,000 paths", vec![document("offer:ssh")]);
    measure(
        rig,
        "5,000 rooms of two",
        (0..NODES).map(|n| from(n, enter(&format!("game-{}", n / 2)))).collect(),
    );
    measure(
        rig,
        "one room of 1,000",
        (0..NODES).take(MAX_ROOM_MEMBERS).map(|n| from(n, enter("hall"))).collect(),
    );
    rig.feed(from(NODES - 1, enter("hall")));
    assert!(rig.sent(ConnId(NODES.into())).any(|message| encode(message).contains("room_full")));
}
