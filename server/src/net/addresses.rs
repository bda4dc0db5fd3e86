//! Monitors the external address and the local relay addresses, which can change while the server
//! is running.
//!
//! If `--external-ip` is a hostname, it is resolved periodically, because residential connections
//! often have a dynamic IP address.
//!
//! A `--relay-ip` address can disappear if its network interface goes away. If the address was
//! detected with `auto`, the server switches to the machine's new address. If it was configured
//! explicitly, the server warns the operator. The address is not changed during a brief outage,
//! since existing allocations depend on the old address.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::seed::Host;
use meetpoint_proto::{AddressClass, addr};
use meetpoint_relay::{Addresses, machine_ips};
use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::config::{ConfigError, ServeConfig};
use crate::types::seed_host::{class, describe};
use crate::types::warning::Warning;
use crate::util::uplink::uplink_ips;

/// How often to check that the machine still has the relay's addresses. Each check opens a socket.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// An address counts as gone after this many failed checks in a row.
const MAX_MISSED_CHECKS: u32 = 3;
/// How often the public address is looked up. Dynamic DNS has a time to live of a minute, as a rule, and the system's resolver
/// observes it.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);
/// The lookup interval after the machine's address has changed, when a DNS update is likely.
const HURRIED_LOOKUP_INTERVAL: Duration = Duration::from_secs(2);
/// How long the shorter interval applies.
const HURRY_TIME: Duration = Duration::from_secs(120);
/// How long a lookup may take. The server starts even if the resolver is down.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The server's current addresses, and the task that keeps them up to date. Clones share their state.
#[derive(Clone)]
pub(crate) struct AddressWatch(Arc<Inner>);

struct Inner {
    /// The value of `--external-ip`.
    external: watch::Sender<Option<Host>>,
    /// True with `--relay-ip auto`.
    finds_relay: bool,
    now: watch::Sender<Addresses>,
    /// Notified when the machine loses an address of the relay.
    relay_ip_lost: Notify,
    /// The current warnings, by their codes.
    faults: Mutex<BTreeMap<&'static str, Warning>>,
}

impl AddressWatch {
    /// Looks up the addresses.
    ///
    /// # Errors
    /// This machine does not have an address of `--relay-ip`.
    pub(crate) async fn start(config: &ServeConfig) -> Result<Self, ConfigError> {
        let relay = match &config.relay {
            Some(relay) if relay.finds_ips => find_relay_ips(config).await,
            Some(relay) => relay.ips.clone(),
            None => Vec::new(),
        };
        if config.relay.is_some() && relay.is_empty() {
            return Err(ConfigError::NoRelayAddress);
        }
        for &ip in &relay {
            let wrong =
                |source| ConfigError::Bind { flag: "--relay-ip", addr: SocketAddr::new(ip, 0), source };
            try_bind(ip).map_err(wrong)?;
        }
        let watch = Self(Arc::new(Inner {
            external: watch::Sender::new(config.external_ip.clone()),
            finds_relay: config.relay.as_ref().is_some_and(|relay| relay.finds_ips),
            now: watch::Sender::new(Addresses { external: None, relay }),
            relay_ip_lost: Notify::new(),
            faults: Mutex::default(),
        }));
        watch.look_up_external().await;
        Ok(watch)
    }

    /// A watch with a constant external address, and no relay.
    #[cfg(test)]
    pub(crate) fn fixed(external: Option<IpAddr>) -> Self {
        Self(Arc::new(Inner {
            external: watch::Sender::new(external.map(Host::Ip)),
            finds_relay: false,
            now: watch::Sender::new(Addresses { external, relay: Vec::new() }),
            relay_ip_lost: Notify::new(),
            faults: Mutex::default(),
        }))
    }

    /// The current addresses.
    pub(crate) fn now(&self) -> Addresses {
        self.0.now.borrow().clone()
    }

