//! The event ring buffer and its readers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::ops::Range;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Bytes;
use meetpoint_proto::ClusterName;
use meetpoint_proto::rate::TokenBucket;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::watch;

use super::{Event, GapReason, Kind, Sender};
use crate::telemetry::metrics::instruments::StreamLag;
use crate::util::clock::UnixMs;

/// Stored events. Several thousand nodes may rejoin at once, with two events each, while a reader is briefly disconnected.
const MAX_RING_EVENTS: usize = 16 * 1024;
/// Total size of the stored events. An event has 300 to 500 bytes.
const MAX_RING_BYTES: usize = 8 * 1024 * 1024;
/// Events that a reader copies per lock of the ring.
const MAX_EVENTS_PER_READ: usize = 64;
/// Events that a reader examines per lock, so that a reader with a narrow filter does not hold the ring for long.
const MAX_EVENTS_PER_SCAN: usize = 512;
/// Burst of `node:status`, `path:change` and `path:end` events per cluster. Members cause them at will, with each introduction, and
/// must not be able to push all other events out of the ring.
const STATUS_BURST: u32 = 256;
/// The interval between such events after [`STATUS_BURST`].
const STATUS_INTERVAL: Duration = Duration::from_millis(10);

/// Stores published events and distributes them to readers. Clones share their state.
#[derive(Clone)]
pub(crate) struct Hub(Arc<Shared>);

struct Shared {
    /// Random at each start of the server, so that event numbers of different runs are not mixed up.
    epoch: u64,
    ring: Mutex<Ring>,
    /// The number of the last event.
    head: watch::Sender<u64>,
    lag: StreamLag,
}

struct Ring {
    frames: VecDeque<Frame>,
    bytes: usize,
    /// The number of the next event. The first one is 1.
    next: u64,
    /// The rate limit of status events for each cluster.
    statuses: BTreeMap<ClusterName, TokenBucket>,
}

/// A serialised event. Clones share the text.
#[derive(Debug, Clone)]
pub(crate) struct Frame {
    seq: u64,
    kind: Kind,
    cluster: Option<ClusterName>,
    /// The event in the format of server-sent events. `envelope` is the range of the JSON in it.
    text: Bytes,
    envelope: Range<usize>,
}

#[derive(Serialize)]
struct Envelope<'a> {
    id: &'a str,
    seq: u64,
    #[serde(rename = "type")]
    kind: &'static str,
    data: &'a Event,
    timestamp: i64,
    sender: &'a str,
    cluster: Option<&'a str>,
}

impl Frame {
    fn new(
        epoch: u64,
        seq: u64,
        now: UnixMs,
        cluster: Option<&ClusterName>,
        sender: Sender,
        event: &Event,
    ) -> Self {
        let (kind, sender) = (event.kind(), sender.to_string());
        let id = format!("{epoch:016x}-{seq}");
        let envelope = Envelope {
            id: &id,
            seq,
            kind: kind.as_str(),
            data: event,
            timestamp: now.0,
            sender: &sender,
            cluster: cluster.map(ClusterName::as_str),
        };
        // The JSON is a single line: the compact form adds no line breaks, and those in strings are escaped.
        #[allow(clippy::expect_used, reason = "serializing plain fields cannot fail")]
        let json = serde_json::to_string(&envelope).expect("events always serialize");
        let mut text = String::with_capacity(json.len() + 80);
        // Writing to a string can't fail.
        let _ = write!(text, "id: {id}\nevent: {}\ndata: ", kind.as_str());
        let envelope = text.len()..text.len() + json.len();
        text.push_str(&json);
        text.push_str("\n\n");
        Self { seq, kind, cluster: cluster.cloned(), text: text.into(), envelope }
    }

    /// The event's type.
    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }

    /// The envelope, in JSON.
    pub(crate) fn json(&self) -> Bytes {
        self.text.slice(self.envelope.clone())
    }

    /// An event of an event stream (WHATWG HTML, section 9.2).
    pub(crate) fn sse(&self) -> Bytes {
        self.text.clone()
    }
}

/// A position in the stream: the event after which reading resumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// `None` stands for the server's current run.
    epoch: Option<u64>,
    seq: u64,
}

/// The text is not a valid [`Cursor`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BadCursor;

impl FromStr for Cursor {
    type Err = BadCursor;

    /// Parses an event's `seq`, or its `id`, which also shows whether the server has restarted since.
    fn from_str(text: &str) -> Result<Self, BadCursor> {
        let digits =
            |text: &str| text.bytes().all(|b| b.is_ascii_digit()).then(|| text.parse().ok()).flatten();
        let (epoch, seq) = match text.split_once('-') {
            Some((epoch, seq)) => {
                let is_hex = epoch.len() == 16 && epoch.bytes().all(|b| b.is_ascii_hexdigit());
                let epoch = is_hex.then(|| u64::from_str_radix(epoch, 16).ok()).flatten();
                (Some(epoch.ok_or(BadCursor)?), seq)
            }
            None => (None, text),
        };
        Ok(Self { epoch, seq: digits(seq).ok_or(BadCursor)? })
    }
}

/// Selects the events that a reader gets.
#[derive(Debug, Clone, Default)]
pub(crate) struct Filter {
    /// The wanted types; empty for all.
    pub(crate) kinds: BTreeSet<Kind>,
    /// The wanted cluster; `None` for all.
    pub(crate) cluster: Option<ClusterName>,
}

impl Filter {
    fn wants(&self, frame: &Frame) -> bool {
        let of_cluster = self.cluster.as_ref().is_none_or(|wanted| frame.cluster.as_ref() == Some(wanted));
        of_cluster && (self.kinds.is_empty() || self.kinds.contains(&frame.kind))
    }
}

