//! Looks up a peer in the registry when the target of a connect request is offline.
//!
//! After a failover, thousands of requests can be waiting for a lookup at the same time. To handle
//! this load, lookups that arrive while a query is running are batched into the next query.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_broker::{ConnId, Input};
use meetpoint_proto::rate::TokenBucket;
use meetpoint_proto::wire::{ClientMessage, Refusal};
use meetpoint_proto::{ClusterName, Code, NodeId};

use super::BrokerTask;
use super::registry::RegistryResponse;
use crate::service::{Service, ServiceError};

/// The peers in one query.
const MAX_BATCH: usize = 1024;
/// The look-ups that wait. Further peers count as offline.
const MAX_WAITING: usize = 64 * MAX_BATCH;
/// Suggesting a name reads thousands of rows, and all peers of an ephemeral hub may request it while
/// it restarts. Errors beyond this rate therefore contain no suggestion.
const SUGGESTION_BURST: u32 = 32;
const SUGGESTION_INTERVAL: Duration = Duration::from_millis(200);

/// A peer to look up.
pub(super) struct Lookup {
    pub(super) cluster: ClusterName,
    /// Its name or id.
    pub(super) peer: String,
    /// The connect request that gets the result, if one does.
    pub(super) request: Option<(ConnId, u32)>,
}

/// The look-ups that wait for the next query.
pub(super) struct Lookups {
    waiting: VecDeque<Lookup>,
    is_querying: bool,
    suggestions: TokenBucket,
}

impl Default for Lookups {
    fn default() -> Self {
        let suggestions = TokenBucket::new(SUGGESTION_BURST, SUGGESTION_INTERVAL);
        Self { waiting: VecDeque::new(), is_querying: false, suggestions }
    }
}

impl BrokerTask {
    /// Looks up the peer of a connect request that waits after a failover, so that it comes back first. The member is told nothing.
    pub(super) fn look_up_wanted(&mut self, conn: ConnId, message: &ClientMessage) {
        if let ClientMessage::Connect { peer, wait, .. } = message
            && let Some(cluster) = self.broker.unreturned(Instant::now(), conn, peer, *wait).cloned()
        {
            self.look_up(Lookup { cluster, peer: peer.clone(), request: None });
        }
    }

    pub(super) fn look_up(&mut self, lookup: Lookup) {
        if self.lookups.waiting.len() >= MAX_WAITING {
            return self.report_offline(&lookup, None);
        }
        self.lookups.waiting.push_back(lookup);
        if !self.lookups.is_querying {
            self.query_waiting();
        }
    }

    /// Starts a query in the cluster of the oldest look-up, if there is one.
    fn query_waiting(&mut self) {
        let Lookups { waiting, is_querying, .. } = &mut self.lookups;
        *is_querying = !waiting.is_empty();
        let Some(cluster) = waiting.front().map(|oldest| oldest.cluster.clone()) else { return };
        let (batch, others): (Vec<_>, Vec<_>) =
            waiting.drain(..waiting.len().min(MAX_BATCH)).partition(|lookup| lookup.cluster == cluster);
        others.into_iter().rev().for_each(|lookup| waiting.push_front(lookup));
        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            let peers: Vec<&str> = batch.iter().map(|lookup| lookup.peer.as_str()).collect();
            let found = service.registered_ids(&cluster, &peers).await;
            RegistryResponse::Peers(batch, found)
        });
    }

    pub(super) fn looked_up(&mut self, batch: Vec<Lookup>, found: Result<Vec<Option<NodeId>>, ServiceError>) {
        self.query_waiting();
        let Ok(found) = found else {
            return batch.iter().for_each(|lookup| self.report_offline(lookup, None));
        };
        for (lookup, registered) in batch.into_iter().zip(found) {
            match registered {
                Some(node) if lookup.request.is_none() => self.broker.prefer_return(Instant::now(), node),
                Some(node) => self.report_offline(&lookup, Some(node)),
                None => self.report_unknown(lookup),
            }
        }
    }

    fn report_offline(&mut self, lookup: &Lookup, registered: Option<NodeId>) {
        let Some((conn, request)) = lookup.request else { return };
        let refusal = Refusal::new(Code::PeerOffline);
        self.broker.handle(Instant::now(), Input::Absent { conn, request, registered, refusal });
    }

    fn report_unknown(&mut self, lookup: Lookup) {
        let Some((conn, request)) = lookup.request else { return };
        let now = Instant::now();
        if self.lookups.suggestions.pass(now).is_none() {
            let refusal = Service::unregistered_peer();
            return self.broker.handle(now, Input::Absent { conn, request, registered: None, refusal });
        }

        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            let refusal = service.unknown_peer(&lookup.cluster, &lookup.peer).await;
            RegistryResponse::UnknownPeer { conn, request, refusal }
        });
    }
}
