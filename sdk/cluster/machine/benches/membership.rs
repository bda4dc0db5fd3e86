//! Benchmark of membership in virtual time: how soon crashes are detected, the traffic, and false positives.
//!
//! `cargo bench -p meetpoint-cluster-machine -- [crash | idle | mistakes | swim]`; without a word the first three.
//! `swim` repeats the run of the mistakes with plain SWIM.
//! The environment's `HOURS` and `SEED` make the run of the mistakes another one.

#[path = "../tests/it/cluster.rs"]
#[allow(dead_code, reason = "shared with the tests, which use all of it")]
mod cluster;

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::Cluster;
use meetpoint_cluster_machine::{Config, Input, Standing};

const SECOND: Duration = Duration::from_secs(1);
/// The overhead of IP, UDP and QUIC for a datagram: 28 bytes, and a short header, a tag and a frame type.
const PACKET_OVERHEAD: u64 = 28 + 31;
/// A path that was not used for this long has been closed.
const PATH_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

fn main() {
    let words: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    let wants = |word: &str| words.iter().any(|wanted| wanted == word);
    if words.is_empty() || wants("crash") {
        crashes(false);
        crashes(true);
    }
    if words.is_empty() || wants("idle") {
        for members in [3, 10, 100, 1_000] {
            idle(&mut Cluster::formed(2, members));
        }
    }
    let seed = number("SEED", 3.0) as u64;
    if words.is_empty() || wants("mistakes") {
        mistakes("", &mut Cluster::formed(seed, 200));
    }
    if wants("swim") {
        let plain = Config { lone_suspicion: 1, max_local_health: 0, ..Config::default() };
        mistakes("plain SWIM: ", &mut Cluster::formed_with(seed, 200, plain));
    }
}

/// Crashes one member after the other in a cluster of 1,000.
fn crashes(with_evidence: bool) {
    let mut cluster = Cluster::formed(1, 1_000);
    cluster.loss = 0.02;
    let (mut suspected, mut known) = (Vec::new(), Vec::new());
    for victim in 1..=100 {
        cluster.run(SECOND);
        let id = cluster.id(victim);
        cluster.kill(victim);
        let start = cluster.now;
        if with_evidence {
            // The server tells its nodes; 50 ms are on the way.
            cluster.run(SECOND / 20);
            for index in cluster.running().collect::<Vec<_>>() {
                cluster.input(index, Input::Disconnected(id));
            }
        }
        let end = start + 60 * SECOND;
        let sees = |cluster: &Cluster, index: usize, standing: Standing| {
            cluster.machine(index).member(&id).is_some_and(|member| member.standing >= standing)
        };
        let first = cluster.run_until(end, |cluster| {
            cluster.last().is_some_and(|last| sees(cluster, last, Standing::Suspect))
        });
        first.expect("the crash is noticed");
        suspected.push(cluster.now - start);
        let mut left: Vec<usize> = cluster.running().collect();
        while !left.is_empty() {
            cluster.run(SECOND / 50);
            left.retain(|index| !sees(&cluster, *index, Standing::Dead));
            assert!(cluster.now < end, "the crash is not known to all");
        }
        known.push(cluster.now - start);
    }
    let how = if with_evidence { "with the server's evidence" } else { "by probes alone" };
    println!("1,000 members, 2 % loss, {how}: first suspected after {}", quantiles(&mut suspected));
    println!("    known to all as dead after {} (suspicion: 5 s)", quantiles(&mut known));
}

/// Measures the traffic of an idle cluster.
fn idle(cluster: &mut Cluster) {
    let members = cluster.running().count();
    cluster.run(60 * SECOND);
    let before = cluster.sent();
    cluster.notes_paths = true;
    cluster.run(60 * SECOND);
    let rates = before.iter().zip(cluster.sent());
    let rate = |(before, after): (&(u64, u64), (u64, u64))| {
        (after.1 - before.1 + (after.0 - before.0) * PACKET_OVERHEAD) / 60
    };
    let mut rates: Vec<u64> = rates.map(rate).collect();
    rates.sort_unstable();
    let paths = (0..members).map(|index| cluster.paths(index, PATH_IDLE_TIMEOUT)).max().unwrap_or_default();
    println!(
        "{members} idle members: {} bytes/s sent in the median, {} at most, headers included; {paths} paths at most",
        rates[members / 2],
        rates[members - 1]
    );
}

/// A day of 200 members at 2 % loss. Each minute ten of them, drawn at random, sleep for ten seconds each, from a moment
/// drawn at random.
fn mistakes(what: &str, cluster: &mut Cluster) {
    let hours = number("HOURS", 24.0);
    cluster.loss = 0.02;
    for _ in 0..(hours * 60.0) as u32 {
        let mut moments: Vec<usize> = (0..10).map(|_| cluster.draw(60_000)).collect();
        moments.sort_unstable();
        let minute = cluster.now;
        for moment in moments {
            let moment = minute + Duration::from_millis(moment as u64);
            cluster.run(moment - cluster.now);
            let sleeper = cluster.draw(200);
            cluster.sleep(sleeper, 10 * SECOND);
        }
        cluster.run(minute + 60 * SECOND - cluster.now);
        (0..200).for_each(|index| drop(cluster.events(index)));
    }
    let healthy: BTreeSet<(u64, usize)> =
        cluster.mistakes.iter().map(|(at, _, of)| (at.as_secs() / 10, *of)).collect();
    println!(
        "{what}{hours} hours, 200 members, 2 % loss, 5 % asleep for 10 s in each minute: healthy members were declared dead \
         {} times, by {} members in all; {} frames/s",
        healthy.len(),
        cluster.mistakes.len(),
        (cluster.sent().iter().map(|sent| sent.0).sum::<u64>() as f64 / cluster.elapsed().as_secs_f64())
            .round()
    );
}

/// Reads a number from an environment variable.
fn number(name: &str, otherwise: f64) -> f64 {
    std::env::var(name).ok().and_then(|number| number.parse().ok()).unwrap_or(otherwise)
}

fn quantiles(times: &mut [Duration]) -> String {
    times.sort_unstable();
    let at = |part: f64| times[((times.len() - 1) as f64 * part).round() as usize].as_secs_f64();
    format!("{:.2} s in the median, {:.2} s p99", at(0.5), at(0.99))
}
