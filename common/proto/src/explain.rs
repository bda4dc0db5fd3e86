//! Human-readable explanations of how two nodes are connected, and why.
//!
//! A single function builds the explanation from the available evidence, so the server, the nodes
//! and the CLI all use the same wording. The result is purely informational.
//!
//! [`prospect`] predicts what kind of connection is possible between two nodes, based on their
//! self-reported (and unverified) NAT behavior.

mod reasons;

use std::fmt::Write;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use web_time::{Duration, Instant};

use crate::network::{Allocator, Filtering, Mapping, NatBehavior, NetworkClass};
pub use reasons::reason;

/// The facts about one of the two nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Party<'a> {
    /// The node's name.
    pub name: &'a str,
    /// Whether the node is connected to the server.
    pub present: bool,
    /// The node's class.
    pub class: Option<NetworkClass>,
    /// Whether only the node's own declaration makes it publicly reachable, if that is known.
    pub declared: Option<bool>,
    /// The public addresses at which the node was observed.
    pub ips: &'a [IpAddr],
    /// Whether the node has no UDP socket, because it is configured to use only the relay.
    pub relay_only: bool,
    /// The STUN port that does not respond to the node, such as "UDP port 3479 of the server".
    pub silent_port: Option<&'a str>,
    /// The behavior of the node's NAT.
    pub behavior: Option<NatBehavior>,
    /// Whether the node's control channel uses long polling.
    pub polls: bool,
    /// Whether the node runs in a web page.
    pub page: bool,
}

impl Party<'_> {
    fn lacks_udp(&self) -> bool {
        self.class == Some(NetworkClass::Unreachable) || self.behavior.is_some_and(|nat| nat.udp_blocked)
    }
}

/// The packets that a path drops although it passes checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlackHole {
    /// Packets of QUIC's least size.
    LongPackets,
    /// All or much of QUIC.
    Data,
}

impl BlackHole {
    /// Cause and remedy, to follow the [`sentence`].
    #[must_use]
    pub const fn explanation(self) -> &'static str {
        match self {
            Self::LongPackets => {
                "a UDP path drops 1,200-byte packets, so the nodes prefer any other path, including a \
                 relay (raise the MTU of any tunnel or packet filter between the nodes)"
            }
            Self::Data => {
                "a UDP path passes connectivity checks but drops data, so the nodes prefer any other path, \
                 including a relay (check for a firewall that blocks QUIC or throttles UDP)"
            }
        }
    }
}

/// One of a relay's limits on bandwidth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RelayLimit {
    /// The limit for each allocation.
    Allocation = 1,
    /// The limit for all allocations of one node or user.
    User = 2,
    /// The limit for all allocations from one source address.
    Source = 3,
    /// The limit for the whole relay.
    Total = 4,
}

impl RelayLimit {
    /// Returns the flag of `meetpoint serve` and `meetpoint seed` that raises this limit.
    #[must_use]
    pub const fn flag(self) -> &'static str {
        match self {
            Self::Allocation => "--relay-rate",
            Self::User => "--relay-rate-per-user",
            Self::Source => "--relay-rate-per-source",
            Self::Total => "--relay-rate-total",
        }
    }

    /// Returns the number that identifies this limit in a relay's notice.
    #[doc(hidden)]
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// The inverse of [`Self::code`].
    #[doc(hidden)]
    #[must_use]
    pub fn from_code(code: u8) -> Option<Self> {
        [Self::Allocation, Self::User, Self::Source, Self::Total]
            .into_iter()
            .find(|limit| limit.code() == code)
    }
}

/// The most recent report that a relay's rate limit dropped the packets of two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimited {
    /// The limit that was exceeded.
    pub limit: RelayLimit,
    /// When the report arrived.
    pub at: Instant,
}

impl RateLimited {
    /// How long a report counts as current. Reports repeat more often while the limit is exceeded.
    const CURRENT_FOR: Duration = Duration::from_secs(10);
    /// How long a report is mentioned, so that a slow transfer can be explained after it is over.
    const EXPLAINED_FOR: Duration = Duration::from_secs(10 * 60);

    /// Returns the limit if it is still being exceeded.
    #[must_use]
    pub fn current(self, now: Instant) -> Option<RelayLimit> {
        (now < self.at + Self::CURRENT_FOR).then_some(self.limit)
    }

