//! Configurable limits, timeouts and intervals of the broker.

use std::time::Duration;

use meetpoint_proto::rules::PROBATION_MS;

/// Connections beyond the members', so that a member of a full service can replace its connection.
const JOINING_CONNECTIONS: usize = 4_096;

/// Limits for everything that the network can make grow, and intervals.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Members of all clusters at once.
    pub nodes: usize,
    /// Control connections at once, members or not.
    pub connections: usize,
    /// Timeout from accept to welcome. Long enough for a slow mobile link, short enough that stalled handshakes (attack: slowloris)
    /// do not pile up.
    pub handshake_timeout: Duration,
    /// A member's connection is closed after this much silence, unless the member is dormant.
    pub idle_timeout: Duration,
    /// The time between pings, which keep TCP mappings of NATs alive and measure the round trip.
    pub ping_interval: Duration,
    /// Time from the welcome until a node counts as not observed. The node sends a Binding some thirty times meanwhile, so a
    /// quarter of all packets may get lost.
    pub observation_timeout: Duration,
    /// Time from a dial-back until it counts as lost, besides two round trips of the control channel. It is sent three times within
    /// 600 ms.
    pub dial_back_timeout: Duration,
    /// The time between two dial-backs for one presence, so that they are no port scanner.
    pub dial_back_interval: Duration,
    /// Time from the proof that a node is reachable until the proof is repeated. By then a NAT has forgotten the destinations that
    /// the node's address sent to before the node had it, which may have let the first dial-back in (RFC 4787, REQ-5: 5 minutes).
    pub proof_review: Duration,
    /// How long a member that does not pass the rules may stay.
    pub probation: Duration,
    /// Connect requests of one presence at the same time.
    pub requests_per_presence: usize,
    /// Pending connect requests of all members, beyond which each member is limited to a few.
    pub requests: usize,
    /// How long a request waits until both sides have candidates.
    pub candidate_timeout: Duration,
    /// Time from the broker's start in which a request waits for a registered peer that is not back yet. Resumptions prolong it.
    pub return_timeout: Duration,
    /// Running tickets for which one node has asked.
    pub tickets_per_asker: usize,
    /// Running tickets for which others have asked, towards one node.
    pub tickets_per_target: usize,
    /// Running tickets that one node has requested for the same peer.
    pub tickets_per_pair: usize,
    /// The most connection attempts that a fast node starts concurrently. Others are queued.
    pub starting_tickets: usize,
    /// Reports about paths and relays that are stored for all members with many peers.
    pub path_reports: usize,
    /// Ephemeral nodes of one cluster whose access state is kept beyond their grace period.
    pub departed_nodes: usize,
    /// How long a ticket is valid.
    pub ticket_lifetime: Duration,
    /// How long an expired ticket waits for a report. A node reports a relayed path when its own checks end, a round trip after the
    /// expiry here.
    pub late_report_timeout: Duration,
    /// Members in the directory, which all members get; others are found by name or id. Without this limit the messages of
    /// all joins would grow with the square of the cluster's size.
    pub announced_peers: usize,
    /// Members of a cluster that are told of each change of the directory, and of each removal.
    pub subscribers: usize,
    /// Members of all clusters from one IPv4 address or IPv6 /64 (attack: one machine as a thousand nodes). Enough for the
    /// nodes behind a large NAT. The server's own machine is not counted.
    pub members_per_source: usize,
    /// Nodes of one cluster that have announced themselves lately. Some 500 bytes each, and 4 KB at most.
    pub announcements: usize,
    /// Revocations of one cluster. If there are more, the one that ends first is forgotten.
    pub revocations: usize,
    /// How long the registry keeps an ephemeral node whose connection broke.
    pub ephemeral_grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self::for_nodes(100_000)
    }
}

impl Limits {
    /// The limits of a service with at most this many connected nodes.
    #[must_use]
    pub fn for_nodes(max_nodes: usize) -> Self {
        let tenth = (max_nodes / 10).max(10_000);
        Self {
            nodes: max_nodes,
            connections: max_nodes.saturating_add(JOINING_CONNECTIONS),
            handshake_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(45),
            ping_interval: Duration::from_secs(20),
            observation_timeout: Duration::from_secs(10),
            dial_back_timeout: Duration::from_millis(700),
            dial_back_interval: Duration::from_secs(10),
            proof_review: Duration::from_secs(5 * 60),
            probation: Duration::from_millis(PROBATION_MS),
            requests_per_presence: 16_384,
            requests: 1 << 18,
            candidate_timeout: Duration::from_secs(5),
            return_timeout: Duration::from_secs(10),
            tickets_per_asker: 4_096,
            tickets_per_target: 4_096,
            tickets_per_pair: 64,
            starting_tickets: 256,
            path_reports: 1 << 21,
            departed_nodes: 1_024,
            ticket_lifetime: Duration::from_secs(10),
            late_report_timeout: Duration::from_secs(2),
            announced_peers: 100,
            subscribers: 1_024,
            members_per_source: 1_024,
            announcements: tenth,
            revocations: tenth,
            ephemeral_grace: Duration::from_secs(120),
        }
    }
}
