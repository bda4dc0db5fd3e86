//! The leader's handle to a single relay. It sends requests to the relay, stores the latest status
//! report, and detects when the relay stops responding.
//!
//! Any data from the relay counts as a sign of life, so a response stuck behind other data does not
//! cause a timeout. The timeout scales with the highest recent response time. Timeouts are counted
//! in timer ticks instead of elapsed time, so that a pause in this process is not mistaken for a
//! relay failure.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use meetpoint_acme::HostName;
use meetpoint_broker::{RelayAccess, Site};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::messages::{Location, Request, Status};
use super::{Fleet, RelayName, RelayReport, Responder, SeedUsers};

/// The time between an answer and the next request for a report.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A relay whose report takes longer is not responsive, whatever else it sends.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The bytes of a longer gap between two reports are not summed: they would show as a peak of traffic.
const MAX_REPORT_GAP: Duration = Duration::from_secs(30);
const TICK: Duration = Duration::from_millis(250);
/// How late a sign of life may be on a fast line: TCP can repeat it twice.
const GRACE: Duration = Duration::from_millis(1_250);
/// The most that a slow line adds to that.
const MAX_SLOW_GRACE: Duration = Duration::from_secs(6);
/// Requests that are queued for one relay.
const MAX_CALLS: usize = 16;
const MAX_VERSION_LEN: usize = 32;
/// The most bytes that one report adds to a sum.
pub(super) const MAX_REPORTED_BYTES: u64 = 1 << 38;
/// The largest figure that is shown. JavaScript reads it exactly.
pub(super) const MAX_FIGURE: u64 = 1 << 53;

type Call = (Request, oneshot::Sender<Value>);

/// Why a request has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Silent,
    /// The relay does not know the request, or its answer does not fit.
    Outdated,
}

/// A relay in the fleet.
pub(super) struct Relay {
    pub(super) name: RelayName,
    pub(super) report: Mutex<RelayReport>,
    /// `None` for a server.
    pub(super) users: Option<SeedUsers>,
    calls: mpsc::Sender<Call>,
}

impl Relay {
    /// The caller bounds the time.
    pub(super) async fn ask<T: DeserializeOwned>(&self, request: Request) -> Result<T, Fault> {
        let (reply, answer) = oneshot::channel();
        self.calls.send((request, reply)).await.map_err(|_| Fault::Silent)?;
        serde_json::from_value(answer.await.map_err(|_| Fault::Silent)?).map_err(|_| Fault::Outdated)
    }
}

/// Keeps a relay in the fleet until it is dropped.
pub(crate) struct Member {
    fleet: Fleet,
    pub(super) relay: Arc<Relay>,
    calls: tokio::sync::Mutex<mpsc::Receiver<Call>>,
    /// The longest time between the relay's signs of life; `None` for this server's own.
    heartbeat: Option<Duration>,
    silent_ticks: AtomicU32,
    /// The slowest recent answer; `None` if the last report is overdue.
    slowest: Mutex<Option<Duration>>,
}

impl Fleet {
    /// Adds a relay, in place of an earlier one of that name.
    pub(crate) fn join(
        &self,
        name: RelayName,
        heartbeat: Option<Duration>,
        users: Option<SeedUsers>,
    ) -> Member {
        let (calls, queued) = mpsc::channel(MAX_CALLS);
        let RelayName { id, cluster } = name.clone();
        let report = Mutex::new(RelayReport { id, cluster, is_responsive: true, ..RelayReport::default() });
        let relay = Arc::new(Relay { name, report, users, calls });
        self.0.relays.lock().insert(relay.name.number(), Arc::clone(&relay));
        self.0.changes.send_replace(());
        Member {
            fleet: self.clone(),
            relay,
            calls: tokio::sync::Mutex::new(queued),
            heartbeat,
            silent_ticks: AtomicU32::new(0),
            slowest: Mutex::new(Some(Duration::ZERO)),
        }
    }

    /// Adds this server's relay, which has a report at once.
    pub(crate) fn join_own(&self, server: Option<u64>, responder: &Responder) -> Member {
        let member = self.join(RelayName::of_server(server), None, None);
        member.take_status(responder.description(), Duration::ZERO);
        member
    }
}

impl Member {
    /// Notes a sign of life.
    pub(crate) fn heard(&self) {
        self.silent_ticks.store(0, Ordering::Relaxed);
    }