    /// Returns the cause and the remedy, to follow the [`sentence`], unless the report is too old.
    #[must_use]
    pub fn explanation(self, now: Instant) -> Option<String> {
        let ago = now.saturating_duration_since(self.at);
        (ago < Self::EXPLAINED_FOR).then(|| {
            format!(
                "the relay's rate limit slowed their traffic {} ago (raise {} on the server or seed that \
                 runs the relay)",
                span(ago.as_millis() as u64),
                self.limit.flag()
            )
        })
    }
}

/// The outcome of an introduction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The introduction is not over.
    Pending,
    /// One of the two says that a direct path works.
    Direct {
        /// From the introduction to the first verified packet, in milliseconds.
        elapsed_ms: u32,
    },
    /// The introduction is over, and the relay connects the two.
    Relayed,
    /// The introduction is over, and nobody has said that there is a path.
    Failed,
}

impl Outcome {
    /// Whether the introduction is over without a direct path.
    const fn is_without_direct(self) -> bool {
        match self {
            Self::Relayed | Self::Failed => true,
            Self::Pending | Self::Direct { .. } => false,
        }
    }
}

/// An introduction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attempt {
    /// How long ago it began, in milliseconds.
    pub ago_ms: u64,
    /// The outcome.
    pub outcome: Outcome,
}

/// The path that connects the two now, where it is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CurrentPath<'a> {
    /// The word for its kind, for example `direct`.
    pub kind: &'a str,
    /// The path's round trip, in milliseconds.
    pub rtt_ms: u64,
    /// On a detour, the peer that forwards the data, and the round trip without it.
    pub detour: Option<(&'a str, u64)>,
}

/// The facts that the sentence is made from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Evidence<'a> {
    /// The two nodes.
    pub parties: [Party<'a>; 2],
    /// Their last introductions, the newest first.
    pub attempts: &'a [Attempt],
    /// Their current path.
    pub path: Option<CurrentPath<'a>>,
    /// Whether they have a connection that is waiting for a new path.
    pub is_path_lost: bool,
}

impl Evidence<'_> {
    /// Returns how many of the latest finished attempts have found no direct path.
    fn failures(&self) -> usize {
        let finished = self.attempts.iter().filter(|attempt| attempt.outcome != Outcome::Pending);
        finished.take_while(|attempt| attempt.outcome.is_without_direct()).count()
    }
}

/// How two NATs let their nodes meet, if both send at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Prospect {
    /// Directly.
    Direct,
    /// Directly, if a port is guessed: one NAT uses another port for each destination, and the other filters by address
    /// and port.
    Guess,
    /// Directly, if both guess: both NATs use another port for each destination, but the ports can be predicted.
    GuessBoth,
    /// By a relay: both NATs use another port for each destination, and one runs out of ports before a guess hits.
    TooFewPorts,
    /// By a relay: both NATs use another port for each destination, and at least one of them any port.
    Relay,
    /// By a relay over TCP: no UDP gets through on one side.
    NoUdp,
    /// The NAT behavior of at least one side is unknown.
    Unknown,
}

/// How two nodes can meet, by the behavior of their NATs.
#[must_use]
pub fn prospect(a: &Party<'_>, b: &Party<'_>) -> Prospect {
    let parties = [a, b];
    if parties.into_iter().any(Party::lacks_udp) {
        return Prospect::NoUdp;
    }
    if parties.iter().any(|party| party.class.is_some_and(NetworkClass::is_public_and_reachable)) {
        return Prospect::Direct;
    }

    let [Some(a), Some(b)] = parties.map(|party| party.behavior.filter(is_measured)) else {
        return Prospect::Unknown;
    };
    let behaviors = [a, b].map(NatBehavior::for_planning);
    let is_stable = |behavior: NatBehavior| !behavior.mapping.is_some_and(Mapping::is_symmetric);

    match (is_stable(behaviors[0]), is_stable(behaviors[1])) {
        (true, true) => Prospect::Direct,
        (false, false) if behaviors.iter().all(is_foreseeable) => {
            let is_used_up = |behavior: &NatBehavior| behavior.port_reuse == Some(false);
            if behaviors.iter().any(is_used_up) { Prospect::TooFewPorts } else { Prospect::GuessBoth }
        }
        (false, false) => Prospect::Relay,
        (true, false) => by_filter(behaviors[0]),
        (false, true) => by_filter(behaviors[1]),
    }
}

