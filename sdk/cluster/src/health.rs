//! The quality of the connections to other members, and the problems of this member and its cluster.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use meetpoint::{ConnectionStats, Detour, NodeId};
use meetpoint_cluster_machine::{Link, LinkHealth, LinkTraffic, listed};
use parking_lot::Mutex;

use crate::clock::ClockError;
use crate::core::Core;

/// Time between two measurements.
const MEASURE_INTERVAL: Duration = Duration::from_secs(5);

/// A problem of a member or its cluster. Its text says in words what is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Problem {
    /// No other member has answered yet.
    NotJoined,
    /// This member is leaving.
    Leaving,
    /// This side may not go on.
    NoQuorum {
        /// Members that answer, this one included.
        alive: usize,
    },
    /// Neither a member nor the server has told this member the quorum rule, so it has no quorum.
    QuorumRuleUnknown,
    /// A change of the quorum rule waits for these members.
    QuorumRuleUnconfirmed(Vec<String>),
    /// These members run an earlier release, and ignore the quorum rule that was set for the cluster.
    QuorumRuleIgnored(Vec<String>),
    /// Members are on the other side of a partition.
    Parted(usize),
    /// A member does not answer, and may be dead.
    Suspect(String),
    /// A member has not answered for too long.
    Dead(String),
    /// The connection to a member is slow or loses packets.
    PoorLink {
        /// The member's name.
        member: String,
        /// The measurements.
        health: LinkHealth,
    },
    /// No connection to a member can be made, though others reach it.
    NoConnection(String),
    /// A service of this member has reached its limit of concurrent calls.
    Busy(String),
    /// This machine's clock is wrong.
    Clock(ClockError),
    /// A seed in this member's list has founded a cluster, although this member or an earlier seed
    /// in the list is a founder.
    SecondFounder(String),
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotJoined => f.write_str(
                "no other member has responded yet; check that another member is running and that the \
                 network allows UDP",
            ),
            Self::Leaving => f.write_str("this member is leaving the cluster"),
            Self::NoQuorum { alive } => {
                write!(
                    f,
                    "no quorum (reachable members: {alive}); operations that require quorum are \
                     unavailable. Start the missing members or remove any that are permanently \
                     offline"
                )
            }
            Self::QuorumRuleUnknown => f.write_str(
                "no quorum: this member has not received the quorum rule from the server or \
                 another member; check that the server is running",
            ),
            Self::QuorumRuleUnconfirmed(members) => write!(
                f,
                "a quorum rule change is waiting for {}; start, upgrade or remove the listed \
                 members. Until the change completes, both the old and new rules must be \
                 satisfied",
                listed(members)
            ),
            Self::QuorumRuleIgnored(members) => write!(
                f,
                "members running older builds ignore the cluster's quorum rule, so both sides of a \
                 partition could have quorum; upgrade {}",
                listed(members)
            ),
            Self::Parted(members) => {
                write!(
                    f,
                    "network partition: several members became unreachable at the same time \
                     ({members} still unreachable)"
                )
            }
            Self::Suspect(member) => write!(f, "{member} is not responding and may be down"),
            Self::Dead(member) => write!(f, "{member} is down; restart it or remove it"),
            Self::Clock(error) => error.fmt(f),
            Self::SecondFounder(seed) => write!(
                f,
                "there are two clusters, because {seed} is also a founder; list the same seed first on \
                 all members, and then restart the other founder"
            ),
            Self::PoorLink { member, health } => write!(
                f,
                "poor connection to {member}: p99 round-trip time is {} ms; {} of every 1,000 \
                 packets are being lost",
                health.p99.as_millis(),
                health.lost_per_mille
            ),
            Self::NoConnection(member) => {
                write!(
                    f,
                    "this member cannot send messages to {member}, although other members can \
                     reach it; check whether a firewall is blocking UDP between the two members"
                )
            }
            Self::Busy(service) => {
                write!(
                    f,
                    "service {service} has reached its concurrency limit on this member; start \
                     more members or raise the limit"
                )
            }
        }
    }
}

