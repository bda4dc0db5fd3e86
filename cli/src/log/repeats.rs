//! Deduplicates repeated warnings and errors in the log.
//!
//! A condition such as running out of file descriptors can produce the same message many times per
//! second. The first occurrence is logged immediately. After that, a summary with the repeat count
//! is logged once per minute.
//!
//! Messages from the same call site often differ only in an ID or an address. Up to [`MAX_TEXTS`]
//! distinct messages are logged per call site; any others share a single counter. This keeps the
//! log readable and caps its growth rate during any kind of failure.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_server::FAILED_LOGIN_TARGET;
use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber, warn};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// How often the counts are logged.
pub(super) const SUMMARY_INTERVAL: Duration = Duration::from_secs(60);
/// Different lines of one place in the source that are logged before they are counted together.
const MAX_TEXTS: usize = 10;

/// Counts repeated complaints. Clones share their counts.
#[derive(Clone, Default)]
pub(crate) struct Repeats(Arc<Mutex<BTreeMap<&'static str, CallSite>>>);

/// The recent complaints of one place in the source.
#[derive(Default)]
struct CallSite {
    complaints: Vec<Complaint>,
    /// Further complaints beyond [`MAX_TEXTS`], and the last one of them.
    others: u64,
    last: String,
}

/// A complaint that was logged, and its repetitions since then or since they were last logged.
struct Complaint {
    text: String,
    count: u64,
    /// The line was not repeated in the last interval.
    is_idle: bool,
}

impl Repeats {
    /// Counts a complaint. True if it has to be logged.
    fn is_new(&self, place: &'static str, text: String) -> bool {
        let mut places = self.0.lock();
        let place = places.entry(place).or_default();
        if let Some(known) = place.complaints.iter_mut().find(|known| known.text == text) {
            known.count += 1;
            return false;
        }
        if place.complaints.len() == MAX_TEXTS {
            (place.others, place.last) = (place.others + 1, text);
            return false;
        }
        place.complaints.push(Complaint { text, count: 0, is_idle: false });
        true
    }

    /// Logs the counts, and forgets complaints that were not repeated for an interval.
    pub(super) fn summarize(&self) {
        for (count, text) in self.take() {
            warn!(count, "repeated: {text}");
        }
    }

    fn take(&self) -> Vec<(u64, String)> {
        let mut places = self.0.lock();
        let mut counts = Vec::new();
        places.retain(|_, place| {
            place.complaints.retain_mut(|known| {
                let (count, was_idle) = (std::mem::take(&mut known.count), known.is_idle);
                known.is_idle = count == 0;
                if count > 0 {
                    counts.push((count, known.text.clone()));
                }
                !(was_idle && known.is_idle)
            });
            if place.others > 0 {
                counts.push((std::mem::take(&mut place.others), std::mem::take(&mut place.last)));
            }
            !place.complaints.is_empty()
        });
        counts
    }
}

impl<S: Subscriber> Layer<S> for Repeats {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        // A more verbose level is greater. The summaries come from this module.
        if *metadata.level() > Level::WARN
            || [module_path!(), FAILED_LOGIN_TARGET].contains(&metadata.target())
        {
            return true;
        }
        let mut text = Text::default();
        event.record(&mut text);
        self.is_new(metadata.name(), text.message + &text.fields)
    }
}

/// An event as text, without its time and its spans.
#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string does not fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_complaint_is_logged_once_and_then_counted() {
        let repeats = Repeats::default();
        let tell = |text: &str, times: usize| {
            (0..times).filter(|_| repeats.is_new("accept", text.to_owned())).count()
        };
        assert_eq!((tell("no descriptor", 600), tell("aborted", 1)), (1, 1));
        assert_eq!(repeats.take(), [(599, "no descriptor".to_owned())]);
        assert_eq!(tell("no descriptor", 600), 0);
        assert_eq!(repeats.take(), [(600, "no descriptor".to_owned())]);
        // `aborted` was idle for an interval, and is forgotten.
        assert_eq!((tell("no descriptor", 1), tell("aborted", 2)), (0, 1));
    }

    #[test]
    fn complaints_that_differ_are_counted_together() {
        let repeats = Repeats::default();
        let logged = (0..1000).filter(|id| repeats.is_new("join", format!("node {id}"))).count();
        assert_eq!(logged, MAX_TEXTS);
        assert_eq!(repeats.take(), [(990, "node 999".to_owned())]);
        assert_eq!(repeats.take(), []);
        assert!(repeats.0.lock().is_empty());
    }
}