impl Hub {
    /// An empty ring with an epoch of its own.
    pub(crate) fn new() -> Self {
        // The standard library keys each of these from the system's randomness.
        let epoch = RandomState::new().build_hasher().finish();
        let ring = Ring { frames: VecDeque::new(), bytes: 0, next: 1, statuses: BTreeMap::new() };
        Self(Arc::new(Shared {
            epoch,
            ring: Mutex::new(ring),
            head: watch::Sender::new(0),
            lag: StreamLag::default(),
        }))
    }

    /// Publishes an event to all readers. Never waits for a reader.
    pub(crate) fn publish(&self, cluster: &ClusterName, sender: Sender, event: &Event) {
        let mut ring = self.0.ring.lock();
        if matches!(event.kind(), Kind::NodeStatus | Kind::PathChange | Kind::PathEnd)
            && !ring.takes_status(cluster)
        {
            return;
        }
        let seq = ring.next;
        ring.next += 1;
        let frame = Frame::new(self.0.epoch, seq, UnixMs::now(), Some(cluster), sender, event);
        ring.push(frame);
        drop(ring);
        self.0.head.send_modify(|head| *head = seq.max(*head));
    }

    /// Subscribes after a cursor, or to future events only.
    pub(crate) fn subscribe(&self, after: Option<Cursor>, filter: Filter) -> Subscription {
        let ring = self.0.ring.lock();
        let (first, last) = (ring.first(), ring.next - 1);
        let is_foreign =
            |cursor: &Cursor| cursor.epoch.is_some_and(|epoch| epoch != self.0.epoch) || cursor.seq > last;
        let (next, gap) = match after {
            None => (ring.next, None),
            Some(cursor) if is_foreign(&cursor) => (first, Some((0, first - 1, GapReason::Restarted))),
            Some(cursor) => (cursor.seq + 1, None),
        };
        drop(ring);
        let head = self.0.head.subscribe();
        Subscription { hub: self.clone(), head, filter, next, gap, taken: VecDeque::new() }
    }

    /// Subscribes, starting with up to `count` of the newest stored events that match the filter.
    pub(crate) fn subscribe_to_last(&self, count: usize, filter: Filter) -> Subscription {
        let ring = self.0.ring.lock();
        let first = ring.frames.iter().rev().filter(|frame| filter.wants(frame)).take(count).last();
        let next = first.map_or(ring.next, |frame| frame.seq);
        drop(ring);
        self.subscribe(Some(Cursor { epoch: None, seq: next - 1 }), filter)
    }

    /// How far readers are behind.
    pub(crate) fn lag(&self) -> &StreamLag {
        &self.0.lag
    }
}

impl Ring {
    /// The number of the oldest event that is kept, or of the next one if none is.
    fn first(&self) -> u64 {
        self.next - self.frames.len() as u64
    }

    fn push(&mut self, frame: Frame) {
        self.bytes += frame.text.len();
        self.frames.push_back(frame);
        while self.frames.len() > MAX_RING_EVENTS || self.bytes > MAX_RING_BYTES {
            let Some(oldest) = self.frames.pop_front() else { break };
            self.bytes -= oldest.text.len();
        }
    }

    fn takes_status(&mut self, cluster: &ClusterName) -> bool {
        if !self.statuses.contains_key(cluster) {
            self.statuses.insert(cluster.clone(), TokenBucket::new(STATUS_BURST, STATUS_INTERVAL));
        }
        self.statuses.get_mut(cluster).is_some_and(|bucket| bucket.pass(Instant::now()).is_some())
    }
}

/// A reader with its position in the ring.
pub(crate) struct Subscription {
    hub: Hub,
    head: watch::Receiver<u64>,
    filter: Filter,
    /// The number of the next event to examine.
    next: u64,
    gap: Option<(u64, u64, GapReason)>,
    /// Matching events that were copied from the ring and not returned yet.
    taken: VecDeque<Frame>,
}

impl Subscription {
    /// Waits for the next event, or for the gap that precedes it. Cancel safe.
    pub(crate) async fn next(&mut self) -> Frame {
        loop {
            if let Some((from, to, reason)) = self.gap.take() {
                return self.say(&Event::Gap { from, to, reason });
            }
            if let Some(frame) = self.taken.pop_front() {
                return frame;
            }
            if !self.take() && self.head.changed().await.is_err() {
                // The hub lives as long as this reader, which holds it.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Serialises an event of the stream itself, such as a ping. It gets the number of the preceding event, from which the stream can
    /// be resumed.
    pub(crate) fn say(&self, event: &Event) -> Frame {
        let seq = match self.gap {
            Some((from, ..)) => from.saturating_sub(1),
            None => self.taken.front().map_or(self.next, |frame| frame.seq) - 1,
        };
        Frame::new(self.hub.0.epoch, seq, UnixMs::now(), None, Sender::Server, event)
    }

    /// Examines the next batch of events. Returns false if there are none yet.
    fn take(&mut self) -> bool {
        self.head.mark_unchanged();
        let ring = self.hub.0.ring.lock();
        let first = ring.first();
        if self.next < first {
            self.gap = Some((self.next, first - 1, GapReason::Expired));
            self.hub.0.lag.gap();
            self.next = first;
            return true;
        }
        let begin = usize::try_from(self.next - first).unwrap_or(usize::MAX);
        let before = self.next;
        if ring.next > before {
            self.hub.0.lag.behind(ring.next - before);
        }
        for frame in ring.frames.iter().skip(begin).take(MAX_EVENTS_PER_SCAN) {
            self.next += 1;
            if self.filter.wants(frame) {
                self.taken.push_back(frame.clone());
                if self.taken.len() >= MAX_EVENTS_PER_READ {
                    break;
                }
            }
        }
        self.next > before
    }
}

#[cfg(test)]
mod tests;
