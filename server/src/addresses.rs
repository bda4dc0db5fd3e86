//! The addresses of this server that can change while it runs: its public one, if the machine does not have that itself, and
//! those on which relayed addresses are opened.
//!
//! The name of `--external-ip` is resolved again and again, because a line at home gets another address from time to time. An
//! address of `--relay-ip` can go with its interface. If `auto` found it, the one that has taken its place is used; else
//! the operator is told. What is gone for a moment only is not replaced, since existing allocations need it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use meetpoint_proto::seed::Host;
use meetpoint_relay::Addresses;
use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::config::{ConfigError, ServeConfig};
use crate::uplink::uplink_ips;
use crate::warning::Warning;

/// How often to see whether the machine still has the relay's addresses: it costs a socket each time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Checks in a row that an address has to be missing for.
const MAX_MISSED_CHECKS: u32 = 3;
/// How often the public address is looked up. Dynamic DNS has a time to live of a minute, as a rule, and the system's resolver
/// observes it.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);
/// How long a lookup may take. The server starts even if the resolver is down.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The addresses as they are now, and the task that follows their changes. Clones share their state.
#[derive(Clone)]
pub(crate) struct AddressWatch(Arc<Inner>);

struct Inner {
    /// What `--external-ip` says.
    external: watch::Sender<Option<Host>>,
    /// `--relay-ip auto`.
    finds_relay: bool,
    now: watch::Sender<Addresses>,
    /// What the operator has to know, by its code.
    faults: Mutex<BTreeMap<&'static str, Warning>>,
}

impl AddressWatch {
    /// Looks up the addresses.
    ///
    /// # Errors
    /// This machine does not have an address of `--relay-ip`.
    pub(crate) async fn start(config: &ServeConfig) -> Result<Self, ConfigError> {
        let relay = match &config.relay {
            Some(relay) if relay.finds_ips => uplink_ips(),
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
            faults: Mutex::default(),
        }));
        watch.look_up_external().await;
        Ok(watch)
    }

    /// With an external address that does not change, and no relay.
    #[cfg(test)]
    pub(crate) fn fixed(external: Option<IpAddr>) -> Self {
        Self(Arc::new(Inner {
            external: watch::Sender::new(external.map(Host::Ip)),
            finds_relay: false,
            now: watch::Sender::new(Addresses { external, relay: Vec::new() }),
            faults: Mutex::default(),
        }))
    }

    /// The addresses as they are now.
    pub(crate) fn now(&self) -> Addresses {
        self.0.now.borrow().clone()
    }

    /// Tells when they have changed.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Addresses> {
        self.0.now.subscribe()
    }

    /// Goes on with another `--external-ip`. The same one is looked up at once.
    pub(crate) fn set_external(&self, external: Option<Host>) {
        self.0.external.send_replace(external);
    }

    /// What is wrong with the addresses now.
    pub(crate) fn faults(&self) -> Vec<Warning> {
        self.0.faults.lock().values().cloned().collect()
    }

    /// True if relayed addresses can be opened on all their IP addresses.
    pub(crate) fn has_relay_ips(&self) -> bool {
        self.0.now.borrow().relay.iter().all(|ip| try_bind(*ip).is_ok())
    }

    /// Notes that something is wrong, or that it is not any more, and logs each change once.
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
                    info!(code, "the warning does not hold any more");
                }
            }
        }
    }

    /// Follows the addresses until it is dropped.
    pub(crate) async fn run(&self) {
        tokio::join!(self.follow_external(), self.follow_relay());
    }

    async fn follow_external(&self) {
        let mut external = self.0.external.subscribe();
        let mut next = Instant::now() + LOOKUP_INTERVAL;
        loop {
            tokio::select! {
                _ = external.changed() => {}
                () = tokio::time::sleep_until(next) => {}
            }
            self.look_up_external().await;
            next = Instant::now() + LOOKUP_INTERVAL;
        }
    }

    /// Without an answer the address stays as it is.
    async fn look_up_external(&self) {
        let setting = self.0.external.borrow().clone();
        let found = match &setting {
            None => Ok(None),
            Some(Host::Ip(ip)) => Ok(Some(*ip)),
            Some(Host::Dns(name)) => look_up(name).await.map(Some),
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

    /// Takes the machine's present addresses, if there are any.
    fn replace_relay(&self) {
        let found = uplink_ips();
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
                info!(external = ?now.external, relay = ?now.relay, "this server's addresses");
            }
            before != *now
        });
    }
}

/// The address of a name. If there are several, it is an IPv4 address, because a machine has its IPv6 addresses itself.
async fn look_up(name: &str) -> Result<IpAddr, String> {
    let found = timeout(LOOKUP_TIMEOUT, lookup_host((name, 0))).await;
    let found = found.map_err(|_| "the resolver does not answer".to_owned())?;
    let mut ips: Vec<IpAddr> = found.map_err(|error| error.to_string())?.map(|addr| addr.ip()).collect();
    ips.sort_by_key(IpAddr::is_ipv6);
    ips.first().copied().ok_or_else(|| "it has no address".to_owned())
}

fn try_bind(ip: IpAddr) -> std::io::Result<()> {
    UdpSocket::bind(SocketAddr::new(ip, 0)).map(drop)
}
