//! Confirms or corrects the assumption that the NAT's mapping is endpoint-independent.
//!
//! A server with one address cannot test whether the mapping depends on the destination address.
//! Other machines reveal this as a side effect of traffic that the node sends anyway. Each check
//! response contains the address that the peer or its relay has seen, and each latency measurement
//! contains the address that a seed or another server has seen.
//!
//! Equal ports at two IP addresses are conclusive. Different ports have other possible causes, so
//! they only count until the first agreement.

use std::net::{IpAddr, SocketAddr};

use meetpoint_proto::{Mapping, NatBehavior, addr};
use web_time::{Duration, Instant};

use super::Nat;
use crate::env::Env;
use crate::network::Network;
use crate::stun::Observation;

/// The evidence that has been collected in the current network.
#[derive(Debug, Default)]
pub(super) struct Observations {
    has_agreement: bool,
    conflict: Option<Conflict>,
    /// The mapping behavior that the node currently derives from the evidence.
    pub(super) verdict: Option<Mapping>,
}

/// Two observers have seen different ports.
///
/// The NAT may simply have replaced its mappings in between. The conflict therefore only counts
/// once the server has confirmed that the main socket still has the same mapping.
#[derive(Debug, Clone, Copy)]
struct Conflict {
    main_mapping: SocketAddr,
    at: Instant,
}

impl Nat {
    /// Compares an observation of the main socket with that of the server.
    pub(crate) fn compare_with_server(&mut self, now: Instant, other: Observation) {
        let Some(server) = self.server_observation() else { return };

        // Responses to traffic at a forwarded port leave from that port, regardless of the mapping.
        if !self.forwarded().any(|forwarded| forwarded == other.mapped) {
            self.compare(now, [server, other]);
        }
    }

    /// Compares two observations of the same socket.
    pub(crate) fn compare(&mut self, now: Instant, [first, second]: [Observation; 2]) {
        let Some(main_mapping) = self.mapping(false) else { return };

        let is_outside = |observer: IpAddr| addr::is_public(observer) && observer != main_mapping.ip();
        let is_usable =
            |seen: Observation| is_outside(seen.observer) && seen.mapped.ip() == main_mapping.ip();
        if first.observer == second.observer || !is_usable(first) || !is_usable(second) {
            return;
        }

        if first.mapped == second.mapped {
            self.observations.has_agreement = true;
        } else if self.observations.conflict.is_none_or(|known| known.main_mapping != main_mapping) {
            self.observations.conflict = Some(Conflict { main_mapping, at: now });
            if self.behavior.as_ref().is_none_or(NatBehavior::is_mapping_assumed) {
                self.suspect(now);
            }
        }
    }

    /// Updates the NAT behavior if the evidence has changed, unless the server has measured it.
    pub(crate) fn review_assumption(&mut self, env: &mut Env, network: &Network, now: Instant) {
        let Some(behavior) = self.behavior else { return };
        let is_assumed = behavior.is_mapping_assumed();
        if !self.is_settled() || (!is_assumed && self.observations.verdict.is_none()) {
            return;
        }

        let mapping = if self.observations.has_agreement {
            Mapping::EndpointIndependent
        } else if behavior.early_inbound != Some(true) && self.is_conflict_confirmed() {
            Mapping::AddressDependent
        } else {
            return;
        };
        if self.observations.verdict.replace(mapping) == Some(mapping) {
            return;
        }

        if is_assumed && mapping == Mapping::EndpointIndependent {
            self.behavior = Some(NatBehavior { mapping: Some(mapping), ..behavior });
            self.report_behavior();
        } else {
            // The other properties, such as the port allocation, depend on the mapping behavior.
            self.start(env, network, now);
        }
    }

    fn is_conflict_confirmed(&self) -> bool {
        let Some(conflict) = self.observations.conflict else { return false };
        let Some(failover) = self.observers.get(&false) else { return false };

        let server = failover.current();
        server.mapped() == Some(conflict.main_mapping)
            && server.is_confirmed_since(conflict.at, Duration::ZERO)
    }

    fn server_observation(&self) -> Option<Observation> {
        let server = self.observers.get(&false)?.current();
        Some(Observation { observer: server.server().ip(), mapped: server.live_mapping()? })
    }
}
