//! Stops sending batches to a peer while they may be the cause of lost data.
//!
//! Some network drivers drop batches without an error. Checks and probes are single packets, so
//! the path then seems to work. Sending packets separately only costs CPU time, so it is the first
//! reaction to any lasting loss.

use web_time::{Duration, Instant};

use crate::clock;

const MIN_PAUSE: Duration = Duration::from_secs(30);
const MAX_PAUSE: Duration = Duration::from_secs(3_600);
const GROWTH_FACTOR: u32 = 4;

/// When the most recent pause ends, and its length.
#[derive(Debug, Default)]
pub(super) struct BatchPause(Option<(Instant, Duration)>);

impl BatchPause {
    /// Starts a pause, unless one is active. It is longer if the loss has returned soon after the
    /// previous one.
    pub(super) fn start(&mut self, now: Instant) {
        let length = match self.0 {
            Some((end, _)) if now < end => return,
            Some((end, length)) if now < end + length => MAX_PAUSE.min(length * GROWTH_FACTOR),
            _ => MIN_PAUSE,
        };
        self.0 = Some((now + length, length));
    }

    /// This runs for every transmission, so it only reads the clock if there has been a pause.
    pub(super) fn is_active(&self) -> bool {
        self.0.is_some_and(|(end, _)| clock::now() < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_while_the_loss_keeps_returning() {
        let start = clock::now();
        let mut pause = BatchPause::default();

        let lengths = [0, 10, 35, 160, 5_000].map(|second| {
            pause.start(start + Duration::from_secs(second));
            pause.0.map(|(_, length)| length.as_secs())
        });

        assert_eq!(lengths, [30, 30, 120, 480, 30].map(Some));
    }
}
