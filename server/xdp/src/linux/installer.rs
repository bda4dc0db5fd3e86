//! The background thread that installs rules in the kernel and keeps their next hops up to date.
//!
//! The system calls run on this thread so that the shards never block on them.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use aya::maps::MapData;
use tracing::debug;

use super::devices::Devices;
use super::layout::{Flow, NextHop, Rule, Slots};
use super::network::Network;

/// Rules that may wait for the thread.
pub(super) const MAX_WAITING_RULES: usize = 4096;
/// How often devices, routes and neighbours are read again. The kernel announces no change of a path's MTU, so they are polled.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

type KernelRules = aya::maps::HashMap<MapData, Flow, Rule>;

/// A rule without its next hop.
pub(super) struct NewRule {
    pub(super) flow: Flow,
    pub(super) rule: Rule,
    /// The source and destination of the outgoing packets, unless they stay inside the server.
    pub(super) route: Option<(SocketAddr, SocketAddr)>,
}

struct Entry {
    wanted: NewRule,
    stored: Option<Rule>,
}

pub(super) struct Installer {
    network: Network,
    devices: Devices,
    rules: KernelRules,
    slots: Arc<Slots>,
    entries: HashMap<Flow, Entry>,
    /// The hardware addresses that were found since the last refresh, by device and IP address. Most rules have the same gateway.
    neighbours: HashMap<(u32, IpAddr), [u8; 6]>,
}

impl Installer {
    pub(super) fn new(network: Network, devices: Devices, rules: KernelRules, slots: Arc<Slots>) -> Self {
        Self { network, devices, rules, slots, entries: HashMap::new(), neighbours: HashMap::new() }
    }

    /// Runs until all shards have ended.
    pub(super) fn run(mut self, new_rules: &Receiver<NewRule>) {
        loop {
            self.refresh();
            let next_refresh = Instant::now() + REFRESH_INTERVAL;
            while let Some(left) = next_refresh.checked_duration_since(Instant::now()) {
                match new_rules.recv_timeout(left) {
                    Ok(wanted) => self.store(Entry { wanted, stored: None }),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        }
    }

    /// Removes the rules of stopped channels, and finds the next hops of the others again.
    fn refresh(&mut self) {
        self.devices.refresh(&mut self.network);
        self.neighbours.clear();
        for (flow, entry) in std::mem::take(&mut self.entries) {
            let Rule { slot, generation, .. } = entry.wanted.rule;
            if self.slots[slot as usize].generation.load(Ordering::Relaxed) == generation {
                self.store(entry);
            } else {
                // This fails only if the rule was never stored.
                let _ = self.rules.remove(&flow);
            }
        }
    }

    /// A rule without a next hop is stored too: it relays nothing, but marks its direction as seen.
    fn store(&mut self, mut entry: Entry) {
        let NewRule { flow, rule, route } = entry.wanted;
        let next_hop = route.and_then(|(source, destination)| self.next_hop(source, destination));
        let rule = Rule { next_hop: next_hop.unwrap_or_default(), ..rule };
        if entry.stored != Some(rule) {
            match self.rules.insert(&flow, &rule, 0) {
                Ok(()) => entry.stored = Some(rule),
                Err(error) => debug!(%error, "failed to install forwarding rule in the kernel"),
            }
        }
        self.entries.insert(flow, entry);
    }

    fn next_hop(&mut self, source: SocketAddr, destination: SocketAddr) -> Option<NextHop> {
        let route = self.network.route(source, destination)?;
        let link = self.devices.attached(route.device)?;
        let neighbour = (route.device, route.gateway.unwrap_or(destination.ip()));
        let known = self.neighbours.get(&neighbour).copied();
        let destination_mac = known.or_else(|| self.network.use_neighbour(neighbour.0, neighbour.1))?;
        self.neighbours.insert(neighbour, destination_mac);
        let mtu = route.mtu.map_or(link.mtu, |mtu| mtu.min(link.mtu));
        Some(NextHop { device: route.device, mtu, destination_mac, source_mac: link.mac? })
    }
}
