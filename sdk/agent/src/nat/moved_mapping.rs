//! Tracks the external port that new flows use after an early packet has moved a mapping.
//!
//! Linux gives a new flow the port of the socket's most recent one. A single early packet therefore
//! affects all later peers, while the server keeps seeing the original port. The node learns the
//! new port from the first response on each flow, and offers it to its peers as a candidate.

use std::net::SocketAddr;

use web_time::Instant;

use super::Nat;
use super::discovery::Discovery;
use crate::env::Env;
use crate::stun::{self, Datagram, TransactionId};

/// What is known about the main socket's new flows in the current network.
#[derive(Debug, Default)]
pub(super) struct NewFlows {
    /// The most recent mapping that differs from the observed one.
    mapping: Option<SocketAddr>,
    /// The request that [`Nat::query_new_flow`] has sent.
    query: Option<TransactionId>,
}

impl Nat {
    /// Returns the mapping that an early packet has caused, which new flows probably use.
    pub(crate) fn moved_mapping(&self) -> Option<SocketAddr> {
        let can_move = match self.behavior {
            Some(behavior) => behavior.early_inbound == Some(true),
            None => self.new_flows.query.is_some(),
        };

        let observed = self.mapping(false);
        let is_current = |moved: &SocketAddr| {
            observed.is_none_or(|observed| observed.ip() == moved.ip() && observed != *moved)
        };
        if can_move { self.new_flows.mapping.filter(is_current) } else { None }
    }

    /// Records the mapping of a flow that the main socket has just started. Returns whether
    /// [`Self::moved_mapping`] has changed.
    pub(crate) fn record_new_flow(&mut self, mapped: SocketAddr) -> bool {
        let before = self.moved_mapping();

        // A pair that is verified again still has its old flow, so the observed port proves
        // nothing. If the moved port is out of date, peers merely try it in vain.
        if self.mapping(false).is_some_and(|observed| observed.ip() == mapped.ip() && observed != mapped) {
            self.new_flows.mapping = Some(mapped);
        }

        self.moved_mapping() != before
    }

    /// Starts one new flow to the server when discovery first suspects such a NAT. Until then,
    /// peers did not know that they had to wait, so the mapping may already have moved.
    pub(crate) fn query_new_flow(&mut self, env: &mut Env, now: Instant) {
        if self.new_flows.query.is_none()
            && let Some(to) = self.discovery.as_ref().and_then(Discovery::alternate_port_if_early)
        {
            let id = env.transaction_id();
            self.new_flows.query = Some(id);
            env.transmit_main(now, to, stun::binding(id));
        }
    }

    /// Returns whether this is the response to [`Self::query_new_flow`].
    pub(crate) fn is_new_flow_response(&self, response: &Datagram<'_>) -> bool {
        self.new_flows.query == Some(response.id())
    }
}
