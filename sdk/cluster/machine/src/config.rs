//! The settings of the failure detector and of the quorum.

use std::time::Duration;

use crate::quorum::Quorum;

/// Settings of one member. All members of a cluster should have the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The unit of time of the failure detector: a probe that nothing has answered for one period makes its target
    /// suspect.
    pub period: Duration,
    /// A direct probe that is unanswered for this long is also made by other members.
    pub probe_timeout: Duration,
    /// How long a suspected member has to refute the suspicion before it is declared dead, once several members suspect it.
    pub suspicion: Duration,
    /// How many times longer a suspicion lasts that no other member confirms (Lifeguard, section 4.2). 1: no longer.
    pub lone_suspicion: u32,
    /// The upper bound of Lifeguard's local health (section 4.1). Each point lengthens the probe timeouts of a member that may
    /// itself be slow by their base value. 0 turns this off, as in plain SWIM.
    pub max_local_health: u32,
    /// The number of members that are asked to probe indirectly.
    pub indirect_probes: usize,
    /// The number of members that gossip is sent to in each round.
    pub fan_out: usize,
    /// How long dead members are tried again.
    pub retry_dead_for: Duration,
    /// The rule by which one side of a partition may go on, until one is set for the whole cluster.
    pub quorum: Quorum,
}

impl Default for Config {
    /// For a LAN or the internet: a crash is suspected after about a second and certain five seconds later.
    fn default() -> Self {
        Self {
            period: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            suspicion: Duration::from_secs(5),
            lone_suspicion: 3,
            max_local_health: 8,
            indirect_probes: 3,
            fan_out: 3,
            retry_dead_for: Duration::from_secs(24 * 60 * 60),
            quorum: Quorum::default(),
        }
    }
}

impl Config {
    /// The interval and the number of misses that come nearest to the default settings.
    pub const HEARTBEAT: (Duration, u32) = (Duration::from_secs(1), 7);

    /// The settings that declare a crashed member dead about `interval * misses` after its crash, in the words of
    /// systems that count missed heartbeats.
    #[must_use]
    pub fn heartbeat(interval: Duration, misses: u32) -> Self {
        let promised = interval * misses.max(1);
        // A crash is suspected after a little more than a period, and the gossip takes a little more than half of one.
        let period = interval.min(promised / 4);
        Self { period, probe_timeout: period / 2, suspicion: promised - 2 * period, ..Self::default() }
    }
}
