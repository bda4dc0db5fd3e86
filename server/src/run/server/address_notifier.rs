//! Notifies nodes when this server's addresses change.
//!
//! This task also warns the operator if the server's own seed hostname starts resolving to a
//! different machine.

use std::sync::Arc;
use std::time::Duration;

use meetpoint_broker::{Input, Site};
use meetpoint_proto::SeedAddr;
use meetpoint_proto::seed::Host;
use meetpoint_relay::machine_ips;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::net::addresses::AddressWatch;
use crate::relay::ListenAddrs;
use crate::service::Service;
use crate::service::broker_channel::BrokerHandle;
use crate::types::seed_host::lookup;
use crate::types::warning::Warning;

/// How often the name of the own seed is looked up.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);
/// Consecutive lookups that must resolve elsewhere before the warning: the name and `--external-ip` may follow a new address one after
/// the other.
const MISSED_LOOKUPS: u32 = 2;

/// The task that announces new addresses of this server.
pub(super) struct AddressNotifier {
    pub(super) addresses: AddressWatch,
    pub(super) listen_addrs: ListenAddrs,
    /// The seed of the flags that is this server.
    pub(super) own_seed: Option<SeedAddr>,
    pub(super) service: Arc<Service>,
    pub(super) broker: BrokerHandle,
}

impl AddressNotifier {
    /// Runs until `stop`.
    pub(super) async fn run(self, stop: CancellationToken) {
        stop.run_until_cancelled(async { tokio::join!(self.tell_nodes(), self.watch_seed()) }).await;
    }

    async fn tell_nodes(&self) {
        let mut changes = self.addresses.subscribe();
        while changes.changed().await.is_ok() {
            let now = changes.borrow_and_update().clone();
            let site = Site {
                stun: self.listen_addrs.stun_servers(now.external),
                relay: self.listen_addrs.relay_access(&now),
            };
            self.service.cache().set_stun(site.stun.clone());
            // This fails only if the broker's task has ended, which stops the server.
            let _ = self.broker.tell(vec![Input::Moved(site)]).await;
        }
    }

    async fn watch_seed(&self) {
        let Some(seed) = self.own_seed.as_ref().filter(|seed| matches!(seed.host, Host::Dns(_))) else {
            return;
        };
        let mut elsewhere = 0;
        loop {
            sleep(LOOKUP_INTERVAL).await;
            let (ips, external) = (lookup(seed).await, self.addresses.now().external);
            let machine = machine_ips();
            let is_here = ips.iter().any(|ip| external == Some(*ip) || machine.contains(ip));
            elsewhere = if is_here { 0 } else { elsewhere + 1 };
            // A name that does not resolve tells nothing.
            let Some(&at) = ips.first() else { continue };
            if is_here || elsewhere >= MISSED_LOOKUPS {
                let fault = (!is_here).then(|| Warning::SeedElsewhere { seed: seed.clone(), at, external });
                self.addresses.set_fault("seed_elsewhere", fault);
            }
        }
    }
}
