//! Sets up logging.
//!
//! Logs are written to stderr, because stdout is reserved for command output.

pub(crate) mod file;
mod journal;
mod repeats;
pub(crate) mod stderr;
pub(crate) mod target;

use std::convert::Infallible;
use std::io::IsTerminal;

use clap::ValueEnum;
use tracing::warn;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload::Handle;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

use crate::terminal;
use repeats::Repeats;

/// Format of the log.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum LogFormat {
    /// Readable lines.
    Text,
    /// One JSON object per line.
    Json,
}

/// Checks the value of `--log-level`: a level or directives.
pub(crate) fn level(text: &str) -> Result<String, String> {
    // The parser would take an unknown word for the name of a module.
    let is_level = |part: &str| !part.is_empty() && part.parse::<LevelFilter>().is_ok();
    let is_sound = |part: &str| part.contains('=') || is_level(part);
    match EnvFilter::builder().parse(directives(text)) {
        Ok(_) if text.split(',').all(is_sound) => Ok(text.to_owned()),
        _ => Err("expected off, error, warn, info, debug or trace, or directives such as \
                       warn,meetpoint_server::http=debug"
            .to_owned()),
    }
}

/// A level alone applies to Meetpoint's own modules; libraries log warnings and errors only. openraft's warnings are dropped: they name
/// servers by number, and the server logs the same with their names. The errors of its interface are also returned to the caller.
fn directives(text: &str) -> String {
    match text.parse::<LevelFilter>() {
        Ok(level) if level >= LevelFilter::WARN => {
            format!("warn,openraft=error,openraft::raft=off,meetpoint={text}")
        }
        _ => text.to_owned(),
    }
}

/// Changes the log level.
pub(crate) type Change = Box<dyn Fn(&str) -> Result<(), String> + Send + Sync>;

/// The running log.
#[derive(Clone)]
pub(crate) struct Log {
    filter: Handle<EnvFilter, Registry>,
    repeats: Repeats,
}

impl Log {
    /// Starts logging.
    pub(crate) fn start(format: LogFormat, level: &str) -> Self {
        let (filter, handle) = reload::Layer::new(EnvFilter::new(directives(level)));
        let repeats = Repeats::default();
        let has_colours = std::io::stderr().is_terminal() && terminal::has_escape_codes();
        let lines = fmt::layer().with_ansi(has_colours).with_writer(stderr::LogWriters);
        let lines = match format {
            LogFormat::Text if journal::reads_stderr() => lines.without_time().boxed(),
            LogFormat::Text => lines.boxed(),
            LogFormat::Json => lines.json().boxed(),
        };
        tracing_subscriber::registry().with(filter).with(lines).with(repeats.clone()).init();
        Self { filter: handle, repeats }
    }

    /// A function that changes the level later.
    pub(crate) fn change(&self) -> Change {
        let filter = self.filter.clone();
        Box::new(move |level| {
            let next = EnvFilter::new(directives(level));
            filter.reload(next).map_err(|error| format!("failed to apply --log-level {level}: {error}"))
        })
    }

    /// Logs each minute how many lines were repeated or lost.
    pub(crate) async fn summarize_each_minute(self) -> Infallible {
        loop {
            tokio::time::sleep(repeats::SUMMARY_INTERVAL).await;
            self.summarize();
        }
    }

    /// Logs how many lines were repeated or lost since the last call.
    pub(crate) fn summarize(&self) {
        self.repeats.summarize();
        let lost = stderr::lost_lines();
        if lost > 0 {
            warn!(lost, "dropped log lines because stderr was not writable");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_alone_applies_to_our_modules() {
        let check = |text: &str, expect: Option<&str>| {
            let got = level(text).map(|text| directives(&text)).ok();
            assert_eq!(got.as_deref(), expect, "{text:?}");
        };
        check("info", Some("warn,openraft=error,openraft::raft=off,meetpoint=info"));
        check("TRACE", Some("warn,openraft=error,openraft::raft=off,meetpoint=TRACE"));
        check("error", Some("error"));
        check("off", Some("off"));
        check("warn,meetpoint_server=debug", Some("warn,meetpoint_server=debug"));
        for bad in ["loud", "", "a=b=c", "info,,=x"] {
            check(bad, None);
        }
    }
}
