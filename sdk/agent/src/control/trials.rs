//! Trial connections, which probe other servers without interrupting the current connection or
//! connection attempt.
//!
//! The node opens trial connections in these situations:
//!
//! * The node is disconnected. It joins the first server that accepts a connection.
//! * The handshake of a node that is rejoining has stalled while the application is waiting.
//! * The node is looking for its *home* server (the one that holds the cluster key) while connected
//!   to a different one.
//! * The current server has no Raft leader. The node looks for a server that has one, since that is
//!   where its peers are likely to be.
//! * The node needs another route to the server because its source address is no longer allowed.
//!   Loopback addresses are ruled out when the cluster becomes PUBLIC, and public addresses when it
//!   becomes PRIVATE.
//! * A ping has gone unanswered for too long. The node fails over to the first server that accepts
//!   a connection (see [`recovery`](super::recovery)).

use web_time::Instant;

use super::presence::Presence;
use super::{Control, State, Step, Urgency};
use crate::api::Trial;
use crate::env::Env;

impl Control {
    /// Sets the time of a member's next trial, if it needs one.
    pub(super) fn plan_trial(&mut self, env: &mut Env, now: Instant) {
        let State::Member(presence) = &mut self.state else { return };
        presence.trial_at =
            if presence.renewal.is_none() || presence.is_leaderless || presence.needs_new_address {
                self.servers.next_trial(now, env.config.backoff.base, &mut env.rng)
            } else {
                self.servers.end_trials();
                None
            };
    }

    /// Sets whether the member has to come by another address.
    pub(crate) fn set_needs_new_address(&mut self, env: &mut Env, now: Instant, needs_new_address: bool) {
        if let State::Member(presence) = &mut self.state
            && presence.needs_new_address != needs_new_address
        {
            presence.needs_new_address = needs_new_address;
            self.plan_trial(env, now);
        }
    }

    /// Takes the result of a trial connection.
    pub(crate) fn server_tried(&mut self, env: &mut Env, now: Instant, server: usize, trial: Trial) -> Step {
        let has_opened = trial != Trial::Failed;
        let is_current = server == self.servers.current();
        match self.state {
            State::Opening { is_confirmed: false, .. } if is_current && self.urgency == Urgency::Urgent => {
                if has_opened {
                    self.open_confirmed(env, now, server);
                }
            }
            State::Opening { .. } | State::Waiting { .. } => {
                if has_opened && self.servers.prefer(now, server) {
                    self.open_confirmed(env, now, server);
                }
            }
            State::Handshake { race_at: None, .. } if is_current && self.may_restart_handshake => {
                if has_opened {
                    self.may_restart_handshake = false;
                    self.open_confirmed(env, now, server);
                }
            }
            State::Member(ref presence) if has_opened && presence.outstanding.is_overdue() => {
                if is_current || self.servers.prefer(now, server) {
                    self.backoff.reset();
                    self.open_confirmed(env, now, server);
                    return Step::Lost;
                }
            }
            State::Member(Presence { trial_at: Some(_), is_leaderless, .. }) => {
                let is_better = trial == Trial::Opened || (trial == Trial::Leaderless && !is_leaderless);
                if is_better && self.servers.move_to(server) {
                    self.open(env, now, server);
                    return Step::Lost;
                }
                self.plan_trial(env, now);
            }
            State::Member(_)
            | State::Handshake { .. }
            | State::Leaving { .. }
            | State::Suspended { .. }
            | State::Ended => {}
        }
        Step::None
    }

    /// Opens the control connection to a server that has just accepted a trial connection.
    fn open_confirmed(&mut self, env: &mut Env, now: Instant, server: usize) {
        self.open(env, now, server);
        if let State::Opening { is_confirmed, .. } = &mut self.state {
            *is_confirmed = true;
        }
    }
}
