//! Prints the SDK's log messages, which programs in other languages have no other way to see.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::{env, io};

use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

const VARIABLE: &str = "MEETPOINT_LOG";

static PRINTS_WARNINGS: AtomicBool = AtomicBool::new(false);

/// Writes log messages to standard error if the environment or [`print_warnings`] sets a log level.
pub(crate) fn init_from_env() {
    match levels_from_env() {
        Some(levels) => init(&levels),
        None if PRINTS_WARNINGS.load(Relaxed) => init("warn"),
        None => {}
    }
}

/// Writes warnings to standard error, unless the environment sets another log level. Call this
/// before the first use of the runtime, which is when the environment is read.
pub fn print_warnings() {
    PRINTS_WARNINGS.store(true, Relaxed);
}

fn levels_from_env() -> Option<String> {
    env::var(VARIABLE).ok().filter(|levels| !levels.is_empty())
}

fn init(levels: &str) {
    let warnings = Targets::new().with_default(Level::WARN);
    // A misspelled level parses as the name of a module, and must not hide the warnings.
    let targets = match levels.parse::<Targets>() {
        Ok(targets) if targets.default_level().is_some() => targets,
        Ok(targets) => warnings.with_targets(targets),
        Err(_) => warnings,
    };
    let output = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(io::stderr);

    // A Rust program that embeds the bindings may already have a subscriber.
    let _ = tracing_subscriber::registry().with(output).with(targets).try_init();
}
