//! Finds the addresses of the first few routers on the route to a server, like traceroute.
//!
//! When a datagram's TTL expires, the router drops it and sends back an ICMP error (RFC 792).
//!
//! Each TTL uses a separate socket, so that a late error is never attributed to the wrong router.
//! Hops are probed one at a time, because most home networks have a single router and the trace can
//! stop there.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use meetpoint_agent::ends_route;
use meetpoint_io::time::timeout;

#[cfg(target_os = "linux")]
#[path = "route/reports.rs"]
mod kernel;
#[cfg(not(target_os = "linux"))]
#[path = "route/silent.rs"]
mod kernel;

use kernel::Reports;

use super::egress::Egress;
use super::udp::SockRef;

/// How long to wait for the report about each copy of a datagram. Reports get lost, and routers of a mobile network are far
/// away. Above all, routers limit reports: those with Linux send six at once and then one a second to each host, of any kind,
/// and the port mapping protocols have just used some of them.
const REPORT_TIMEOUTS: [Duration; 4] =
    [Duration::from_millis(400), Duration::from_millis(600), Duration::from_secs(1), Duration::from_secs(2)];

/// The routers that answer to a time to live of 1, 2 and so on, up to `most` or the internet's first router; `None` for
/// one that does not answer. Empty where the system does not pass reports on.
pub(crate) async fn trace(egress: &Egress, to: SocketAddr, request: &[u8], most: u8) -> Vec<Option<IpAddr>> {
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::simulation::current_host() {
        return host.routers();
    }

    let mut hops = Vec::new();
    for ttl in 1..=most {
        let reports = match Reports::open(to) {
            Ok(reports) => reports,
            Err(error) => {
                tracing::debug!(%error, "failed to start route trace");
                break;
            }
        };
        // Try only once behind a silent router: only an answer from the node's external address would still help, and that is
        // rare.
        let waits = if hops.contains(&None) { &REPORT_TIMEOUTS[..1] } else { &REPORT_TIMEOUTS[..] };
        let hop = hop(egress, &reports, request, ttl, waits).await;
        hops.push(hop);
        if hop.is_some_and(ends_route) {
            break;
        }
    }
    let hop_text = |hop: &Option<IpAddr>| hop.map_or_else(|| "*".to_owned(), |ip| ip.to_string());
    tracing::debug!(%to, hops = hops.iter().map(hop_text).collect::<Vec<_>>().join(" "), "route traced");
    hops
}

/// The router or server that answers to this time to live.
async fn hop(
    egress: &Egress,
    reports: &Reports,
    request: &[u8],
    ttl: u8,
    waits: &[Duration],
) -> Option<IpAddr> {
    for wait in waits {
        let socket = SockRef::from(reports.socket());
        if let Err(error) = egress.send_with_ttl(&socket, reports.server(), request, Some(ttl)) {
            tracing::debug!(%error, ttl, "failed to send route probe");
        }
        if let Ok(Some(hop)) = timeout(*wait, reports.next(request)).await {
            return Some(hop);
        }
    }
    None
}