    /// Sets the checked addresses of a seed.
    pub(crate) fn set_site(&self, site: Site) {
        self.update(|report| report.site = site);
    }

    /// Follows the relay. `exchange` sends it a request and returns the answer, and is called for one at a time. Never returns.
    pub(crate) async fn run<F: Future<Output = Option<Value>>>(&self, exchange: impl Fn(Request) -> F) {
        let carry = async {
            let mut calls = self.calls.lock().await;
            while let Some((request, reply)) = calls.recv().await {
                if !reply.is_closed()
                    && let Some(answer) = exchange(request).await
                {
                    // The caller may have given up.
                    let _ = reply.send(answer);
                }
            }
        };
        tokio::join!(carry, self.collect_reports(), self.watch_silence());
    }

    async fn collect_reports(&self) {
        let mut slowest = Duration::ZERO;
        let mut last: Option<(Instant, u64)> = None;
        loop {
            let asked = Instant::now();
            let answer = timeout(REPORT_TIMEOUT, self.relay.ask::<Status>(Request::Status)).await;
            let is_in_time = answer.is_ok();
            if let Ok(Ok(status)) = answer {
                let recent = last.replace((asked, status.relayed_bytes));
                let recent = recent.filter(|(at, _)| at.elapsed() <= MAX_REPORT_GAP);
                let before = recent.map_or(status.relayed_bytes, |(_, bytes)| bytes);
                let more = status.relayed_bytes.saturating_sub(before).min(MAX_REPORTED_BYTES);
                self.fleet.0.relayed_bytes.fetch_add(more, Ordering::Relaxed);
                if self.relay.name.cluster.is_some() {
                    self.fleet.0.seed_bytes.fetch_add(more, Ordering::Relaxed);
                }
                slowest = asked.elapsed().max(slowest * 15 / 16);
                self.take_status(status, asked.elapsed());
            }
            *self.slowest.lock() = is_in_time.then_some(slowest);
            sleep(REPORT_INTERVAL).await;
        }
    }

    fn take_status(&self, status: Status, round_trip: Duration) {
        let Status { version, relayed_bytes, disk_free_bytes, location, web, acme_names, .. } = status;
        self.update(|report| {
            report.version = version.chars().filter(char::is_ascii_graphic).take(MAX_VERSION_LEN).collect();
            // The figure falls at once and rises slowly, because a request may have waited for another one.
            let smoothed = report.link_rtt.map_or(round_trip, |known| (known * 7 + round_trip) / 8);
            report.link_rtt = self.heartbeat.map(|_| smoothed.min(round_trip));
            report.allocations = status.allocations.into();
            report.idle_allocations = status.idle_allocations.into();
            report.max_allocations = status.max_allocations.into();
            report.quota_percent = status.quota_percent.into();
            report.relayed_bytes = relayed_bytes.min(MAX_FIGURE);
            report.disk_free_bytes = disk_free_bytes.map(|bytes| bytes.min(MAX_FIGURE));
            report.web = web;
            if let Some(Location { region, stun, ips, tcp, tls }) =
                location.filter(|_| report.cluster.is_none())
            {
                report.region = region;
                report.acme_names =
                    acme_names.iter().filter_map(|name| HostName::parse_or_ip(name).ok()).collect();
                report.site = Site { stun, relay: RelayAccess { ips, tcp, tls } };
            }
        });
    }

    async fn watch_silence(&self) {
        let Some(heartbeat) = self.heartbeat else { return };
        let mut was_responsive = true;
        loop {
            sleep(TICK).await;
            let silence = TICK * self.silent_ticks.fetch_add(1, Ordering::Relaxed).saturating_add(1);
            let slowest = *self.slowest.lock();
            let is_responsive =
                slowest.is_some_and(|slowest| silence <= heartbeat + GRACE + MAX_SLOW_GRACE.min(slowest * 2));
            if std::mem::replace(&mut was_responsive, is_responsive) != is_responsive {
                self.update(|report| report.is_responsive = is_responsive);
            }
        }
    }

    fn update(&self, change: impl FnOnce(&mut RelayReport)) {
        change(&mut self.relay.report.lock());
        self.fleet.0.changes.send_replace(());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.fleet.0.relays.lock().retain(|_, relay| !Arc::ptr_eq(relay, &self.relay));
        self.fleet.0.changes.send_replace(());
    }
}
