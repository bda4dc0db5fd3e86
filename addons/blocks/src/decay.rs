//! Exponential decay of a block's temperature: it halves with each half-life. Pure.

use std::time::Duration;

/// A temperature and the time at which it had that value.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Heat {
    pub(crate) value: f64,
    pub(crate) at_ms: u64,
}

impl Heat {
    /// The temperature at `now_ms`. An earlier time than `at_ms` counts as `at_ms`, because clocks differ slightly.
    pub(crate) fn at(self, now_ms: u64, half_life: Duration) -> f64 {
        self.value * left(now_ms.saturating_sub(self.at_ms), half_life)
    }

    /// Adds uses at a time, which may lie before the newest ones. The order of calls does not matter.
    pub(crate) fn add(self, uses: f64, used_ms: u64, half_life: Duration) -> Self {
        let at_ms = self.at_ms.max(used_ms);
        let value = self.at(at_ms, half_life) + uses * left(at_ms - used_ms, half_life);
        Self { value, at_ms }
    }

    /// This temperature, decayed to a later time.
    pub(crate) fn decayed(self, now_ms: u64, half_life: Duration) -> Self {
        Self { value: self.at(now_ms, half_life), at_ms: self.at_ms.max(now_ms) }
    }
}

/// The fraction of a temperature that remains after `elapsed_ms`.
fn left(elapsed_ms: u64, half_life: Duration) -> f64 {
    // With a half-life of zero nothing remains after a millisecond.
    let half_life_ms = (half_life.as_secs_f64() * 1_000.0).max(f64::MIN_POSITIVE);
    (-(elapsed_ms as f64) / half_life_ms).exp2()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);
    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn temperature_halves_each_half_life() {
        let heat = Heat::default().add(8.0, HOUR_MS, HOUR);
        for (hours, expected) in [(0, 8.0), (1, 8.0), (2, 4.0), (4, 1.0), (1_000_000, 0.0)] {
            assert_eq!(heat.at(hours * HOUR_MS, HOUR), expected, "after {hours} hours");
        }
        assert_eq!(heat.at(HOUR_MS, Duration::ZERO), 8.0);
        assert_eq!(heat.at(HOUR_MS + 1, Duration::ZERO), 0.0);
    }

    #[test]
    fn late_uses_count_as_if_they_had_come_in_time() {
        let in_order = Heat::default().add(4.0, 0, HOUR).add(1.0, HOUR_MS, HOUR);
        let late = Heat::default().add(1.0, HOUR_MS, HOUR).add(4.0, 0, HOUR);
        assert_eq!(in_order, late);
        assert_eq!(late, Heat { value: 3.0, at_ms: HOUR_MS });
        assert_eq!(late.decayed(2 * HOUR_MS, HOUR), Heat { value: 1.5, at_ms: 2 * HOUR_MS });
        assert_eq!(late.decayed(0, HOUR), late);
    }
}