/// The prospect between a NAT with one mapping for all destinations (`stable`) and a symmetric NAT. It depends on
/// the filtering of `stable`.
fn by_filter(stable: NatBehavior) -> Prospect {
    match stable.filtering {
        Some(Filtering::EndpointIndependent | Filtering::AddressDependent) => Prospect::Direct,
        Some(Filtering::AddressAndPortDependent) => Prospect::Guess,
        None => Prospect::Unknown,
    }
}

/// Returns whether NAT discovery has found enough to describe the network.
const fn is_measured(behavior: &NatBehavior) -> bool {
    behavior.mapping.is_some() || behavior.is_mapping_assumed() || behavior.udp_blocked
}

/// The ports of the NAT follow an order or are few.
const fn is_foreseeable(behavior: &NatBehavior) -> bool {
    matches!(behavior.allocator, Some(Allocator::Sequential { .. } | Allocator::Block { .. }))
}

/// The common name of the node's type of NAT.
///
/// These texts must not change, because `meetpoint netcheck --json` reports them as `nat.kind`.
#[must_use]
pub fn nat(behavior: Option<NatBehavior>) -> &'static str {
    let NatBehavior { mapping, filtering, allocator, udp_blocked, .. } = behavior.unwrap_or_default();
    if udp_blocked {
        return "an unknown NAT (no UDP between it and the server)";
    }
    match (mapping, filtering) {
        (Some(Mapping::None), Some(Filtering::EndpointIndependent)) => "no NAT",
        (Some(Mapping::None), Some(Filtering::AddressDependent | Filtering::AddressAndPortDependent)) => {
            "no NAT, but a firewall"
        }
        (Some(Mapping::None), None) => "no NAT",
        (Some(Mapping::EndpointIndependent), Some(Filtering::EndpointIndependent)) => "a full-cone NAT",
        (Some(Mapping::EndpointIndependent), Some(Filtering::AddressDependent)) => {
            "an address-restricted NAT"
        }
        (Some(Mapping::EndpointIndependent), Some(Filtering::AddressAndPortDependent)) => {
            "a port-restricted NAT"
        }
        (Some(Mapping::EndpointIndependent), None) => "a NAT with one mapping for all destinations",
        (Some(Mapping::AddressDependent), _) => "a NAT with another mapping for each address",
        (Some(Mapping::AddressAndPortDependent), _) => match allocator {
            Some(Allocator::Sequential { .. }) => "a symmetric NAT that gives out ports in a row",
            Some(Allocator::Block { .. }) => "a symmetric NAT with a block of ports",
            Some(Allocator::Random) => "a symmetric NAT with random ports",
            Some(Allocator::Preserving) | None => "a symmetric NAT",
        },
        (None, Some(Filtering::AddressAndPortDependent)) => "a port-restricted NAT (assumed)",
        (None, _) if behavior.is_some_and(|behavior| behavior.is_mapping_assumed()) => {
            "a full-cone or address-restricted NAT (assumed)"
        }
        (None, _) => "an unknown NAT",
    }
}

/// Describes a NAT's mapping and filtering in the terms of RFC 4787.
#[must_use]
pub fn mapping_and_filtering(behavior: NatBehavior) -> String {
    let mapping = match behavior.mapping {
        Some(mapping) => mapping.as_str(),
        None if behavior.is_mapping_assumed() => "assumed endpoint-independent",
        None => "unknown",
    };
    let filtering = match behavior.filtering {
        Some(filtering) => filtering.as_str(),
        None if behavior.early_inbound.is_some() => "independent of the port",
        None => "unknown",
    };

    format!("mapping {mapping}, filtering {filtering}")
}

