//! Limits how many tests run replicated servers at the same time.
//!
//! Three unoptimised servers need a good part of a core to keep their leader. Tests with similar
//! names start together, and on a slow machine their elections would never finish.
//!
//! This limit applies to `cargo test`. Nextest starts a process for each test, and applies the
//! weights in `.config/nextest.toml` instead.

use std::cell::OnceCell;
use std::num::NonZeroUsize;
use std::sync::{Condvar, Mutex};
use std::thread::available_parallelism;

static RUNNING: Mutex<usize> = Mutex::new(0);
static FINISHED: Condvar = Condvar::new();

thread_local! {
    static TURN: OnceCell<Turn> = const { OnceCell::new() };
}

struct Turn;

/// Blocks until the calling test may start replicated servers. Its turn lasts until its thread exits.
pub(super) fn wait_for_turn() {
    TURN.with(|turn| {
        turn.get_or_init(|| {
            let cores = available_parallelism().map_or(1, NonZeroUsize::get);
            let running = RUNNING.lock().expect("the count");
            *FINISHED.wait_while(running, |running| *running > cores).expect("the count") += 1;
            Turn
        });
    });
}

impl Drop for Turn {
    fn drop(&mut self) {
        *RUNNING.lock().expect("the count") -= 1;
        FINISHED.notify_one();
    }
}
