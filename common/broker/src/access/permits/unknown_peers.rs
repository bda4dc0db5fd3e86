//! Enforces pass expiry for peers that this broker has never seen.
//!
//! After a restart or failover, members report the peers that they are still connected to. Most of
//! those peers rejoin within seconds. The broker looks up the others in the registry, which stores
//! each node's latest pass, and withdraws the permit when that pass or the grace period expires.

use std::time::{Duration, Instant};

use meetpoint_proto::NodeId;

use crate::Broker;
use crate::api::{ConnId, Output};
use crate::state::{Denial, GRACE, PeerExpiry, Timer};

/// How long a peer has to rejoin before it is looked up. A failed lookup is retried as often.
const LOOKUP_DELAY: Duration = Duration::from_secs(5);

impl Broker {
    /// Schedules a review of a member's unknown peers, unless one is due sooner.
    pub(super) fn plan_peer_lookup(&mut self, now: Instant, conn: ConnId) {
        // Without a leader, the peer may have renewed its pass at another server.
        if self.is_leaderless {
            return;
        }

        let timer = Timer::UnknownPeers(conn);
        let at = now + LOOKUP_DELAY;
        if self.timers.get(&timer).is_none_or(|planned| at < planned) {
            self.timers.set(timer, Some(at));
        }
    }

    /// Withdraws the permits that have expired, and looks up the peers whose expiry is not known.
    pub(crate) fn review_unknown_peers(&mut self, now: Instant, conn: ConnId) {
        let Some((presence, cluster)) = self.with_cluster(conn) else { return };
        let mut peers = Vec::new();
        let mut expired = Vec::new();
        let mut deadlines = Vec::new();
        for (peer, watch) in &presence.access.watched {
            if self.authorization(cluster, peer).is_some() {
                continue;
            }
            match watch.expiry {
                PeerExpiry::Unknown => peers.push(*peer),
                PeerExpiry::At(at) if at <= now => expired.push(*peer),
                PeerExpiry::At(at) => deadlines.push(at),
                PeerExpiry::Never => {}
            }
        }

        if !peers.is_empty() {
            let cluster = presence.cluster.clone();
            self.outputs.push_back(Output::FindPasses { conn, cluster, peers });
            deadlines.push(now + LOOKUP_DELAY);
        }
        self.timers.set(Timer::UnknownPeers(conn), deadlines.into_iter().min());

        for peer in expired {
            self.deny(now, conn, peer, Denial::Lapsed);
        }
    }

    /// Handles the result of a lookup.
    pub(crate) fn passes_found(&mut self, now: Instant, conn: ConnId, expiries: Vec<(NodeId, Option<u64>)>) {
        let now_ms = self.unix_ms(now);
        let Some(presence) = self.presence_mut(conn) else { return };

        for (peer, until_unix_s) in expiries {
            let Some(watch) = presence.access.watched.get_mut(&peer) else { continue };
            watch.expiry = until_unix_s.map_or(PeerExpiry::Never, |until_s| {
                let remaining = Duration::from_millis(until_s.saturating_mul(1000).saturating_sub(now_ms));
                PeerExpiry::At(now + remaining.min(GRACE.saturating_sub(LOOKUP_DELAY)))
            });
        }

        self.review_unknown_peers(now, conn);
    }
}
