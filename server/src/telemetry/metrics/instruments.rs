//! Counters and histograms for server events.
//!
//! Each component owns its instruments and updates them without locking. Clones of an instrument
//! share the same values.
//!
//! Every label value comes from a small set of constants. Names, IDs, addresses and other
//! client-controlled values are never used as labels, so the number of time series is bounded.
//!
//! Counters are initialized to zero at startup. Otherwise, a series would first appear with the
//! value 1, which Prometheus does not count as an increase, and alerts would miss the first
//! occurrence. A ratio of two counters would also be undefined until both had been incremented.
//! HTTP request counters are the exception, because there is one series for each combination of
//! route, method and status, and most of them would stay at zero forever.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::{Limit, TicketSide};
use meetpoint_proto::Code;
use meetpoint_proto::wire::TicketOutcome;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use super::nat;
use super::rooms::RoomMetrics;

/// Labels and their values.
pub(super) type Labels<const N: usize> = [(&'static str, &'static str); N];

type Histograms<L> = Family<L, Histogram, fn() -> Histogram>;

/// Durations of the registry's operations.
#[derive(Clone)]
pub(crate) struct SqliteTimes(Histograms<Labels<1>>);

/// An operation of the registry.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SqliteOp {
    /// One use case that reads.
    Read,
    /// One use case that writes, without the commit.
    Write,
    /// One commit to the disk, for up to 64 use cases.
    Commit,
}

impl SqliteOp {
    const fn labels(self) -> Labels<1> {
        let op = match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Commit => "commit",
        };
        [("operation", op)]
    }
}

impl Default for SqliteTimes {
    fn default() -> Self {
        // The buckets range from a cached page to a failing disk.
        let buckets =
            || Histogram::new([0.000_05, 0.000_2, 0.001, 0.002, 0.005, 0.01, 0.025, 0.1, 0.5, 2.0, 5.0]);
        let times = Self(Family::new_with_constructor(buckets));
        for op in [SqliteOp::Read, SqliteOp::Write, SqliteOp::Commit] {
            drop(times.0.get_or_create(&op.labels()));
        }
        times
    }
}

impl SqliteTimes {
    pub(crate) fn note(&self, op: SqliteOp, took: Duration) {
        self.0.get_or_create(&op.labels()).observe(took.as_secs_f64());
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Duration of registry operations (read, write, or commit of a batch of writes)";
        registry.register_with_unit("sqlite", help, Unit::Seconds, self.0.clone());
    }
}

/// How far readers of the event stream lag behind.
#[derive(Clone)]
pub(crate) struct StreamLag {
    behind: Histogram,
    gaps: Counter,
}

impl Default for StreamLag {
    fn default() -> Self {
        let buckets = [0.0, 1.0, 8.0, 64.0, 512.0, 4096.0, 16_384.0];
        Self { behind: Histogram::new(buckets), gaps: Counter::default() }
    }
}

impl StreamLag {
    /// Records that a reader took the next events while `events` were waiting for it.
    pub(crate) fn behind(&self, events: u64) {
        self.behind.observe(events as f64);
    }

    /// Records that events were overwritten before a slow reader had read them.
    pub(crate) fn gap(&self) {
        self.gaps.inc();
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Number of events queued for an event stream subscriber, sampled at each read";
        registry.register("event_stream_lag_events", help, self.behind.clone());
        let help = "Number of times an event stream subscriber fell behind and missed events";
        registry.register("event_stream_gaps", help, self.gaps.clone());
    }
}

/// The instruments of joins and introductions.
#[derive(Clone)]
pub(crate) struct Meetings {
    joins: Family<Labels<2>, Counter>,
    introductions: Counter,
    limits: Family<Labels<1>, Counter>,
    outcomes: Family<Labels<3>, Counter>,
    direct_after: Histogram,
    pub(crate) rooms: RoomMetrics,
}

impl Default for Meetings {
    fn default() -> Self {
        // Most pairs need 2.5 to 5 round trips of 50 ms.
        let buckets = [0.025, 0.05, 0.1, 0.125, 0.15, 0.2, 0.25, 0.5, 1.0, 2.0, 5.0, 10.0];
        let meetings = Self {
            joins: Family::default(),
            introductions: Counter::default(),
            limits: Family::default(),
            outcomes: Family::default(),
            direct_after: Histogram::new(buckets),
            rooms: RoomMetrics::default(),
        };
        drop(meetings.joins.get_or_create(&JOINED));
        for code in Code::ALL {
            drop(meetings.joins.get_or_create(&rejected(*code)));
        }
        for limit in Limit::ALL {
            drop(meetings.limits.get_or_create(&[("limit", limit.as_str())]));
        }
        for pair in nat::pairs() {
            for outcome in ["direct", "relayed", "failed"] {
                drop(meetings.outcomes.get_or_create(&ended(pair, outcome)));
            }
        }
        meetings
    }
}

