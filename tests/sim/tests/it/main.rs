//! Tests in virtual time: without sockets or privileges. See [`meetpoint_sim`].

mod clock;
mod detours;
mod forgetful;
mod hints;
mod history;
mod matrix;
mod mesh;
mod models;
mod one_address;
mod pairs;
mod power;
mod relay;
mod rendezvous;
mod replay_attacks;
mod search;
mod upgrades;
mod verdicts;

/// Returns how many seeds a randomized test plays, given the number for a complete run.
///
/// The default is a tenth. `MEETPOINT_SIM_CASES` is either `all` or a number of seeds.
fn seed_count(complete: u64) -> u64 {
    match std::env::var("MEETPOINT_SIM_CASES").as_deref() {
        Ok("all") => complete,
        Ok(number) => number.parse().expect("MEETPOINT_SIM_CASES should be `all` or a number"),
        Err(_) => complete.div_ceil(10),
    }
}
