//! Chooses the keepalive interval that prevents an idle NAT mapping from expiring.
//!
//! If the interval is too long, peers can no longer reach the node. If it is too short, an idle
//! node sends unnecessary traffic. To strike a balance, the interval is derived from the mapping
//! lifetime measured by `nat::lifetime`.
//!
//! A default applies until that measurement is available. If the mapping is lost during consecutive
//! idle periods, the interval is assumed to be too long and is shortened. A single loss is ignored,
//! because the NAT may simply have restarted.

use web_time::{Duration, Instant};

/// The shortest interval: RFC 8445, section 11 calls it Tr and allows none below.
const MIN_INTERVAL: Duration = Duration::from_secs(15);
/// The interval where nothing is known. Many NATs drop a mapping after 30 s of silence, so that a few lost packets
/// and their repetitions still come in time.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(20);
/// How long the repetitions of an unanswered check take. They are to come before the NAT forgets the mapping.
const RETRANSMISSION_TIME: Duration = Duration::from_secs(5);
/// The longest interval, whatever the NAT's timeout: consent ends after 30 s (RFC 7675, section 5.1) and has to be renewed before,
/// and the server should not know an outdated mapping for longer.
const MAX_INTERVAL: Duration = Duration::from_secs(25);

/// Chooses the interval of keepalives.
#[derive(Debug, Default)]
pub(crate) struct Keepalive {
    measured: Option<Duration>,
    /// The length of a silence after which the mapping had changed.
    forgotten: Option<Duration>,
    /// The mapping had changed at the last observation.
    has_moved: bool,
    /// While the node is idle: the next of the moments at which it sends all its periodic traffic, to wake the radio once.
    pub(crate) beat: Option<Instant>,
}

impl Keepalive {
    /// The keepalive interval: the NAT's mapping lifetime, less the time for retransmissions.
    pub(crate) fn interval(&self) -> Duration {
        let life = self.measured.or(self.forgotten);
        life.map_or(DEFAULT_INTERVAL, |life| {
            life.saturating_sub(RETRANSMISSION_TIME).clamp(MIN_INTERVAL, MAX_INTERVAL)
        })
    }

    /// A beat includes a ping, which has to come before the server's.
    fn beat_interval(&self) -> Duration {
        self.interval().min(DEFAULT_INTERVAL)
    }

    pub(crate) fn schedule_beat(&mut self, now: Instant) {
        self.beat = Some(now + self.beat_interval());
    }

    pub(crate) fn last_beat(&self) -> Option<Instant> {
        self.beat?.checked_sub(self.beat_interval())
    }

    /// The last beat up to `due`, or else the next one. `None` unless the node is idle.
    pub(crate) fn aligned_time(&self, due: Instant) -> Option<Instant> {
        let next = self.beat?;
        let interval = self.beat_interval();
        let beats = due.saturating_duration_since(next).as_millis() / interval.as_millis();
        Some(next + interval * u32::try_from(beats).ok()?)
    }

    /// The longest idle time that a mapping was seen to survive.
    pub(crate) fn lifetime(&self) -> Option<Duration> {
        self.measured
    }

    /// Notes that a mapping has survived this idle time.
    pub(crate) fn measured(&mut self, life: Duration) {
        self.measured = Some(life);
        self.forgotten = None;
    }

    /// Notes that the mapping was unchanged after a silence of this length.
    pub(crate) fn on_mapping_survived(&mut self, silence: Duration) {
        self.has_moved &= silence < MIN_INTERVAL;
    }

    /// Notes that the mapping had changed after a silence of this length. A NAT that is known to remember for longer, or has
    /// remembered the silence before, has been restarted, or does so now and then; that is no reason to send more often.
    pub(crate) fn on_mapping_changed(&mut self, silence: Duration) {
        if silence < MIN_INTERVAL {
            return;
        }
        let is_habit = std::mem::replace(&mut self.has_moved, true);
        if is_habit && self.measured.is_none_or(|life| silence >= life) {
            let shortest = self.forgotten.map_or(silence, |before| before.min(silence));
            (self.measured, self.forgotten) = (None, Some(shortest));
        }
    }

    /// Forgets all results, after a change of the network.
    pub(crate) fn reset(&mut self) {
        *self = Self { beat: self.beat, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Duration = Duration::from_secs(1);

    enum Observation {
        Measured(u32),
        MovedAfter(u32),
        HeldFor(u32),
        Reset,
    }

    #[test]
    fn interval_follows_the_measured_lifetime() {
        use Observation::{HeldFor, Measured, MovedAfter, Reset};
        let cases: [(&[Observation], u32); 12] = [
            (&[], 20),
            (&[Measured(25)], 20),
            (&[Measured(18)], 15),
            (&[Measured(29)], 24),
            (&[Measured(600)], 25),
            // Once may be a restart, and so may twice with a silence between that was remembered.
            (&[MovedAfter(20)], 20),
            (&[MovedAfter(20), HeldFor(20), MovedAfter(20)], 20),
            (&[MovedAfter(20), HeldFor(3), MovedAfter(20)], 15),
            (&[MovedAfter(20), MovedAfter(19)], 15),
            // A NAT that remembers for longer has been restarted.
            (&[Measured(29), MovedAfter(24), MovedAfter(24)], 24),
            // A measurement that is contradicted no longer counts.
            (&[Measured(25), MovedAfter(40), MovedAfter(40)], 25),
            (&[MovedAfter(20), MovedAfter(20), Reset], 20),
        ];
        for (number, (told, expect_s)) in cases.iter().enumerate() {
            let mut keepalive = Keepalive::default();
            for told in *told {
                match told {
                    Measured(s) => keepalive.measured(S * *s),
                    MovedAfter(s) => keepalive.on_mapping_changed(S * *s),
                    HeldFor(s) => keepalive.on_mapping_survived(S * *s),
                    Reset => keepalive.reset(),
                }
            }
            assert_eq!(keepalive.interval(), S * *expect_s, "case {number}");
        }
    }

    /// A mapping that changes at once does not change because of silence.
    #[test]
    fn change_after_a_short_silence_does_not_shorten_the_interval() {
        let mut keepalive = Keepalive::default();
        keepalive.on_mapping_changed(S * 3);
        keepalive.on_mapping_changed(S * 3);
        assert_eq!(keepalive.interval(), DEFAULT_INTERVAL);
    }
}
