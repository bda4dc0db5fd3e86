//! Opens the successors of failed sockets, and tells the agent and the router about a new port.

use meetpoint_agent::Input;
use web_time::{Duration, Instant};

use super::Driver;
use super::port_mapping::ipv4_port;

/// The delay before the first attempt, in which other tasks release the old socket. It doubles
/// with each attempt, so that a system on which every socket fails does not keep the node busy.
const MIN_DELAY: Duration = Duration::from_millis(10);
const MAX_DELAY: Duration = Duration::from_secs(30);
/// The delays start over once a socket has worked for this long.
const STABLE_TIME: Duration = Duration::from_secs(10);
/// The number of failed attempts after which another program is assumed to have taken the port.
const MAX_PORT_FAILURES: u32 = 5;

/// The schedule of the attempts to open a socket.
#[derive(Debug, Default)]
pub(super) struct Reopening {
    due: Option<Instant>,
    delay: Duration,
    attempted_at: Option<Instant>,
    failures: u32,
}

impl Reopening {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn schedule(&mut self, now: Instant) {
        let is_repeated = self.attempted_at.is_some_and(|at| now < at + STABLE_TIME);
        self.delay = if is_repeated { MAX_DELAY.min(self.delay * 2) } else { MIN_DELAY };
        self.due = Some(now + self.delay);
    }
}

impl Driver {
    /// Replaces the retired sockets if an attempt is due.
    pub(super) fn reopen_sockets(&mut self, now: Instant) {
        let state = &mut self.reopening;
        if state.due.take_if(|due| *due <= now).is_none() {
            return;
        }

        let old_port = ipv4_port(&self.parts);
        state.attempted_at = Some(now);
        if let Err(error) = self.parts.mux.reopen(state.failures >= MAX_PORT_FAILURES) {
            if state.failures == MAX_PORT_FAILURES {
                tracing::warn!(%error, "failed to replace a UDP socket that stopped working; retrying");
            }
            state.failures = state.failures.saturating_add(1);
            state.schedule(now);
        } else {
            state.failures = 0;
        }

        if ipv4_port(&self.parts) != old_port && self.port_mapping.restart(&self.parts, &self.tasks) {
            self.feed(Input::Mapped { addrs: Vec::new() });
        }
        self.report_interfaces();
    }
}
