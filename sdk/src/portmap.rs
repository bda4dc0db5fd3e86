//! Asks the router to forward an external port to the node's socket, using PCP (RFC 6887), NAT-PMP
//! (RFC 6886) or UPnP IGD.
//!
//! A single task maintains the mapping for as long as the agent (the node's state machine) needs
//! it. The agent does not request a mapping if the cluster is currently operating as PRIVATE or if
//! the node has a public address. All three protocols are tried concurrently, but only one is used
//! to create the mapping.
//!
//! The mapping is renewed halfway through its lifetime. It is checked once a minute and after each
//! outage, so that it is recreated if the router loses it. The mapping is deleted when the node
//! leaves, when the cluster becomes PRIVATE, or when the machine switches to a different router. If
//! the router is unreachable at that point, the mapping is left to expire.
//!
//! The router's response is not trusted blindly. The server first checks that the mapped IP address
//! matches the one the node is connecting from. It then sends a test packet (a *dial-back*) through
//! the mapping and classifies the node as reachable if the packet arrives.
//!
//! The protocols are implemented here rather than with `crab_nat`. That crate would add 13
//! dependencies and does not report router restarts. It also opens its own sockets, which would
//! bypass the egress filter ([`crate::network::egress`]).

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::network::egress::{Blocked, Egress};
use crate::network::interfaces::{self, Gateway};

mod messages;
mod pmp;
mod probe;
mod upnp;

#[cfg(feature = "fuzzing")]
pub(crate) use probe::note;
pub use probe::{PortMapping, port_mapping};
#[cfg(feature = "fuzzing")]
pub(crate) use upnp::{upnp_external, upnp_location, upnp_service};

/// Bounds on the time between renewals, whatever the router grants: half of the shortest lease that may be asked for,
/// and no more than an hour, since routers forget.
const RENEWAL_INTERVAL_RANGE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60 * 60));
/// The first delay between two attempts without a mapping; each next one is twice as long. After a power cut the router starts together
/// with the machine, and answers later.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(15);
/// How often the router is asked whether it still has the mapping. This is also the longest delay
/// between attempts with a router that has made a mapping before, because it may be restarting.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum time between two checks, however many announcements or suspicions arrive.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest delay for a router that has never made one: somebody may switch port mapping on. An attempt takes two kilobytes.
const MAX_RARE_RETRY_DELAY: Duration = Duration::from_secs(30 * 60);
/// How long a request for a mapping may take, by each protocol.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long PCP and NAT-PMP may still take once UPnP has answered. They need one exchange, and UPnP at least four.
const PMP_TIMEOUT_AFTER_UPNP: Duration = Duration::from_millis(250);
/// How long deleting a mapping may delay the exit of the process.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The mapping that the task is to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
struct WantedMapping {
    gateway: Option<Gateway>,
}

/// The driver's handle. Dropping it deletes the mapping.
#[derive(Debug)]
pub(crate) struct PortMap {
    wish: watch::Sender<Option<WantedMapping>>,
    mapped: mpsc::Receiver<Option<SocketAddr>>,
    suspicion: Arc<Notify>,
}

impl PortMap {
    /// Returns the handle and its task, which is idle until a mapping is wanted. When the handle is dropped, the task deletes its
    /// mapping and ends.
    pub(crate) fn new(
        port: u16,
        lease: Duration,
        egress: Arc<Egress>,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (wish, wishes) = watch::channel(None);
        let (reports, mapped) = mpsc::channel(1);
        let suspicion = Arc::new(Notify::new());

        let task = Task { port, lease, egress, wishes, reports, suspicion: Arc::clone(&suspicion) };
        (Self { wish, mapped, suspicion }, task.run())
    }

    /// Checks the mapping immediately, because the router may have restarted.
    pub(crate) fn suspect_restart(&self) {
        self.suspicion.notify_one();
    }

    /// Sets whether a mapping is wanted. Called again when the machine's router may have changed.
    pub(crate) fn want(&self, wanted: bool) {
        let wish = wanted.then(|| WantedMapping { gateway: interfaces::default_gateway() });
        self.wish.send_if_modified(|known| {
            let is_news = *known != wish;
            *known = wish;
            is_news
        });
    }

    /// Checks the router again, because it may have changed.
    pub(crate) fn recheck_gateway(&self) {
        let is_wanted = self.wish.borrow().is_some();
        self.want(is_wanted);
    }

    /// The mapped address whenever it changes. Cancelling loses nothing.
    pub(crate) async fn changed(&mut self) -> Option<SocketAddr> {
        match self.mapped.recv().await {
            Some(mapped) => mapped,
            // The task lives as long as this does.
            None => std::future::pending().await,
        }
    }
}

