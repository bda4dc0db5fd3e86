//! Remembers a symptom for a while, so that its warning disappears when the symptom stops.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How long a symptom is reported after it was last seen.
const RETENTION: Duration = Duration::from_secs(10 * 60);

/// The most recent occurrence of a symptom.
pub(crate) struct LastSeen<T>(Mutex<Option<(Instant, T)>>);

impl<T> Default for LastSeen<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T: Copy> LastSeen<T> {
    /// Records an occurrence. Returns `true` if there was no recent one.
    pub(crate) fn record(&self, now: Instant, value: T) -> bool {
        let previous = self.0.lock().replace((now, value));
        previous.is_none_or(|(at, _)| now >= at + RETENTION)
    }

    /// Returns the most recent occurrence, unless it is too old.
    pub(crate) fn get(&self, now: Instant) -> Option<T> {
        let (at, value) = (*self.0.lock())?;
        (now < at + RETENTION).then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_symptom_is_forgotten_unless_it_recurs() {
        let seen = LastSeen::default();
        let start = Instant::now();

        assert!(seen.record(start, 1));
        assert!(!seen.record(start + RETENTION / 2, 2));
        assert_eq!(seen.get(start + RETENTION), Some(2));
        assert_eq!(seen.get(start + RETENTION * 2), None);
        assert!(seen.record(start + RETENTION * 2, 3));
    }
}
