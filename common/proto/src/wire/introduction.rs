//! The introduction message, which gives a node the information that it needs to connect to a peer.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::CertificateText;
use crate::access::Permit;
use crate::id::{TicketId, TicketKey};
use crate::network::NatBehavior;

/// The upper bound of [`burst_skew`].
pub const MAX_BURST_SKEW: Duration = Duration::from_millis(1_500);

/// Returns how much later than its peer a node may handle an introduction, if this many attempts
/// are in progress.
///
/// A node waits this much longer for a peer that has to send first. On Linux, one early packet
/// moves the peer's mapping for all of its remaining attempts.
#[must_use]
pub fn burst_skew(attempts: usize) -> Duration {
    /// A single pair can have this many tickets.
    const PAIR_ATTEMPTS: usize = 4;
    const SKEW_PER_ATTEMPT: Duration = Duration::from_millis(75);

    let others = u32::try_from(attempts.saturating_sub(PAIR_ATTEMPTS)).unwrap_or(u32::MAX);
    SKEW_PER_ATTEMPT.saturating_mul(others).min(MAX_BURST_SKEW)
}

/// Meet this peer, now. One side's half of a ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    /// Set for the side that asked: the requests this answers.
    #[serde(default)]
    pub requests: Vec<u32>,
    /// Single use.
    pub ticket: TicketId,
    /// The peer's membership.
    pub certificate: CertificateText,
    /// The peer's candidates.
    pub candidates: Vec<Candidate>,
    /// Keys the checks this side sends.
    pub send_key: TicketKey,
    /// Keys the checks this side receives.
    pub recv_key: TicketKey,
    /// When to start, after arrival: the side with the shorter round trip waits for the other.
    pub start_in_ms: u32,
    /// How long checks may be sent, after arrival.
    pub expires_in_ms: u32,
    /// `false`: answer checks, but send none first (the other side is enough).
    pub active: bool,
    /// The behavior of this side's NAT, as it has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<NatBehavior>,
    /// The behavior of the peer's NAT, as the peer has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<NatBehavior>,
    /// The ports that the peer's NAT may use, if the peer will not send from its observed one. Checks may go there too, to at most
    /// [`MAX_GUESSED_PORTS`](super::MAX_GUESSED_PORTS) of the ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<PortWindow>,
    /// The peer's round trip to the server, in milliseconds, as far as it was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_rtt_ms: Option<u32>,
    /// Neither side has asked: the server tests whether one can reach the other. The path ends with the ticket unless it is in use
    /// by then.
    #[serde(default)]
    pub probe: bool,
    /// Set for the side that did not ask: the sampled trace of the request (W3C Trace Context).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traceparent: Option<String>,
    /// Absent if the cluster has no rules, and the peer neither owner nor tags. Only the home server's counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permit: Option<Box<Permit>>,
    /// Set if the peer is a page. Lists the IP addresses at which the server has seen the page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<Vec<IpAddr>>,
    /// The peer's protocol revision. Older servers omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_revision: Option<u16>,
}

/// Ports of an address that the server has observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortWindow {
    /// The address.
    pub ip: IpAddr,
    /// The first port.
    pub first: u16,
    /// The last port.
    pub last: u16,
}

/// An address at which a peer may be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Candidate {
    /// The candidate's type.
    pub kind: CandidateKind,
    /// The candidate's address.
    pub addr: SocketAddr,
}

/// The type of a candidate, after RFC 8445, section 5.1.1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CandidateKind {
    /// An address of the node itself.
    Host,
    /// A mapping that the server observed (server reflexive).
    Srflx,
    /// An address that the user named or a router has mapped, with an IP that the server observed.
    Mapped,
    /// An address that the server relays for the node. Shown in [`ServerMessage::Candidates`](super::ServerMessage::Candidates)
    /// only, which nodes that do not know it ignore.
    Relay,
}