    /// A receiver that is notified when the addresses change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Addresses> {
        self.0.now.subscribe()
    }

    /// Replaces `--external-ip`. A name is looked up at once, even if it is unchanged.
    pub(crate) fn set_external(&self, external: Option<Host>) {
        self.0.external.send_replace(external);
    }

    /// The current warnings about the addresses.
    pub(crate) fn faults(&self) -> Vec<Warning> {
        self.0.faults.lock().values().cloned().collect()
    }

    /// True if relayed addresses can be opened on all their IP addresses.
    pub(crate) fn has_relay_ips(&self) -> bool {
        self.0.now.borrow().relay.iter().all(|ip| try_bind(*ip).is_ok())
    }

    /// Sets or clears the warning with this code, and logs each change once.
    pub(crate) fn set_fault(&self, code: &'static str, fault: Option<Warning>) {
        let mut faults = self.0.faults.lock();
        match fault {
            Some(fault) if faults.get(code) == Some(&fault) => {}
            Some(fault) => {
                warn!(code, "{fault}");
                faults.insert(code, fault);
            }
            None => {
                if faults.remove(code).is_some() {
                    info!(code, "warning cleared");
                }
            }
        }
    }

    /// Keeps the addresses up to date. Never returns.
    pub(crate) async fn run(&self) {
        tokio::join!(self.follow_external(), self.follow_relay());
    }

    async fn follow_external(&self) {
        let mut external = self.0.external.subscribe();
        let mut hurry_until = Instant::now();
        loop {
            let interval =
                if Instant::now() < hurry_until { HURRIED_LOOKUP_INTERVAL } else { LOOKUP_INTERVAL };
            tokio::select! {
                _ = external.changed() => {}
                () = self.0.relay_ip_lost.notified() => hurry_until = Instant::now() + HURRY_TIME,
                () = sleep(interval) => {}
            }
            self.look_up_external().await;
        }
    }

    /// Updates the external address. If the lookup fails, the address stays as it is.
    async fn look_up_external(&self) {
        let setting = self.0.external.borrow().clone();
        let found = match &setting {
            None => Ok(None),
            Some(host) => look_up(host).await.map(|ips| ips.first().copied()),
        };
        let fault = match found {
            Ok(external) => {
                self.change(|now| now.external = external);
                None
            }
            Err(reason) => {
                let name = setting.map(|host| host.to_string()).unwrap_or_default();
                Some(Warning::ExternalIpUnresolved { name, reason, used: self.0.now.borrow().external })
            }
        };
        self.set_fault("external_ip_unresolved", fault);
    }

    async fn follow_relay(&self) {
        let mut missed = 0;
        loop {
            sleep(CHECK_INTERVAL).await;
            let missing = self.0.now.borrow().relay.iter().copied().find(|ip| try_bind(*ip).is_err());
            missed = if missing.is_some() { missed + 1 } else { 0 };
            if missed == 1 {
                self.0.relay_ip_lost.notify_one();
            }
            if missing.is_some() && missed < MAX_MISSED_CHECKS {
                continue;
            }
            if missing.is_some() && self.0.finds_relay {
                self.replace_relay();
            }
            let missing = missing.filter(|ip| self.0.now.borrow().relay.contains(ip));
            self.set_fault("relay_ip_missing", missing.map(Warning::RelayIpMissing));
        }
    }

    /// Replaces each lost relay address by the machine's present one of the same family, if it has one.
    fn replace_relay(&self) {
        let found = uplink_ips(&self.now().relay);
        self.change(|now| {
            for ip in &mut now.relay {
                let other = found.iter().find(|found| found.is_ipv4() == ip.is_ipv4());
                *ip = other.copied().unwrap_or(*ip);
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut Addresses)) {
        self.0.now.send_if_modified(|now| {
            let before = now.clone();
            change(now);
            if before != *now {
                let external = now.external.map(tracing::field::display);
                let relay = now.relay.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
                info!(external, relay, "server addresses updated");
            }
            before != *now
        });
    }
}

/// Checks that the host of `--public` is public. A name that does not resolve passes, because the resolver may be down.
pub(crate) async fn check_public_host(config: &ServeConfig) -> Result<(), ConfigError> {
    let Some(host) = &config.public_host else { return Ok(()) };
    match look_up(host).await {
        Ok(ips) if class(&ips) != AddressClass::Public => {
            Err(ConfigError::NotPublic { host: host.clone(), found: describe(&ips) })
        }
        _ => Ok(()),
    }
}

/// The addresses for `--relay-ip auto`: those of `--public`, as far as the machine has them.
async fn find_relay_ips(config: &ServeConfig) -> Vec<IpAddr> {
    let public = match config.public_host.as_ref().and(config.external_ip.as_ref()) {
        Some(host) => look_up(host).await.unwrap_or_default(),
        None => Vec::new(),
    };
    let mut ips = uplink_ips(&public);
    // A private address can't be reached from outside unless there is a public IPv4 address.
    if public.first().is_some_and(IpAddr::is_ipv6) && ips.iter().any(IpAddr::is_ipv6) {
        ips.retain(|ip| addr::classify(*ip) == AddressClass::Public);
    }
    ips
}

/// The addresses of a host, at least one. IPv4 comes first, because a machine has its IPv6 addresses itself. Within a family the machine's
/// own come first, because a name may stand for several servers.
async fn look_up(host: &Host) -> Result<Vec<IpAddr>, String> {
    let name = match host {
        Host::Ip(ip) => return Ok(vec![*ip]),
        Host::Dns(name) => name.as_str(),
    };
    let found = timeout(LOOKUP_TIMEOUT, lookup_host((name, 0))).await;
    let found = found.map_err(|_| "DNS lookup timed out".to_owned())?;
    let mut ips: Vec<IpAddr> = found.map_err(|error| error.to_string())?.map(|addr| addr.ip()).collect();
    let machine = machine_ips();
    ips.sort_by_key(|ip| (ip.is_ipv6(), addr::classify(*ip) != AddressClass::Public, !machine.contains(ip)));
    if ips.is_empty() { Err("DNS lookup returned no addresses".to_owned()) } else { Ok(ips) }
}

fn try_bind(ip: IpAddr) -> std::io::Result<()> {
    UdpSocket::bind(SocketAddr::new(ip, 0)).map(drop)
}
