//! Timers for code that also runs in WebAssembly. On native targets, these are Tokio's.

pub use tokio::time::error::Elapsed;
pub use tokio::time::{
    Instant, Interval, MissedTickBehavior, Sleep, interval, sleep, sleep_until, timeout, timeout_at,
};
