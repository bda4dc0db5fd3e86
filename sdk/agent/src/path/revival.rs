//! Restores a lost direct path without a new introduction.
//!
//! Consent expires after a few seconds of silence, for example while the peer is frozen or a cable
//! is unplugged. A new introduction requires both nodes to reach a server, which may be down at the
//! same time. While a connection is waiting, a node therefore keeps its keys, responds to the peer's
//! checks, and occasionally checks the direct pair that it last used. It sends no data until such a
//! check has succeeded.

use meetpoint_proto::NodeId;
use web_time::{Duration, Instant};

use super::{Context, PathAgent, Timer};
use crate::api::{Base, Path, PathKind};

/// The interval between checks of a lost pair. It exceeds the pause between two introductions,
/// because a check could disturb the NAT mappings that hole punching is about to create.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

impl PathAgent {
    /// Remembers a newly selected pair if it is direct.
    pub(super) fn remember(&mut self, path: Path) {
        if path.kind == PathKind::Direct && matches!(path.pair.base, Base::Main | Base::Extra(_)) {
            self.last_direct = Some(path.pair);
        }
    }

    /// Returns whether the path could recover without a ticket.
    pub(crate) fn may_revive(&self) -> bool {
        self.last_direct.is_some()
    }

    /// Discards all state of a finished path, except what is needed to revive it.
    pub(crate) fn await_revival(&mut self, now: Instant, own: NodeId) {
        let finished = std::mem::replace(self, Self::new(own, self.peer));

        self.keys = finished.keys;
        self.last_direct = finished.last_direct;
        self.timers.set(Timer::Revival, Some(now + CHECK_INTERVAL));
    }

    /// Checks the last direct pair, or forgets it if nothing is waiting for the path.
    pub(super) fn check_lost_pair(&mut self, now: Instant, cx: &mut Context<'_>) {
        if !self.is_finished() {
            return;
        }

        self.last_direct.take_if(|pair| !cx.is_awaited || !cx.network.may_answer(pair.remote));
        if let Some((pair, ticket)) = self.last_direct.zip(self.keys.proven()) {
            // A paced check is as good as a lost one.
            let _ = self.send_check(now, cx, ticket, pair);
            self.timers.set(Timer::Revival, Some(now + CHECK_INTERVAL));
        }
    }

    /// Returns the extra socket that must stay open so that the path can be revived.
    pub(super) fn socket_for_revival(&self) -> Option<u16> {
        match self.last_direct?.base {
            Base::Extra(number) if !self.is_open() => Some(number),
            _ => None,
        }
    }
}