/// Why there is no mapping.
#[derive(Debug, Error)]
enum MapError {
    /// The gate is closed.
    #[error(transparent)]
    Blocked(#[from] Blocked),
    /// The machine has no known default gateway.
    #[error("no default gateway found")]
    NoGateway,
    /// Nothing answered.
    #[error("request timed out")]
    TimedOut,
    /// By PCP and NAT-PMP.
    #[error(transparent)]
    Pmp(#[from] pmp::PmpError),
    /// By UPnP.
    #[error(transparent)]
    Upnp(#[from] upnp::UpnpError),
}

/// A mapping.
#[derive(Debug)]
enum Lease {
    Pmp(pmp::Lease),
    Upnp(upnp::Lease),
}

impl Lease {
    fn addr(&self) -> SocketAddr {
        match self {
            Self::Pmp(lease) => lease.addr(),
            Self::Upnp(lease) => lease.addr(),
        }
    }

    fn renewal(&self) -> Duration {
        let lifetime = match self {
            Self::Pmp(lease) => lease.lifetime(),
            Self::Upnp(lease) => lease.lifetime(),
        };
        (lifetime / 2).clamp(RENEWAL_INTERVAL_RANGE.0, RENEWAL_INTERVAL_RANGE.1)
    }

    /// Waits until the router has lost the mapping. This method is cancel safe.
    async fn lost(&mut self, suspicion: &Notify) {
        loop {
            // A suspicion or an announcement only triggers the check early. The response decides.
            tokio::select! {
                () = sleep(CHECK_INTERVAL) => {}
                () = suspicion.notified() => {}
                () = self.announced() => {}
            }

            // A silent router may be restarting. Its next response will show that.
            let is_lost = match self {
                Self::Pmp(lease) => lease.is_lost().await,
                Self::Upnp(lease) => timeout(REQUEST_TIMEOUT, lease.is_lost()).await == Ok(true),
            };
            if is_lost {
                return;
            }

            sleep(MIN_CHECK_INTERVAL).await;
        }
    }

    /// Waits until the router announces a restart, which UPnP never does.
    async fn announced(&self) {
        match self {
            Self::Pmp(lease) => lease.announced().await,
            Self::Upnp(_) => std::future::pending().await,
        }
    }

    async fn renew(&mut self) -> Result<(), MapError> {
        let renewal = async {
            match self {
                Self::Pmp(lease) => lease.renew().await.map_err(MapError::from),
                Self::Upnp(lease) => lease.renew().await.map_err(MapError::from),
            }
        };
        timeout(REQUEST_TIMEOUT, renewal).await.map_err(|_| MapError::TimedOut)?
    }

    async fn remove(self) {
        let addr = self.addr();
        let removal = async {
            match self {
                Self::Pmp(lease) => lease.remove().await.map_err(MapError::from),
                Self::Upnp(lease) => lease.remove().await.map_err(MapError::from),
            }
        };
        match timeout(REMOVAL_TIMEOUT, removal).await {
            Ok(Ok(())) => tracing::debug!(%addr, "port mapping removed"),
            Ok(Err(error)) => {
                tracing::debug!(%addr, %error, "failed to remove port mapping; leaving it to expire");
            }
            Err(_) => tracing::debug!(%addr, "timed out removing port mapping; leaving it to expire"),
        }
    }
}

/// The delays between attempts without a mapping.
#[derive(Debug)]
struct Retry {
    next: Duration,
    max: Duration,
}

impl Retry {
    fn new(max: Duration) -> Self {
        Self { next: MIN_RETRY_DELAY, max }
    }

    fn next_delay(&mut self) -> Duration {
        let delay = self.next;
        self.next = (delay * 2).min(self.max);
        delay
    }
}

struct Task {
    port: u16,
    /// The lifetime that a mapping is asked for.
    lease: Duration,
    egress: Arc<Egress>,
    wishes: watch::Receiver<Option<WantedMapping>>,
    reports: mpsc::Sender<Option<SocketAddr>>,
    /// Notified when the router may have restarted.
    suspicion: Arc<Notify>,
}

impl Task {
    async fn run(mut self) {
        let (mut retry, mut asked) = (Retry::new(MAX_RARE_RETRY_DELAY), None);
        loop {
            let wish = self.wishes.borrow_and_update().clone();
            let Some(wish) = wish else {
                if self.wishes.changed().await.is_err() {
                    return;
                }
                continue;
            };
            if asked.as_ref() != Some(&wish) {
                // The machine has come to another router.
                (retry, asked) = (Retry::new(MAX_RARE_RETRY_DELAY), Some(wish.clone()));
            }
            let mut wishes = self.wishes.clone();
            let found = tokio::select! {
                found = find(self.port, self.lease, &wish, &self.egress) => found,
                changed = wishes.changed() => match changed {
                    Ok(()) => continue,
                    Err(_) => return,
                },
            };
            let goes_on = match found {
                Ok(lease) => {
                    retry = Retry::new(CHECK_INTERVAL);
                    self.keep(lease).await
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to create port mapping");
                    self.rest(retry.next_delay()).await
                }
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Renews a mapping until it fails or the driver's request changes. Returns false if the driver is gone.
    async fn keep(&mut self, mut lease: Lease) -> bool {
        let addr = lease.addr();
        tracing::info!(%addr, "port mapping created");
        // A driver that is gone is noticed below.
        let _ = self.reports.send(Some(addr)).await;
        loop {
            let renewal = lease.renewal();
            tokio::select! {
                changed = self.wishes.changed() => {
                    let _ = self.reports.send(None).await;
                    lease.remove().await;
                    return changed.is_ok();
                }
                () = sleep(renewal) => {}
                () = lease.lost(&self.suspicion) => tracing::debug!(%addr, "router lost its port mappings"),
            }
            let renewed = lease.renew().await;
            if renewed.is_err() || lease.addr() != addr {
                let error = renewed.err().map(|error| error.to_string());
                tracing::info!(%addr, error, "port mapping lost");
                let _ = self.reports.send(None).await;
                return true;
            }
        }
    }

    /// Waits for another attempt; false if the driver is gone.
    async fn rest(&mut self, wait: Duration) -> bool {
        tokio::select! {
            changed = self.wishes.changed() => changed.is_ok(),
            () = sleep(wait) => true,
        }
    }
}

/// Tries all protocols concurrently, and creates the mapping with the first that answers.
async fn find(
    port: u16,
    lease: Duration,
    wish: &WantedMapping,
    egress: &Arc<Egress>,
) -> Result<Lease, MapError> {
    let gateway = wish.gateway.as_ref().map(|gateway| IpAddr::V4(gateway.ip));
    egress.check_port_mapping()?;
    let pmp = async {
        let gateway = gateway.ok_or(MapError::NoGateway)?;
        let asked = timeout(REQUEST_TIMEOUT, pmp::Lease::ask(egress, gateway.into(), port, lease)).await;
        asked.map_err(|_| MapError::TimedOut)?.map(Lease::Pmp).map_err(MapError::from)
    };
    let upnp = async {
        let found = timeout(REQUEST_TIMEOUT, upnp::Router::find(egress, gateway)).await;
        found.map_err(|_| MapError::TimedOut)?.map_err(MapError::from)
    };
    tokio::pin!(pmp, upnp);
    let router = tokio::select! {
        lease = &mut pmp => match lease {
            Ok(lease) => return Ok(lease),
            Err(error) => {
                tracing::debug!(%error, "PCP and NAT-PMP are unavailable");
                upnp.await?
            }
        },
        router = &mut upnp => {
            let pmp_timeout = if router.is_ok() { PMP_TIMEOUT_AFTER_UPNP } else { REQUEST_TIMEOUT };
            match (timeout(pmp_timeout, pmp).await, router) {
                (Ok(Ok(lease)), _) => return Ok(lease),
                (_, Ok(router)) => router,
                (Ok(Err(error)), Err(_)) => return Err(error),
                (Err(_), Err(error)) => return Err(error),
            }
        }
    };
    let made = timeout(REQUEST_TIMEOUT, upnp::Lease::ask(router, port, lease)).await;
    Ok(Lease::Upnp(made.map_err(|_| MapError::TimedOut)??))
}

#[cfg(test)]
mod tests {
    use meetpoint_test_support::binary::STEP_TIMEOUT;
    use tokio::time::sleep;

    use super::pmp::model::{Model, Pcp};
    use super::*;

    const LEASE: Duration = Duration::from_secs(600);

    #[test]
    fn a_router_that_starts_late_is_asked_again_within_seconds_and_then_ever_less_often() {
        for (max, minutes) in [(CHECK_INTERVAL, 1), (MAX_RARE_RETRY_DELAY, 30)] {
            let mut retry = Retry::new(max);
            let delays: Vec<u64> = (0..9).map(|_| retry.next_delay().as_secs()).collect();
            assert_eq!(delays[..3], [15, 30, 60]);
            assert_eq!(delays[8], minutes * 60);
        }
    }

    /// The node is told nothing, for its address is the same.
    #[tokio::test]
    async fn a_router_that_has_restarted_maps_the_port_again_at_once() {
        for pcp in [Pcp::Known, Pcp::Refused] {
            let router = Model::start(pcp).await;
            let egress = Arc::<Egress>::default();
            let lease = pmp::Lease::ask(&egress, router.ports(), 4_000, LEASE).await.unwrap();
            let host = lease.host();
            let (wish, wishes) = watch::channel(None);
            let (reports, mut mapped) = mpsc::channel(1);
            let mut task =
                Task { port: 4_000, lease: LEASE, egress, wishes, reports, suspicion: Arc::default() };
            let keeping = tokio::spawn(async move { task.keep(Lease::Pmp(lease)).await });
            assert_eq!(mapped.recv().await, Some(Some("20.0.0.1:4001".parse().unwrap())));
            router.restart(host).await;
            let mapped_again = async {
                while router.state().mappings.is_empty() {
                    sleep(Duration::from_millis(5)).await;
                }
            };
            timeout(STEP_TIMEOUT, mapped_again).await.expect("long before the lease is renewed");
            assert!(mapped.is_empty());
            drop(wish);
            assert_eq!(mapped.recv().await, Some(None));
            assert!(!keeping.await.unwrap(), "the node has left");
            assert!(router.state().mappings.is_empty());
        }
    }
}
