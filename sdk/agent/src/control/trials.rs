//! Trial connections, which probe other servers without interrupting the current connection or
//! connection attempt.
//!
//! The node opens trial connections in these situations:
//!
//! * The node is disconnected. It joins the first server that accepts a connection.
//! * The node is connected to a foreign server (one without the cluster key) and is looking for its
//!   home server.
//! * The current server has no Raft leader. The node looks for a server that does, since its peers
//!   are probably connected there.
//! * The node's address is no longer allowed: it connected over loopback and the cluster became
//!   PUBLIC, or from a public address and the cluster became PRIVATE. It looks for another way to
//!   reach the server.
//! * A ping has gone unanswered for too long. The node fails over to the first server that accepts
//!   a connection (see [`recovery`](super::recovery)).

use std::time::Instant;

use super::presence::Presence;
use super::{Control, State, Step, Urgency};
use crate::api::Trial;
use crate::env::Env;

impl Control {
    /// Sets the time of a member's next trial, if it needs one.
    pub(super) fn plan_trial(&mut self, env: &mut Env, now: Instant) {
        let State::Member(presence) = &mut self.state else { return };
        presence.trial_at = if presence.renewal.is_none() || presence.is_leaderless || presence.is_misplaced {
            self.servers.next_trial(now, env.config.backoff.base, &mut env.rng)
        } else {
            self.servers.end_trials();
            None
        };
    }

    /// Sets whether the member has to come by another address.
    pub(crate) fn set_misplaced(&mut self, env: &mut Env, now: Instant, is_misplaced: bool) {
        if let State::Member(presence) = &mut self.state
            && presence.is_misplaced != is_misplaced
        {
            presence.is_misplaced = is_misplaced;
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
        Step::Quiet
    }

    /// Opens the control connection to a server that has just accepted a trial connection.
    fn open_confirmed(&mut self, env: &mut Env, now: Instant, server: usize) {
        self.open(env, now, server);
        if let State::Opening { is_confirmed, .. } = &mut self.state {
            *is_confirmed = true;
        }
    }
}
