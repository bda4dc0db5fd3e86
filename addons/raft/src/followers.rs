//! The followers that answer this server while it leads, and the leader lease that results.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::handle::{Raft, state};
use crate::types::Metrics;

/// A majority that was silent for longer may have elected another server.
const LEADER_LEASE: Duration = Duration::from_secs(2);
/// A server keeps up if it has everything that was committed this long ago. The same time makes a
/// disk count as hung.
const MAX_LAG: Duration = Duration::from_secs(5);

/// This server's observations of the others. Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Followers {
    all: Arc<Mutex<HashMap<u64, Follower>>>,
    /// Extends [`LEADER_LEASE`] if the election timeout is longer, so that a leader does not step
    /// down before the others could replace it. Set it before cloning.
    pub(crate) min_lease: Duration,
}

#[derive(Debug, Clone, Default)]
struct Follower {
    /// The time at which the last request was sent that the server answered as a follower.
    asked: Option<Instant>,
    /// The server has stored all entries that were committed at this time.
    current_at: Option<Instant>,
    /// When the server last received a part of an entry or of a snapshot.
    progressed: Option<Instant>,
    /// Why it has not stored the last entries or snapshot.
    refusal: Option<String>,
    /// The start of the server's process, in milliseconds since 1970.
    started_ms: Option<i64>,
    /// The reason why the last connection to the server failed.
    failure: Option<String>,
}

impl Followers {
    pub(crate) fn note(&self, server: u64, asked: Instant) {
        let mut all = self.all.lock();
        let follower = all.entry(server).or_default();
        // Heartbeats overtake long requests.
        follower.asked = follower.asked.max(Some(asked));
    }

    /// Records that a server has all entries that were committed at this time.
    pub(crate) fn note_current(&self, server: u64, at: Instant) {
        let mut all = self.all.lock();
        let follower = all.entry(server).or_default();
        follower.current_at = follower.current_at.max(Some(at));
    }

    /// Records that a server lacks entries which it was assumed to have.
    pub(crate) fn note_conflict(&self, server: u64) {
        self.all.lock().entry(server).or_default().current_at = None;
    }

    /// Whether a server responds and is at most [`MAX_LAG`] behind.
    pub(crate) fn keeps_up(&self, server: u64) -> bool {
        let current_at = self.all.lock().get(&server).and_then(|follower| follower.current_at);
        self.answers(server) && current_at.is_some_and(|at| at.elapsed() < MAX_LAG)
    }

    /// Records that a server was reached, and the start of its process in milliseconds since 1970.
    pub(crate) fn note_start(&self, server: u64, started_ms: i64) {
        let mut all = self.all.lock();
        let follower = all.entry(server).or_default();
        (follower.started_ms, follower.failure) = (Some(started_ms), None);
    }

    pub(crate) fn note_failure(&self, server: u64, failure: String) {
        self.all.lock().entry(server).or_default().failure = Some(failure);
    }

    pub(crate) fn note_progress(&self, server: u64) {
        self.all.lock().entry(server).or_default().progressed = Some(Instant::now());
    }

    /// Records the outcome of sending entries or a snapshot.
    pub(crate) fn note_stored<T>(&self, server: u64, outcome: &std::io::Result<T>) {
        let mut all = self.all.lock();
        let follower = all.entry(server).or_default();
        follower.progressed = outcome.is_ok().then(Instant::now).or(follower.progressed);
        follower.refusal = outcome.as_ref().err().map(ToString::to_string);
    }

    pub(crate) fn has_progressed(&self, server: u64, within: Duration) -> bool {
        self.all
            .lock()
            .get(&server)
            .and_then(|follower| follower.progressed)
            .is_some_and(|at| at.elapsed() < within)
    }

    /// The names of the servers that have not stored what they were sent last, with the reasons.
    pub(crate) fn refusals(&self, now: &Metrics) -> BTreeMap<String, String> {
        let all = self.all.lock();
        let servers = now.membership_config.nodes();
        servers
            .filter_map(|(id, address)| Some((address.name.clone(), all.get(id)?.refusal.clone()?)))
            .collect()
    }

    pub(crate) fn started_ms(&self, server: u64) -> Option<i64> {
        self.all.lock().get(&server)?.started_ms
    }

    /// Whether a server, with or without a vote, has answered this one lately.
    pub(crate) fn answers(&self, server: u64) -> bool {
        let asked = self.all.lock().get(&server).and_then(|follower| follower.asked);
        asked.is_some_and(|asked| asked.elapsed() < LEADER_LEASE.max(self.min_lease))
    }

    /// Logs which servers do not answer this one while it leads, and why.
    pub(crate) async fn log_silent(&self, raft: &Raft) {
        let mut silent = BTreeSet::new();
        loop {
            sleep(LEADER_LEASE).await;
            let now = state(raft);
            for (id, address) in now.membership_config.nodes().filter(|(id, _)| **id != now.id) {
                let (name, addr) = (&address.name, &address.raft);
                if self.answers(*id) {
                    if silent.remove(id) {
                        info!(name, addr, "server is responding again");
                    }
                } else if silent.insert(*id) {
                    let failure = self.all.lock().get(id).and_then(|follower| follower.failure.clone());
                    let reason = failure.unwrap_or_else(|| "request timed out".to_owned());
                    warn!(name, addr, reason, "server is not responding");
                }
            }
        }
    }

    /// The other voting servers that follow this one.
    pub(crate) fn of(&self, now: &Metrics) -> Vec<u64> {
        now.membership_config.voter_ids().filter(|id| *id != now.id && self.answers(*id)).collect()
    }

    /// Whether this server leads and a majority has answered it within [`LEADER_LEASE`].
    pub(crate) fn has_leader_lease(&self, now: &Metrics) -> bool {
        let with_itself = self.of(now).len() + 1;
        now.current_leader == Some(now.id) && 2 * with_itself > now.membership_config.voter_ids().count()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::types::{Address, Membership};

    fn leading(voters: BTreeSet<u64>) -> Metrics {
        let nodes: BTreeMap<u64, Address> = voters.iter().map(|id| (*id, Address::default())).collect();
        let members = openraft::Membership::new(vec![voters], nodes).expect("members");
        Metrics {
            current_leader: Some(1),
            membership_config: Arc::new(Membership::new(None, members)),
            ..Metrics::new_initial(1)
        }
    }

    #[test]
    fn leader_lease_needs_answers_of_a_majority() {
        let followers = Followers::default();
        assert!(followers.has_leader_lease(&leading([1].into())), "it is the only one");
        let three = leading([1, 2, 3].into());
        assert!(!followers.has_leader_lease(&three));
        followers.note(2, Instant::now());
        assert!(followers.has_leader_lease(&three));
        assert!(!followers.has_leader_lease(&leading([1, 2, 3, 4].into())));
        assert!(!followers.has_leader_lease(&Metrics { current_leader: Some(2), ..three }));
    }
}
