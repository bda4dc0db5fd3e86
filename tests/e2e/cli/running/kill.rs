//! Kills the server with SIGKILL, repeatedly, while many clients write.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::server::{STEP_TIMEOUT, Server, read_registry, run};
use super::writers::{Acknowledged, WRITERS, Writers, check};
use crate::cli::scratch::Scratch;

/// Number of kills, about 15 seconds; the environment variable sets another one.
const KILLS: u32 = 100;
const KILLS_VARIABLE: &str = "MEETPOINT_KILLS";
/// Seed of the random delays; the environment variable sets another one.
const SEED: u64 = 1;
const SEED_VARIABLE: &str = "MEETPOINT_KILL_SEED";
/// Longest delay in milliseconds between the first acknowledged change of a seed and the kill.
const SPAN_MS: u64 = 60;

fn number<T: std::str::FromStr>(variable: &str, default: T) -> T {
    std::env::var(variable).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

/// SplitMix64.
fn draw(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}

#[test]
fn no_acknowledged_write_is_lost() {
    let (kills, mut moments) = (number(KILLS_VARIABLE, KILLS), number(SEED_VARIABLE, SEED));
    let dir = Scratch::new();
    let data = dir.path().join("data");
    let mut states = vec![Acknowledged::default(); WRITERS];
    let (begin, mut starting, mut cut) = (Instant::now(), Duration::ZERO, 0);
    for _ in 0..kills {
        let start = Instant::now();
        let mut server = Server::start(&data, 0);
        starting += start.elapsed();
        let writers = Writers::start(&server, states);
        let deadline = Instant::now() + STEP_TIMEOUT;
        // Each writer begins with a token, so one more answer is that to a change of a seed.
        while writers.answered.load(Ordering::Relaxed) as usize <= WRITERS {
            assert!(Instant::now() < deadline, "{}", server.process.output());
            std::thread::sleep(Duration::from_millis(1));
        }
        std::thread::sleep(Duration::from_millis(draw(&mut moments) % SPAN_MS));
        server.process.kill().expect("a kill");
        states = writers.stop();
        cut += states.iter().filter(|state| state.open_put).count();
        check(&mut states, &read_registry(&data.join("meetpoint.db")));
    }
    let mut server = Server::start(&data, 0);
    check(&mut states, &read_registry(&data.join("meetpoint.db")));
    server.process.terminate().expect("a clean end");
    let verified = run(&["audit", "verify", "--data", data.to_str().expect("UTF-8")]);
    assert!(verified.status.success(), "{}", String::from_utf8_lossy(&verified.stderr));
    let [tokens, puts] = [
        states.iter().map(|state| state.tokens.len()).sum::<usize>(),
        states.iter().map(|state| state.puts as usize).sum::<usize>(),
    ];
    assert!(tokens > 0 && puts > 0 && cut > 0, "the kills came when nobody wrote");
    println!(
        "{kills} kills in {:.1?}, {:.0?} to start; {tokens} tokens and {puts} puts acknowledged, {cut} puts cut off",
        begin.elapsed(),
        starting / kills.max(1),
    );
}
