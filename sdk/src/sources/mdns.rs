//! Server discovery and announcement using mDNS (RFC 6762, RFC 6763), with the service type
//! `_meetpoint._tcp.local`.

use std::fmt;
use std::net::IpAddr;

use mdns_sd::{IfKind, IfPredicate, ResolvedService, ServiceDaemon, ServiceEvent, ServiceInfo};

use super::announcement::{self, Announcement};
use super::{FoundSeed, Search, SeedSource, Seeds, SourceError};

const SERVICE: &str = "_meetpoint._tcp.local.";
/// Longest label of a name in DNS, in bytes (RFC 1035, section 2.3.4).
const MAX_LABEL_BYTES: usize = 63;
/// Addresses of one server that are tried.
const MAX_ADDRESSES: usize = 4;

/// A source that discovers servers on the LAN using mDNS.
///
/// It only uses interfaces with private IPv4 addresses and the loopback interface, and its queries
/// never leave the local link.
///
/// Requires the `mdns` feature.
#[derive(Debug, Clone, Copy, Default)]
pub struct Mdns;

impl SeedSource for Mdns {
    fn label(&self) -> String {
        "mDNS".to_owned()
    }

    fn search<'a>(&'a self, seeds: &'a Seeds) -> Search<'a> {
        Box::pin(async move {
            let daemon = Daemon::new().map_err(SourceError::new)?;
            let events = daemon.0.browse(SERVICE).map_err(SourceError::new)?;
            while let Ok(event) = events.recv_async().await {
                let ServiceEvent::ServiceResolved(service) = event else { continue };
                for seed in found(&service) {
                    seeds.tell(seed).await;
                }
            }
            Err(SourceError::new("mDNS discovery stopped"))
        })
    }
}

fn found(service: &ResolvedService) -> Vec<FoundSeed> {
    let ips: Vec<IpAddr> = service.get_addresses_v4().into_iter().map(IpAddr::from).collect();
    resolved(service.get_fullname(), service.get_property_val_str("name"), &ips, service.get_port())
}

/// The servers of a service, at its private addresses, by the name that it gives itself.
pub(crate) fn resolved(full_name: &str, named: Option<&str>, ips: &[IpAddr], port: u16) -> Vec<FoundSeed> {
    let name = full_name.strip_suffix(SERVICE).unwrap_or_default().trim_end_matches('.');
    let name = named.unwrap_or(name);
    let mut ips: Vec<IpAddr> = ips.iter().copied().filter(|ip| announcement::is_local(*ip)).collect();
    ips.sort();
    ips.iter().take(MAX_ADDRESSES).filter_map(|ip| announcement::hint(name, *ip, port)).collect()
}

/// The mDNS daemon. Dropping it withdraws what it has announced.
pub(super) struct Daemon(ServiceDaemon);

impl fmt::Debug for Daemon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Daemon")
    }
}

impl Daemon {
    fn new() -> mdns_sd::Result<Self> {
        let daemon = ServiceDaemon::new()?;
        daemon.disable_interface(IfKind::All)?;
        let is_local =
            IfPredicate::new(|interface| interface.ip().is_ipv4() && announcement::is_local(interface.ip()));
        daemon.enable_interface(IfKind::Predicate(is_local))?;
        Ok(Self(daemon))
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // The daemon may have ended before.
        let _ = self.0.shutdown();
    }
}

/// The name of a service instance: the server's, as far as a label has room for it, and what tells it from others.
fn instance(name: &str, short: &str) -> String {
    let room = MAX_LABEL_BYTES - short.len() - 1;
    format!("{}-{short}", &name[..name.floor_char_boundary(room)])
}

/// Announces a server for as long as the daemon is kept.
pub(super) fn announce(announcement: &Announcement, only: Option<IpAddr>) -> mdns_sd::Result<Daemon> {
    let Announcement { id, name, port, capabilities, version, address, .. } = announcement;
    let capabilities = capabilities.join(",");
    let properties =
        [("id", id.as_str()), ("name", name), ("capabilities", &capabilities), ("version", version)];
    // Two servers may have one name, and a host may run both.
    let short: String = id.chars().filter(char::is_ascii_alphanumeric).take(12).collect();
    let (instance, host) = (instance(name, &short), format!("meetpoint-{short}.local."));
    let info = match only.or(*address) {
        Some(ip) => ServiceInfo::new(SERVICE, &instance, &host, ip, *port, &properties[..])?,
        None => ServiceInfo::new(SERVICE, &instance, &host, "", *port, &properties[..])?.enable_addr_auto(),
    };
    let daemon = Daemon::new()?;
    daemon.0.register(info)?;
    Ok(daemon)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_name_fits_into_a_dns_label() {
        let short = "vvbinpndvw4k";
        let n = "n".repeat(63);
        let (umlauts, rockets) = ("ü".repeat(63), "🚀".repeat(20));
        for (name, kept) in [("main", 4), ("a.b", 3), (n.as_str(), 50), (&umlauts, 50), (&rockets, 48)] {
            let instance = instance(name, short);
            assert_eq!(instance, format!("{}-{short}", &name[..kept]));
            assert!(instance.len() <= MAX_LABEL_BYTES);
        }
    }
}
