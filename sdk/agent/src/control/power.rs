//! Manages the control connection while the node is dormant or suspended.

use web_time::{Duration, Instant};

use super::{Control, State, Step};
use crate::api::{Event, Output};
use crate::env::Env;

/// The ping intervals of a dormant node: the usual one, and those for middleboxes that end a connection after 60 s and 30 s.
const INTERVALS: [Duration; 3] = [Duration::from_secs(90), Duration::from_secs(50), Duration::from_secs(25)];
/// Two losses whose silences differ by less than this are taken for a middlebox's timeout.
const SAME_SILENCE: Duration = Duration::from_secs(3);

/// Chooses the ping interval of a dormant node.
#[derive(Debug)]
pub(super) struct DormantPings {
    interval: Duration,
    /// The silence before the last loss. One loss shows nothing: the server may have failed.
    last_silence: Option<Duration>,
}

impl Default for DormantPings {
    fn default() -> Self {
        Self { interval: INTERVALS[0], last_silence: None }
    }
}

impl DormantPings {
    pub(super) fn lost_after(&mut self, silence: Duration) {
        if self.last_silence.replace(silence).is_some_and(|last| last.abs_diff(silence) < SAME_SILENCE) {
            let limit = silence.min(self.interval);
            self.interval = INTERVALS.into_iter().find(|interval| *interval < limit).unwrap_or(self.interval);
        }
    }
}

impl Control {
    pub(crate) fn ping(&mut self, env: &mut Env, now: Instant) {
        if let State::Member(presence) = &mut self.state {
            presence.ping(env, now);
        }
    }

    pub(crate) fn become_dormant(&mut self, env: &mut Env, now: Instant) {
        if let State::Member(presence) = &mut self.state {
            presence.dormant_interval = Some(self.dormant_pings.interval);
            // The answer marks the start of the silence, in both directions.
            presence.ping(env, now);
        }
    }

    pub(crate) fn wake(&mut self, env: &mut Env, now: Instant) {
        if let State::Member(presence) = &mut self.state {
            presence.dormant_interval = None;
            presence.mark_suspect(now);
            presence.ping(env, now);
        }
    }

    /// Checks the connection, or starts the next attempt at once.
    pub(crate) fn network_changed(&mut self, env: &mut Env, now: Instant) -> Step {
        if let State::Member(presence) = &mut self.state {
            presence.mark_suspect(now);
        }
        self.on_network_available(env, now)
    }

    pub(crate) fn is_suspended(&self) -> bool {
        matches!(self.state, State::Suspended { .. })
    }

    pub(crate) fn suspend(&mut self, env: &mut Env) -> Step {
        let retry_at = match self.state {
            State::Suspended { .. } | State::Leaving { .. } | State::Ended => return Step::None,
            State::Waiting { until, .. } => Some(until),
            State::Opening { .. } | State::Handshake { .. } | State::Member(_) => None,
        };
        let step = if self.is_member() { Step::Lost } else { Step::None };
        self.state = State::Suspended { retry_at };
        self.is_moving = false;
        self.servers.end_round();
        env.push(Output::CloseControl);
        env.event(Event::Disconnected { refusal: None, retry_in: Duration::ZERO });
        step
    }

    /// Joins at once, unless all servers have ordered a wait. False if the node is not suspended.
    pub(crate) fn resume(&mut self, now: Instant) -> bool {
        let State::Suspended { retry_at } = self.state else { return false };
        self.state =
            State::Waiting { until: retry_at.unwrap_or(now), is_optional: false, was_rejected: false };
        self.offline_since = Some(now);
        self.retry_now(now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_timeouts_shorten_the_interval() {
        let cases: [(&[u64], u64); 6] = [
            (&[60], 90),
            (&[60, 35], 90),
            (&[2, 2], 90),
            (&[60, 61], 50),
            (&[30, 30], 25),
            (&[100, 100, 60, 60], 25),
        ];
        for (silences, expected) in cases {
            let mut pings = DormantPings::default();
            for silence in silences {
                pings.lost_after(Duration::from_secs(*silence));
            }
            assert_eq!(pings.interval.as_secs(), expected, "{silences:?}");
        }
    }
}