fn place(party: &Party<'_>) -> String {
    let has_no_nat = party.behavior.is_some_and(|nat| nat.mapping == Some(Mapping::None));
    let is_udp_blocked = party.behavior.is_some_and(|nat| nat.udp_blocked);
    match party.class {
        _ if party.page => "is a web page".to_owned(),
        _ if party.relay_only => "is configured to use only the relay".to_owned(),
        Some(NetworkClass::Loopback) => "is on the same machine as the server".to_owned(),
        Some(NetworkClass::Unreachable) => "has no UDP connectivity to its STUN server".to_owned(),
        Some(NetworkClass::PublicReachable) => match party.declared {
            Some(true) => "is declared PUBLIC".to_owned(),
            Some(false) => "is publicly reachable".to_owned(),
            None => "is listed as publicly reachable".to_owned(),
        },
        Some(NetworkClass::PublicOpen) => "accepts unsolicited traffic from the internet".to_owned(),
        // Such a node may well be behind a NAT, which it shares with the server.
        Some(NetworkClass::Private) if has_no_nat => "reaches the server without a NAT".to_owned(),
        _ if !party.behavior.as_ref().is_some_and(is_measured) => "has no NAT measurement".to_owned(),
        Some(NetworkClass::Private | NetworkClass::PublicUndefined) | None => {
            let verb = if has_no_nat && !is_udp_blocked { "has" } else { "is behind" };
            format!("{verb} {}", nat(party.behavior))
        }
    }
}

/// The text, one sentence without a full stop.
#[must_use]
pub fn sentence(evidence: &Evidence<'_>) -> String {
    let Evidence { parties: [a, b], attempts, path, is_path_lost } = evidence;
    let mut text = format!("{}; {}; ", side(a), side(b));
    let failed = evidence.failures();
    // Writing to a string can't fail.
    let _ = match (path, attempts.first()) {
        (Some(CurrentPath { rtt_ms, detour: Some((carrier, instead_of_ms)), .. }), _) => write!(
            text,
            "they are connected through {carrier}, which reduces the RTT from {instead_of_ms} ms to {rtt_ms} \
             ms"
        ),
        (Some(CurrentPath { kind, rtt_ms, .. }), first) => {
            let met = first.and_then(|first| match first.outcome {
                Outcome::Direct { elapsed_ms } => Some(elapsed_ms),
                Outcome::Pending | Outcome::Relayed | Outcome::Failed => None,
            });
            let after = met.map_or_else(String::new, |met| format!(", established in {met} ms"));
            write!(text, "they are connected over a {kind} path (RTT {rtt_ms} ms{after})")
        }
        (None, _) if *is_path_lost => {
            write!(text, "their path is lost, and a connection is waiting for a new one")
        }
        (None, None) => write!(text, "they have not tried to connect recently"),
        (None, Some(Attempt { ago_ms, outcome })) => match outcome {
            Outcome::Direct { elapsed_ms } => {
                write!(text, "they established a direct path {} ago (in {elapsed_ms} ms)", span(*ago_ms))
            }
            Outcome::Pending if attempts.get(1).is_some_and(|last| last.outcome == Outcome::Relayed) => {
                write!(text, "they connected through the relay and are looking for a direct path")
            }
            Outcome::Pending => write!(text, "they started connecting {} ago", span(*ago_ms)),
            Outcome::Relayed => write!(text, "they connected through the relay {} ago", span(*ago_ms)),
            Outcome::Failed if failed == 1 => {
                write!(text, "a connection attempt {} ago found no direct path", span(*ago_ms))
            }
            Outcome::Failed => {
                write!(
                    text,
                    "{failed} connection attempts found no direct path, most recently {} ago",
                    span(*ago_ms)
                )
            }
        },
    };
    if let Some(reason) = reason(evidence) {
        let _ = write!(text, ": {reason}");
    }
    text
}

fn side(party: &Party<'_>) -> String {
    let away = if party.present { "" } else { " (offline)" };
    let polls = if party.present && party.polls { " (using HTTP long polling)" } else { "" };
    format!("{}{away}{polls} {}", party.name, place(party))
}

