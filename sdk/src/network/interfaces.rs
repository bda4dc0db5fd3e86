//! Lists the machine's IP addresses and determines which ones are used to reach the internet.
//!
//! [`Watch`] signals when the addresses or routes may have changed. On Linux, the kernel reports
//! changes on a netlink socket. The messages are not parsed, because the reaction is always the
//! same: read the addresses and routes again. Addresses and routes are also polled every few
//! seconds. On other systems, polling is the only way to detect changes.
//!
//! The `if-watch` crate is not used because it only reports address changes. A change to the
//! default route is often the first sign of a new uplink, and sometimes the only one. The crate
//! would also add about 20 dependencies.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use if_addrs::IfAddr;
use meetpoint_agent::Interface;
use meetpoint_io::route::DEFAULT_ROUTE_ADDRS;
pub(crate) use meetpoint_io::route::ipv6_only_source;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};

#[cfg(target_os = "linux")]
#[path = "interfaces/netlink.rs"]
mod kernel;
#[cfg(not(target_os = "linux"))]
#[path = "interfaces/silent.rs"]
mod kernel;

mod gateway;

pub(crate) use gateway::Gateway;
use kernel::Changes;

/// How often addresses and routes are read without a report.
const POLL_INTERVAL: Duration = Duration::from_secs(if cfg!(target_os = "linux") { 15 } else { 2 });
/// Reports within this time are handled together: a changed uplink causes several.
const DEBOUNCE_DELAY: Duration = Duration::from_millis(10);

/// All addresses of all interfaces that are up, loopback included. Those that other machines can most likely reach come first: those
/// of the interface with the default route. The last ones are those of bridges that only this machine has, such as Docker's.
pub(crate) fn list() -> io::Result<Vec<Interface>> {
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::simulation::current_host() {
        return Ok(host.interfaces());
    }

    let all = if_addrs::get_if_addrs()?;
    let mut up: Vec<_> = all.into_iter().filter(if_addrs::Interface::is_oper_up).collect();
    let sources = DEFAULT_ROUTE_ADDRS.map(|ip| source_towards(SocketAddr::new(ip, 1)));
    let is_source = |interface: &&if_addrs::Interface| sources.contains(&Some(interface.ip()));
    let uplinks: Vec<String> = up.iter().filter(is_source).map(|interface| interface.name.clone()).collect();
    up.sort_by_cached_key(|interface| {
        let (name, ip) = (&interface.name, interface.ip());
        (is_own_bridge(name), ip.is_ipv6(), !uplinks.contains(name), ip)
    });
    Ok(up
        .into_iter()
        .map(|interface| match interface.addr {
            IfAddr::V4(v4) => Interface { ip: v4.ip.into(), prefix_len: v4.prefixlen },
            IfAddr::V6(v6) => Interface { ip: v6.ip.into(), prefix_len: v6.prefixlen },
        })
        .collect())
}

/// Returns the source address that this machine would use for `remote`, or `None` without a route.
pub(crate) fn source_towards(remote: SocketAddr) -> Option<IpAddr> {
    #[cfg(feature = "simulation")]
    if let Some(host) = crate::simulation::current_host() {
        return host.source_towards(remote);
    }

    meetpoint_io::route::source_towards(remote)
}

/// The addresses of point-to-point interfaces.
pub(crate) fn tunnels() -> Vec<IpAddr> {
    #[cfg(feature = "simulation")]
    if crate::simulation::current_host().is_some() {
        return Vec::new();
    }

    system_tunnels()
}

#[cfg(not(windows))]
fn system_tunnels() -> Vec<IpAddr> {
    let all = if_addrs::get_if_addrs().unwrap_or_default();
    all.iter().filter(|interface| interface.is_p2p()).map(if_addrs::Interface::ip).collect()
}

