//! Connects one pair of nodes and times it.

use std::fmt;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use meetpoint_lab::ProcessError;

use super::kind::{Kind, Prospect, prospect};
use super::machines::Machine;
use meetpoint_test_support::binary::Node;

/// Timeout for a node to join and to discover its NAT.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a first path of any kind.
const FIRST_PATH_TIMEOUT: Duration = Duration::from_secs(15);
/// A direct path only counts if it is found within this time of the connect call.
pub(super) const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait where the NATs allow no direct path: long enough that an unexpected one would show.
const NO_UPGRADE_WAIT: Duration = Duration::from_secs(3);

/// The program and the join token that all nodes start with.
pub(super) struct Setup<'a> {
    pub(super) program: &'a Path,
    pub(super) token: String,
    /// The servers over which the nodes are spread.
    pub(super) entries: Vec<Ipv4Addr>,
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
    /// Whether they met directly where that cannot fail, and otherwise at least via the relay, if
    /// there is one.
    pub fn is_as_promised(&self, has_relay: bool) -> bool {
        match prospect(self.one, self.other) {
            Prospect::Direct => self.direct_ms.is_some(),
            Prospect::Likely | Prospect::Unlikely | Prospect::Relay => !has_relay || self.first_ms.is_some(),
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
    let (first_ms, direct_ms) = connect(setup, pair).unwrap_or_else(|error| {
        eprintln!("{} to {}: {error}", pair.one.kind, pair.other.kind);
        (None, None)
    });
    Meeting { one: pair.one.kind, other: pair.other.kind, first_ms, direct_ms }
}

/// Returns the times of the first path and the first direct path, provided that data is echoed.
fn connect(setup: &Setup<'_>, pair: &Pair<'_>) -> Result<(Option<f64>, Option<f64>), ProcessError> {
    let one = format!("one-{}", pair.number);
    let other = format!("other-{}", pair.number);
    let start = |side: &Machine, entry: usize, name: &str, args: &[&str]| {
        let url = side.kind.url(setup.entries[entry % setup.entries.len()]);
        Node::start(side.command(setup.program), &url, name, Some(&setup.token), args)
    };

    let mut listener = start(pair.other, pair.number, &other, &["--echo"]);
    warm_up(&mut listener, pair.other.kind)?;
    // Without `--settle`, the time would include the node's own NAT discovery.
    let mut dialer = start(pair.one, pair.number + 1, &one, &["--settle", "--connect", &other]);
    warm_up(&mut dialer, pair.one.kind)?;

    let (first_ms, direct_ms) = watch(&mut dialer, prospect(pair.one.kind, pair.other.kind));
    if first_ms.is_some() {
        dialer.next_event("echo", FIRST_PATH_TIMEOUT)?;
    }
    // A direct path that drops data is left again.
    Ok((first_ms, if ends_relayed(&mut dialer) { None } else { direct_ms }))
}

/// Whether the last path that a node has reported meanwhile is relayed.
fn ends_relayed(node: &mut Node) -> bool {
    std::iter::from_fn(|| node.take_passed("path")).last().is_some_and(|path| path["kind"] == "relayed")
}

/// Waits until a node has finished its discovery.
fn warm_up(node: &mut Node, kind: Kind) -> Result<(), ProcessError> {
    node.next_event("classified", WARM_UP_TIMEOUT)?;
    if kind.passes_udp() {
        node.next_event("behavior", WARM_UP_TIMEOUT)?;
    }
    Ok(())
}

/// When the first path was there, and when the first direct one.
fn watch(node: &mut Node, allowed: Prospect) -> (Option<f64>, Option<f64>) {
    let upgrade = if allowed == Prospect::Relay { NO_UPGRADE_WAIT } else { UPGRADE_TIMEOUT };
    let mut first = None;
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
            return (first, elapsed.filter(|ms| *ms <= UPGRADE_TIMEOUT.as_secs_f64() * 1e3));
        }
    }
}
