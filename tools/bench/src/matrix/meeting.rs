//! Connects one pair of nodes and times it.

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use super::kind::{Kind, Prospect, prospect};
use super::machines::Machine;
use meetpoint_test_support::binary::Node;

/// Timeout for a node to join and to discover its NAT.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a first path of any kind.
const FIRST_PATH_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a pair that has a path by relay is given for a direct one, where its NATs allow one.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait where the NATs allow no direct path: long enough that an unexpected one would show.
const NO_UPGRADE_WAIT: Duration = Duration::from_secs(3);

/// The program and the join token that all nodes start with.
pub(super) struct Setup<'a> {
    pub(super) program: &'a Path,
    pub(super) token: String,
}

/// Two hosts that are to meet, each with its kind of access.
pub(super) struct Pair<'a> {
    pub(super) number: usize,
    pub(super) one: &'a Machine,
    pub(super) other: &'a Machine,
}

/// The result of one meeting. Times count from the connect call, in milliseconds.
#[derive(Debug, Clone, PartialEq)]
pub struct Meeting {
    /// The NAT of the node that connects.
    pub one: Kind,
    /// The NAT of the other node.
    pub other: Kind,
    /// When the first path was there, of whatever kind.
    pub first_ms: Option<f64>,
    /// When there was a direct one.
    pub direct_ms: Option<f64>,
}

impl Meeting {
    /// True if they met, and directly where that can't fail.
    pub fn is_as_promised(&self) -> bool {
        match prospect(self.one, self.other) {
            Prospect::Direct => self.direct_ms.is_some(),
            Prospect::Likely | Prospect::Unlikely | Prospect::Relay => self.first_ms.is_some(),
        }
    }
}

impl fmt::Display for Meeting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}: ", self.one, self.other)?;
        match (self.first_ms, self.direct_ms) {
            (_, Some(ms)) => write!(f, "direct after {ms:.0} ms"),
            (Some(ms), None) => write!(f, "relayed after {ms:.0} ms"),
            (None, None) => f.write_str("no path"),
        }
    }
}

/// Has a pair meet once.
pub(super) fn meet(setup: &Setup<'_>, pair: &Pair<'_>) -> Meeting {
    let (one, other) = (format!("one-{}", pair.number), format!("other-{}", pair.number));
    let start = |side: &Machine, name: &str, args: &[&str]| {
        Node::start(side.command(setup.program), &side.kind.url(), name, Some(&setup.token), args)
    };
    let mut waits = start(pair.other, &other, &["--echo"]);
    warm_up(&mut waits, pair.other.kind);
    let mut asks = start(pair.one, &one, &["--settle", "--connect", &other]);
    warm_up(&mut asks, pair.one.kind);
    let allowed = prospect(pair.one.kind, pair.other.kind);
    let (first_ms, direct_ms) = match watch(&mut asks, allowed) {
        _ if asks.next_event("echo", FIRST_PATH_TIMEOUT).is_err() => (None, None),
        // A direct path that drops data is left again.
        (first_ms, _) if ends_relayed(&mut asks) => (first_ms, None),
        times => times,
    };
    Meeting { one: pair.one.kind, other: pair.other.kind, first_ms, direct_ms }
}

/// Whether the last path that a node has reported meanwhile is relayed.
fn ends_relayed(node: &mut Node) -> bool {
    std::iter::from_fn(|| node.take_passed("path")).last().is_some_and(|path| path["kind"] == "relayed")
}

/// Waits until a node has finished its discovery.
fn warm_up(node: &mut Node, kind: Kind) {
    node.event_within("classified", WARM_UP_TIMEOUT);
    if kind.passes_udp() {
        node.event_within("behavior", WARM_UP_TIMEOUT);
    }
}

/// When the first path was there, and when the first direct one.
fn watch(node: &mut Node, allowed: Prospect) -> (Option<f64>, Option<f64>) {
    let (upgrade, mut first) = match allowed {
        Prospect::Direct | Prospect::Likely => (UPGRADE_TIMEOUT, None),
        Prospect::Unlikely | Prospect::Relay => (NO_UPGRADE_WAIT, None),
    };
    let mut until = Instant::now() + FIRST_PATH_TIMEOUT;
    loop {
        let left = until.saturating_duration_since(Instant::now());
        let Ok(path) = node.next_event("path", left) else { return (first, None) };
        let elapsed = path["elapsed_ms"].as_f64();
        if first.is_none() {
            first = elapsed;
            until = Instant::now() + upgrade;
        }
        if path["kind"] == "direct" {
            return (first, elapsed);
        }
    }
}
