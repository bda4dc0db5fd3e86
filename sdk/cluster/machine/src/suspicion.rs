//! How long a suspected member has to refute the suspicion.

use std::time::Duration;

use crate::config::Config;
use crate::record::CONFIRMATIONS;

/// The duration of a suspicion. Each confirmation shortens it by Lifeguard's logarithm (section 4.2), from
/// [`Config::lone_suspicion`] times [`Config::suspicion`] down to the latter. If no other member could confirm it, it has the
/// shortest duration from the start.
pub(crate) fn lasts(config: &Config, accusers: usize, present: usize) -> Duration {
    let Config { suspicion: least, lone_suspicion: most, .. } = *config;
    let possible = CONFIRMATIONS.min(present.saturating_sub(3));
    let confirmed = accusers.saturating_sub(1).min(possible);
    if confirmed == possible {
        return least;
    }
    let done = (confirmed as f64 + 1.0).ln() / (possible as f64 + 1.0).ln();
    least.mul_f64(f64::from(most) - f64::from(most.saturating_sub(1)) * done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirmations_shorten_a_suspicion() {
        let config = Config::default();
        for (accusers, present, seconds) in [
            (1, 100, 15.0),
            (2, 100, 10.0),
            (3, 100, 7.1),
            (4, 100, 5.0),
            (9, 100, 5.0),
            (1, 2, 5.0),
            (1, 3, 5.0),
            (1, 4, 15.0),
            (2, 4, 5.0),
        ] {
            let lasts = lasts(&config, accusers, present).as_secs_f64();
            assert!((lasts - seconds).abs() < 0.1, "{accusers} of {present}: {lasts}");
        }
    }
}