/// Measurements of the connections, and how often the health was asked for.
#[derive(Debug, Default)]
pub(crate) struct Health {
    links: Mutex<HashMap<NodeId, Link>>,
    detours: Mutex<HashMap<NodeId, Detour>>,
    detours_taken: AtomicU64,
    /// Another seed that has founded a cluster.
    pub(crate) second_founder: Mutex<Option<String>>,
    checks: AtomicU64,
    failed: AtomicU64,
}

impl Health {
    pub(crate) fn of(&self, member: &NodeId) -> Option<LinkHealth> {
        self.links.lock().get(member).and_then(Link::health)
    }

    pub(crate) fn is_poor(&self, member: &NodeId) -> bool {
        self.links.lock().get(member).is_some_and(Link::is_poor)
    }

    pub(crate) fn detour_to(&self, member: &NodeId) -> Option<Detour> {
        self.detours.lock().get(member).copied()
    }

    /// Times that a path began to lead through a third member.
    pub(crate) fn detours_taken(&self) -> u64 {
        self.detours_taken.load(Relaxed)
    }

    fn set_detours(&self, found: HashMap<NodeId, Detour>) {
        let mut known = self.detours.lock();
        let is_new = |(member, detour): &(&NodeId, &Detour)| {
            known.get(member).is_none_or(|known| known.through != detour.through)
        };
        self.detours_taken.fetch_add(found.iter().filter(is_new).count() as u64, Relaxed);
        *known = found;
    }

    /// All connections that are measured.
    pub(crate) fn all(&self) -> Vec<LinkHealth> {
        self.links.lock().values().filter_map(Link::health).collect()
    }

    /// How often somebody has asked for the health, and how often there was a problem.
    pub(crate) fn checks(&self) -> (u64, u64) {
        (self.checks.load(Relaxed), self.failed.load(Relaxed))
    }

    pub(crate) fn checked(&self, is_healthy: bool) {
        self.checks.fetch_add(1, Relaxed);
        self.failed.fetch_add(u64::from(!is_healthy), Relaxed);
    }

    /// Measures all connections once: those of the membership, and those for messages.
    fn measure(&self, core: &Core) {
        let probes = core.link_stats();
        let connections = core.messenger.connection_stats();
        let paths: HashMap<_, _> =
            probes.iter().chain(&connections).map(|(peer, path, _)| (*peer, *path)).collect();
        let detours = paths.iter().filter_map(|(peer, path)| Some((*peer, path.detour?)));
        self.set_detours(detours.collect());
        let mut measured: HashMap<NodeId, (Duration, LinkTraffic)> =
            paths.iter().map(|(peer, path)| (*peer, (path.rtt, LinkTraffic::default()))).collect();
        let (now, mut links) = (Instant::now(), self.links.lock());
        for (peer, path, stats) in connections {
            let carried = traffic(&stats);
            let is_idle = links.get(&peer).is_some_and(|link| link.is_idle(carried));
            measured.insert(peer, (if is_idle { path.rtt } else { stats.rtt }, carried));
        }
        links.retain(|peer, _| measured.contains_key(peer));
        for (peer, (round_trip, carried)) in measured {
            links.entry(peer).or_default().measured(now, round_trip, carried);
        }
        for (peer, _, stats) in probes {
            links.entry(peer).or_default().probed(traffic(&stats));
        }
    }
}

const fn traffic(stats: &ConnectionStats) -> LinkTraffic {
    LinkTraffic {
        packets: stats.sent_packets,
        lost: stats.lost_packets,
        bytes: stats.sent_bytes + stats.received_bytes,
    }
}

/// Measures the connections to other members until this one ends.
pub(crate) async fn measure(core: Weak<Core>, health: Arc<Health>) {
    loop {
        tokio::time::sleep(MEASURE_INTERVAL).await;
        let Some(core) = core.upgrade().filter(|core| !core.has_ended()) else { return };
        health.measure(&core);
    }
}
