//! Dead members whose place a member of another name has taken, as in a cloud that replaces machines.
//!
//! The side with the quorum gives such members up. A death alone is not enough: a majority of five that had shrunk to three could lose one
//! member to the other side, and both sides would have the quorum.

use std::time::Instant;

use super::{Membership, Timer};
use crate::record::Standing;

/// The periods from a change to the count. A member that crashed just before its replacement joined is suspected by then.
const COUNT_DELAY_PERIODS: u32 = 3;

impl Membership {
    /// Follows a change of the view.
    pub(super) fn track_size(&mut self, now: Instant) {
        let registered = self.view.registered();
        self.size = if self.has_just_joined(now) { registered } else { self.size.min(registered) };
        if registered > self.size && self.timers.get(&Timer::Replacements).is_none() {
            self.timers.set(Timer::Replacements, Some(now + self.config.period * COUNT_DELAY_PERIODS));
        }
    }

    /// Gives up the dead members beyond the cluster's size. All members choose them in the same order.
    pub(super) fn give_up_replaced(&mut self, now: Instant) {
        let with = |standing| self.view.iter().filter(move |member| member.standing == standing);
        self.size = self.size.max(with(Standing::Alive).count());
        if !self.has_quorum {
            return;
        }
        let mut dead: Vec<_> =
            with(Standing::Dead).map(|member| (member.profile.started_unix_ms, member.id)).collect();
        dead.sort_unstable();
        for (_, node) in dead.into_iter().take(self.view.registered().saturating_sub(self.size)) {
            self.give_up(now, node);
        }
    }
}
