//! Moving averages of the round-trip times that nodes measure to each relay.
//!
//! The averages are provided to operators and to clients that do not take their own measurements.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use meetpoint_proto::ClusterName;
use meetpoint_proto::wire::{MAX_RELAYS, RelayRtt};

use crate::Broker;
use crate::api::{RelayRoundTrip, seed_relay_id, server_relay_id};

/// The most groups of nodes. The oldest one is dropped first, and comes back with its next report.
const MAX_GROUPS: usize = 16_384;
/// A new sample has at least the weight of one in so many.
const WINDOW: u32 = 16;

/// The nodes of a cluster in a network. `None` stands for all.
type Group = (Option<ClusterName>, Option<IpAddr>);

#[derive(Debug)]
struct Average {
    relay: IpAddr,
    rtt: Duration,
    samples: u32,
}

/// The averages of each group, the last updated one first.
#[derive(Debug, Default)]
pub(crate) struct RoundTrips {
    groups: BTreeMap<Group, Vec<Average>>,
    order: VecDeque<Group>,
    /// As in [`Input::ServerNumbers`](crate::Input::ServerNumbers).
    own_number: Option<u64>,
    other_numbers: Vec<u64>,
}

impl RoundTrips {
    pub(crate) fn number_servers(&mut self, own: Option<u64>, others: Vec<u64>) {
        self.own_number = own;
        self.other_numbers = others;
    }

    /// Returns the numbers of the other replicated servers.
    pub(crate) fn other_servers(&self) -> &[u64] {
        &self.other_numbers
    }

    pub(crate) fn note(&mut self, cluster: &ClusterName, source: IpAddr, rtts: &[RelayRtt]) {
        for cluster in [None, Some(cluster)] {
            for network in [None, Some(network_of(source))] {
                self.add((cluster.cloned(), network), rtts);
            }
        }
    }

    fn add(&mut self, group: Group, rtts: &[RelayRtt]) {
        if !self.groups.contains_key(&group) {
            self.order.push_back(group.clone());
        }
        if self.order.len() > MAX_GROUPS
            && let Some(oldest) = self.order.pop_front()
        {
            self.groups.remove(&oldest);
        }
        let averages = self.groups.entry(group).or_default();
        for &RelayRtt { relay, rtt_us } in rtts {
            let known = averages.iter().position(|average| average.relay == relay);
            let mut average =
                known.map_or(Average { relay, rtt: Duration::ZERO, samples: 0 }, |at| averages.remove(at));
            average.samples = average.samples.saturating_add(1);
            let weight = average.samples.min(WINDOW);
            average.rtt = (average.rtt * (weight - 1) + Duration::from_micros(rtt_us.into())) / weight;
            averages.insert(0, average);
        }
        averages.truncate(MAX_RELAYS);
    }
}

impl Broker {
    /// The round trips to the relays, the shortest first: of one cluster's nodes or of all, in the /24 or /48 of `near` or anywhere.
    #[must_use]
    pub fn relay_round_trips(
        &self,
        cluster: Option<&ClusterName>,
        near: Option<IpAddr>,
    ) -> Vec<RelayRoundTrip> {
        let group = self.round_trips.groups.get(&(cluster.cloned(), near.map(network_of)));
        let named = group.into_iter().flatten().filter_map(|average| {
            Some(RelayRoundTrip {
                relay: self.relay_id(cluster, average.relay)?,
                typical: average.rtt,
                samples: average.samples,
            })
        });
        let mut trips: Vec<RelayRoundTrip> = named.collect();
        trips.sort_by_key(|trip| trip.typical);
        trips
    }

    fn relay_id(&self, cluster: Option<&ClusterName>, key: IpAddr) -> Option<String> {
        if self.relay.ips.contains(&key) {
            return Some(server_relay_id(self.round_trips.own_number));
        }
        let mut servers = self.servers.iter().zip(&self.round_trips.other_numbers);
        if let Some((_, number)) = servers.find(|(site, _)| site.relay.ips.contains(&key)) {
            return Some(server_relay_id(Some(*number)));
        }
        let clusters = self.clusters.iter().filter(|(name, _)| cluster.is_none_or(|only| only == *name));
        let mut seeds = clusters.flat_map(|(_, cluster)| &cluster.seeds.linked);
        seeds.find(|seed| seed.site.relay.ips.contains(&key)).map(|seed| seed_relay_id(&seed.name))
    }
}

fn network_of(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V4(ip) => IpAddr::V4((ip.to_bits() & (u32::MAX << 8)).into()),
        IpAddr::V6(ip) => IpAddr::V6((ip.to_bits() & (u128::MAX << 80)).into()),
    }
}
