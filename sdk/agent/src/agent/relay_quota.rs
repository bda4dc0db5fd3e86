//! Keeps a node off the relays while its owner's daily quota is exhausted.
//!
//! The relays reject the node's own allocations in any case. The server's notice lets the node
//! explain the failure, avoid spending its peers' quotas, and recover without waiting for a retry.

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{Code, NodeId};
use web_time::Instant;

use super::Agent;
use crate::api::{CandidatePair, Output};
use crate::path;

const HINT: &str = "there is no direct path to the peer, and this user's daily relay quota is used up; wait \
                    until midnight UTC, or ask the operator to raise it with `meetpoint relay quotas set`";

impl Agent {
    pub(super) fn set_relay_quota(&mut self, now: Instant, exhausted: bool) {
        if std::mem::replace(&mut self.env.is_over_relay_quota, exhausted) == exhausted {
            return;
        }
        self.env.push(Output::RelayQuota { exhausted });

        if exhausted {
            self.with_relays(now, |relays, cx| {
                for relay in relays.all_mut() {
                    relay.end_all(now, cx.env);
                }
            });
            self.feed_paths(now, || path::Input::Revalidate);
        } else {
            self.env.relay_quota_lifted_at = Some(now);
            self.ensure_relay(now);
            self.resend_repair_requests(now);
        }
    }

    /// Returns whether the quota forbids sending to a peer on this pair.
    pub(super) fn exceeds_relay_quota(&self, peer: &NodeId, pair: CandidatePair) -> bool {
        self.env.is_over_relay_quota && self.peers.get(peer).is_some_and(|peer| peer.path.uses_turn(pair))
    }

    /// Replaces the hint of an error that the relay would have prevented.
    pub(super) fn explain_relay_quota(&self, now: Instant, refusal: Refusal) -> Refusal {
        if !matches!(refusal.code, Code::NoPath | Code::NoCandidates) {
            return refusal;
        }
        if self.env.is_over_relay_quota {
            return Refusal { hint: HINT.to_owned(), ..Refusal::new(Code::NoPath) };
        }

        match self.env.relay_limit {
            Some((limit, until)) if now < until => {
                let hint = format!("the limit `{}` was reached: {}", limit.name(), limit.advice());
                Refusal { hint, ..refusal }
            }
            _ => refusal,
        }
    }
}