const JOINED: Labels<2> = [("outcome", "joined"), ("code", "none")];

const fn rejected(code: Code) -> Labels<2> {
    [("outcome", "rejected"), ("code", code.as_str())]
}

const fn ended([nat, peer_nat]: [&'static str; 2], outcome: &'static str) -> Labels<3> {
    [("nat", nat), ("peer_nat", peer_nat), ("outcome", outcome)]
}

impl Meetings {
    /// The number of successful joins.
    pub(crate) fn joins(&self) -> u64 {
        self.joins.get_or_create(&JOINED).get()
    }

    pub(crate) fn joined(&self) {
        self.joins.get_or_create(&JOINED).inc();
    }

    pub(crate) fn rejected(&self, code: Code) {
        self.joins.get_or_create(&rejected(code)).inc();
    }

    pub(crate) fn limit_reached(&self, limit: Limit) {
        self.limits.get_or_create(&[("limit", limit.as_str())]).inc();
    }

    pub(crate) fn introduced(&self) {
        self.introductions.inc();
    }

    pub(crate) fn ended(&self, sides: &[TicketSide; 2], direct_after: Option<Duration>) {
        let is_relayed = sides.iter().any(|side| matches!(side.said, Some(TicketOutcome::Relayed)));
        let outcome = match direct_after {
            Some(after) => {
                self.direct_after.observe(after.as_secs_f64());
                "direct"
            }
            None if is_relayed => "relayed",
            None => "failed",
        };
        self.outcomes.get_or_create(&ended(nat::pair_of(sides), outcome)).inc();
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "Join attempts by outcome and rejection code";
        registry.register("joins", help, self.joins.clone());
        registry.register(
            "introductions",
            "Introductions between pairs of nodes",
            self.introductions.clone(),
        );
        let help = "Finished introductions by outcome and by the NAT type of each peer";
        registry.register("introduction_outcomes", help, self.outcomes.clone());
        let help = "Time from an introduction to the first verified packet on a direct path";
        registry.register_with_unit("time_to_direct", help, Unit::Seconds, self.direct_after.clone());
        let help = "Number of times a node reached a server limit";
        registry.register("limits_reached", help, self.limits.clone());
        self.rooms.register(registry);
    }
}

/// The labels of a request. They have the template of its path, never the path itself.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    method: &'static str,
    route: Arc<str>,
    status: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RouteLabels {
    route: Arc<str>,
}

/// The instruments of HTTP requests.
#[derive(Clone)]
pub(crate) struct Requests {
    count: Family<RequestLabels, Counter>,
    times: Histograms<RouteLabels>,
}

impl Default for Requests {
    fn default() -> Self {
        let buckets = || Histogram::new([0.001, 0.005, 0.01, 0.025, 0.1, 0.5, 2.0, 15.0]);
        Self { count: Family::default(), times: Family::new_with_constructor(buckets) }
    }
}

impl Requests {
    /// Counts an answered request. `route` is one of the router's templates, or a constant if none matched.
    pub(crate) fn note(&self, method: &axum::http::Method, route: &str, status: u16, took: Duration) {
        let method = match method.as_str() {
            "GET" => "GET",
            "POST" => "POST",
            "PUT" => "PUT",
            "PATCH" => "PATCH",
            "DELETE" => "DELETE",
            "HEAD" => "HEAD",
            "OPTIONS" => "OPTIONS",
            // Clients can send any method name.
            _ => "other",
        };
        let status = match status {
            100..200 => "1xx",
            200..300 => "2xx",
            300..400 => "3xx",
            400..500 => "4xx",
            507 => "507",
            _ => "5xx",
        };
        let route: Arc<str> = route.into();
        self.times.get_or_create(&RouteLabels { route: Arc::clone(&route) }).observe(took.as_secs_f64());
        self.count.get_or_create(&RequestLabels { method, route, status }).inc();
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "HTTP requests by route and status class; status 507 (disk full) is counted separately";
        registry.register("http_requests", help, self.count.clone());
        let help = "Time from receiving the request headers to sending the response headers";
        registry.register_with_unit("http_request", help, Unit::Seconds, self.times.clone());
    }
}
