//! Decides when the node may request another allocation after a failed attempt.

use web_time::{Duration, Instant};

/// The longest delay after the relay could not be reached, if the node is in a hurry.
const HURRIED_DELAY: Duration = Duration::from_secs(1);

/// Whether the node has to wait before it requests an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Retry {
    #[default]
    Allowed,
    /// The relay has not responded. A hurry shortens this delay.
    AfterSilence { failed_at: Instant, until: Instant },
    /// The relay has rejected the request. This delay also applies in a hurry.
    AfterRejection { until: Instant },
}

impl Retry {
    pub(super) const fn deadline(self) -> Option<Instant> {
        match self {
            Self::Allowed => None,
            Self::AfterSilence { until, .. } | Self::AfterRejection { until } => Some(until),
        }
    }

    pub(super) fn is_allowed(self, now: Instant) -> bool {
        self.deadline().is_none_or(|until| until <= now)
    }

    /// Returns `true` once when the delay has elapsed.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        let is_due = self.deadline().is_some_and(|until| until <= now);
        if is_due {
            *self = Self::Allowed;
        }
        is_due
    }

    pub(super) fn hurry(&mut self) {
        if let Self::AfterSilence { failed_at, until } = self {
            *until = (*until).min(*failed_at + HURRIED_DELAY);
        }
    }

    /// Makes any delay elapse now, because its cause may have gone away.
    pub(super) fn cut_short(&mut self, now: Instant) {
        if let Self::AfterSilence { until, .. } | Self::AfterRejection { until } = self {
            *until = (*until).min(now);
        }
    }
}