#[cfg(windows)]
fn system_tunnels() -> Vec<IpAddr> {
    use ipconfig::{Adapter, IfType};

    let is_tunnel = |adapter: &&Adapter| match adapter.if_type() {
        IfType::Ppp | IfType::Tunnel => true,
        // WireGuard and Wintun adapters have type 53, which the library cannot tell from mobile
        // broadband. Their drivers append this word to the description, as in "WireGuard Tunnel".
        IfType::Unsupported => adapter.description().contains(" Tunnel"),
        _ => false,
    };

    let all = ipconfig::get_adapters().unwrap_or_default();
    all.iter().filter(is_tunnel).flat_map(Adapter::ip_addresses).copied().collect()
}

/// A bridge without a network card. Its addresses lead to containers and virtual machines of this machine only.
#[cfg(target_os = "linux")]
fn is_own_bridge(interface: &str) -> bool {
    let all = std::path::Path::new("/sys/class/net");
    let Ok(ports) = std::fs::read_dir(all.join(interface).join("brif")) else { return false };
    !ports.flatten().any(|port| all.join(port.file_name()).join("device").exists())
}

#[cfg(not(target_os = "linux"))]
fn is_own_bridge(_interface: &str) -> bool {
    false
}

/// Whether it is an address of this machine: what is sent there does not leave it.
pub(crate) fn is_own(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    ip.is_loopback() || (!ip.is_unspecified() && source_towards(SocketAddr::new(ip, 1)) == Some(ip))
}

/// The default router for IPv4, and its interface; `None` if there is none or the system does not tell.
pub(crate) fn default_gateway() -> Option<Gateway> {
    #[cfg(feature = "simulation")]
    if crate::simulation::current_host().is_some() {
        return None;
    }

    gateway::find(|| source_towards(SocketAddr::new(DEFAULT_ROUTE_ADDRS[0], 1)))
}

/// Waits for changes of the machine's addresses and routes.
pub(crate) struct Watch {
    reports: Reports,
    untold: Interval,
    /// Something has changed; by then all reports of the change are here.
    settled_at: Option<Instant>,
}

impl Watch {
    /// To be called within a runtime. Where the system refuses the socket, only the regular readings are left.
    pub(crate) fn new() -> Self {
        let mut untold = interval(POLL_INTERVAL);
        untold.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { reports: Reports::open(), untold, settled_at: None }
    }

    /// Waits until addresses and routes should be read again. Cancelling loses nothing.
    pub(crate) async fn changed(&mut self) {
        loop {
            if let Some(at) = self.settled_at {
                sleep_until(at).await;
                self.settled_at = None;
                if let Reports::Kernel(kernel) = &self.reports {
                    kernel.drain();
                }
                return;
            }
            tokio::select! {
                () = self.reports.next() => self.settled_at = Some(Instant::now() + DEBOUNCE_DELAY),
                _ = self.untold.tick() => return,
            }
        }
    }
}

/// The source of reports about changes.
enum Reports {
    None,
    Kernel(Changes),
    #[cfg(feature = "simulation")]
    Simulated(tokio::sync::watch::Receiver<()>),
}

impl Reports {
    fn open() -> Self {
        #[cfg(feature = "simulation")]
        if let Some(host) = crate::simulation::current_host() {
            return Self::Simulated(host.interface_changes());
        }

        Changes::open()
            .inspect_err(|error| tracing::debug!(%error, "failed to subscribe to address changes"))
            .map_or(Self::None, Self::Kernel)
    }

    async fn next(&mut self) {
        match self {
            Self::None => std::future::pending().await,
            Self::Kernel(kernel) => kernel.wait().await,
            // The host outlives its tasks, so the channel stays open.
            #[cfg(feature = "simulation")]
            Self::Simulated(changes) => changes.changed().await.unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn source_towards_loopback_is_loopback() {
        assert_eq!(source_towards("127.0.0.1:9".parse().unwrap()), Some(Ipv4Addr::LOCALHOST.into()));
    }
}