/// Some time ago, in the largest unit that says enough.
fn span(ms: u64) -> String {
    match ms / 1000 {
        0 => format!("{ms} ms"),
        s @ 1..=119 => format!("{s} s"),
        s @ 120..=7_199 => format!("{} min", s / 60),
        s => format!("{} h", s / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn behavior(mapping: Mapping, filtering: Filtering) -> Option<NatBehavior> {
        let (mapping, filtering) = (Some(mapping), Some(filtering));
        Some(NatBehavior {
            mapping,
            filtering,
            allocator: None,
            hairpin: None,
            early_inbound: None,
            port_reuse: None,
            lifetime_s: None,
            double_nat: None,
            depth: None,
            udp_blocked: false,
        })
    }

    const OPEN: Option<NatBehavior> = behavior(Mapping::None, Filtering::EndpointIndependent);
    const CONE: Option<NatBehavior> = behavior(Mapping::EndpointIndependent, Filtering::EndpointIndependent);
    const ADDRESS: Option<NatBehavior> = behavior(Mapping::EndpointIndependent, Filtering::AddressDependent);
    const PORT: Option<NatBehavior> =
        behavior(Mapping::EndpointIndependent, Filtering::AddressAndPortDependent);
    const SYMMETRIC: Option<NatBehavior> =
        behavior(Mapping::AddressAndPortDependent, Filtering::AddressAndPortDependent);

    fn party(name: &str, behavior: Option<NatBehavior>) -> Party<'_> {
        Party { name, present: true, class: Some(NetworkClass::Private), behavior, ..Party::default() }
    }

    /// Which pairs can meet directly, by mapping and filtering alone.
    #[test]
    fn prospects_table() {
        use Prospect::{Direct, Guess, Relay, Unknown};
        let kinds = [OPEN, CONE, ADDRESS, PORT, SYMMETRIC, None];
        let expect = [
            [Direct, Direct, Direct, Direct, Direct, Unknown],
            [Direct, Direct, Direct, Direct, Direct, Unknown],
            [Direct, Direct, Direct, Direct, Direct, Unknown],
            [Direct, Direct, Direct, Direct, Guess, Unknown],
            [Direct, Direct, Direct, Guess, Relay, Unknown],
            [Unknown; 6],
        ];
        for (a, row) in kinds.into_iter().zip(expect) {
            for (b, expect) in kinds.into_iter().zip(row) {
                assert_eq!(prospect(&party("a", a), &party("b", b)), expect, "{} and {}", nat(a), nat(b));
            }
        }
        let symmetric =
            |allocator| SYMMETRIC.map(|known| NatBehavior { allocator: Some(allocator), ..known });
        let sequence = symmetric(Allocator::Sequential { delta: 1, newest: 4_000 });
        let block = symmetric(Allocator::Block { first: 4_000, last: 4_900 });
        let random = symmetric(Allocator::Random);
        let once = block.map(|known| NatBehavior { port_reuse: Some(false), ..known });
        for (a, b, expect) in [
            (PORT, random, Guess),
            (ADDRESS, random, Direct),
            (sequence, block, Prospect::GuessBoth),
            (block, block, Prospect::GuessBoth),
            (block, once, Prospect::TooFewPorts),
            (once, sequence, Prospect::TooFewPorts),
            (once, random, Relay),
            (once, PORT, Guess),
            (random, sequence, Relay),
            (random, random, Relay),
        ] {
            assert_eq!(prospect(&party("a", a), &party("b", b)), expect, "{} and {}", nat(a), nat(b));
        }
        let reachable = Party { class: Some(NetworkClass::PublicReachable), ..party("a", None) };
        assert_eq!(prospect(&reachable, &party("b", SYMMETRIC)), Direct);
        let blocked = Party { class: Some(NetworkClass::Unreachable), ..party("b", None) };
        assert_eq!(prospect(&reachable, &blocked), Prospect::NoUdp);
    }

    type Case<'a> = (Option<NatBehavior>, Party<'a>, &'a [Attempt], Option<CurrentPath<'a>>, &'a str);

    fn check_sentences(cases: &[Case<'_>]) {
        for (own, bob, attempts, path, expect) in cases {
            let alice = party("alice", *own);
            let evidence = Evidence { parties: [alice, *bob], attempts, path: *path, is_path_lost: false };
            let expect = format!("alice is behind {}; {expect}", nat(*own));
            assert_eq!(sentence(&evidence), expect);
        }
    }

    #[test]
    fn sentences_for_connected_nodes() {
        let direct = Attempt { ago_ms: 90_000, outcome: Outcome::Direct { elapsed_ms: 84 } };
        let failed = |ago_ms| Attempt { ago_ms, outcome: Outcome::Failed };
        let path = |kind| Some(CurrentPath { kind, rtt_ms: 31, detour: None });
        let detour = Some(CurrentPath { kind: "detour", rtt_ms: 31, detour: Some(("carol", 170)) });
        let bob = |behavior| party("bob", behavior);
        check_sentences(&[
            (
                PORT,
                bob(CONE),
                &[direct],
                None,
                "bob is behind a full-cone NAT; they established a direct path 90 s ago (in 84 ms)",
            ),
            (
                PORT,
                bob(CONE),
                &[direct],
                path("direct"),
                "bob is behind a full-cone NAT; they are connected over a direct path (RTT 31 ms, \
                 established in 84 ms)",
            ),
            (
                PORT,
                bob(CONE),
                &[failed(500)],
                detour,
                "bob is behind a full-cone NAT; they are connected through carol, which reduces the RTT from \
                 170 ms to 31 ms",
            ),
            (
                SYMMETRIC,
                bob(SYMMETRIC),
                &[failed(7_200_000), direct],
                path("relayed"),
                "bob is behind a symmetric NAT; they are connected over a relayed path (RTT 31 ms): both \
                 NATs use a different port for each destination and the ports cannot be predicted, so a \
                 relay is required",
            ),
        ]);
    }

    #[test]
    fn sentences_for_unconnected_nodes() {
        let direct = Attempt { ago_ms: 90_000, outcome: Outcome::Direct { elapsed_ms: 84 } };
        let failed = |ago_ms| Attempt { ago_ms, outcome: Outcome::Failed };
        let pending = Attempt { ago_ms: 10, outcome: Outcome::Pending };
        let blocked = Party { class: Some(NetworkClass::Unreachable), ..party("bob", None) };
        let away = Party { present: false, ..party("bob", None) };
        let open = Party { class: Some(NetworkClass::PublicOpen), ..party("bob", None) };
        let bob = |behavior| party("bob", behavior);
        check_sentences(&[
            (
                PORT,
                bob(SYMMETRIC),
                &[failed(500), failed(60_000)],
                None,
                "bob is behind a symmetric NAT; 2 connection attempts found no direct path, most recently \
                 500 ms ago: one NAT uses a different port for each destination and the other filters by \
                 address and port, so hole punching has to guess the port",
            ),
            (
                CONE,
                bob(CONE),
                &[failed(180_000), direct],
                None,
                "bob is behind a full-cone NAT; a connection attempt 3 min ago found no direct path: their \
                 NATs allow a direct path, so the likely cause is a firewall or packet loss",
            ),
            (
                CONE,
                blocked,
                &[],
                None,
                "bob has no UDP connectivity to its STUN server; they have not tried to connect recently: a \
                 direct path requires UDP, but bob gets no response from the STUN port, so either the \
                 node's network or a firewall in front of that port blocks it",
            ),
            (
                CONE,
                away,
                &[],
                None,
                "bob (offline) has no NAT measurement; they have not tried to connect recently",
            ),
            (
                CONE,
                open,
                &[pending],
                None,
                "bob accepts unsolicited traffic from the internet; they started connecting 10 ms ago",
            ),
        ]);
    }

    #[test]
    fn a_relayed_pair_with_a_node_beside_the_server_is_explained() {
        let untranslated = behavior(Mapping::None, Filtering::EndpointIndependent);
        let bob = Party { class: Some(NetworkClass::Private), ..party("bob", untranslated) };
        let attempts = [Outcome::Pending, Outcome::Relayed].map(|outcome| Attempt { ago_ms: 10, outcome });

        let text = sentence(&Evidence {
            parties: [party("alice", CONE), bob],
            attempts: &attempts,
            path: None,
            is_path_lost: false,
        });

        let expected = "bob reaches the server without a NAT; they connected through the relay and are \
                        looking for a direct path";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn assumptions_are_used_and_labeled() {
        let cone = NatBehavior { early_inbound: Some(false), ..NatBehavior::default() };
        let home = NatBehavior { filtering: Some(Filtering::AddressAndPortDependent), ..cone };

        for (behavior, name, expected) in [
            (home, "a port-restricted NAT (assumed)", Prospect::Guess),
            (cone, "a full-cone or address-restricted NAT (assumed)", Prospect::Direct),
            (NatBehavior::default(), "an unknown NAT", Prospect::Unknown),
        ] {
            assert_eq!(nat(Some(behavior)), name);
            assert_eq!(prospect(&party("a", Some(behavior)), &party("b", SYMMETRIC)), expected);
        }
    }

    #[test]
    fn a_time_is_said_in_one_unit() {
        let cases =
            [(0, "0 ms"), (999, "999 ms"), (119_999, "119 s"), (120_000, "2 min"), (7_200_000, "2 h")];
        for (ms, expect) in cases {
            assert_eq!(span(ms), expect);
        }
    }
}
