//! Rate limiters for failed joins and for introductions (requests to connect to a peer).
//!
//! The limiters live in the broker task, the only component that sees both source addresses and
//! connections.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::Instant;

use meetpoint_proto::NodeId;
use meetpoint_proto::id::TokenId;
use meetpoint_proto::name::folded_name;

use crate::config::AccessLimits;
use crate::types::limits::{Key, Limiter, Policy, Verdict};

/// Unknown join tokens that are remembered.
const MAX_UNKNOWN_TOKENS: usize = 256;
/// The connect requests per window that a node may spend on any peers. After these, each peer may
/// only receive a share, so that the allowance of a hub cannot be used to flood a single node.
const UNSHARED_REQUESTS: u32 = 600;
/// The number of shares in a node's allowance.
const PEER_SHARES: u32 = 50;

/// The rate limits of nodes on the control channel.
pub(super) struct Limiters {
    policies: [Policy; 2],
    /// Joins that failed, by source.
    pub(super) failures: Limiter,
    /// Joins from a source with too many failures, by node: members may still rejoin from there, at a limited rate.
    pub(super) returns: Limiter,
    /// Connect requests, by node.
    introductions: Limiter,
    /// Connect requests, by node and peer. Most servers never need this table.
    pairs: Option<Limiter>,
    hasher: RandomState,
    /// Tokens that were shown lately and are not in the registry, the newest last.
    unknown_tokens: VecDeque<TokenId>,
}

impl Limiters {
    pub(super) fn new(limits: &AccessLimits) -> Self {
        Self {
            policies: [limits.join_failures, limits.introductions],
            failures: Limiter::new(limits.join_failures),
            returns: Limiter::new(limits.join_failures),
            introductions: Limiter::new(limits.introductions),
            pairs: None,
            hasher: RandomState::new(),
            unknown_tokens: VecDeque::new(),
        }
    }

    /// Counts a connect request.
    pub(super) fn count_introduction(&mut self, now: Instant, node: NodeId, peer: &str) -> Verdict {
        let [_, mut policy] = self.policies;
        let max = policy.quota.max.get();
        let verdict = self.introductions.count(now, Key::Node(node));
        if !matches!(verdict, Verdict::Pass { remaining, .. } if max - remaining > UNSHARED_REQUESTS) {
            return verdict;
        }

        let share = (max / PEER_SHARES).max(UNSHARED_REQUESTS);
        policy.quota.max = NonZeroU32::new(share).unwrap_or(NonZeroU32::MIN);
        let key = Key::Pair(self.hasher.hash_one((node, folded_name(peer))));
        self.pairs.get_or_insert_with(|| Limiter::new(policy)).count(now, key)
    }

    /// Counts a failed join.
    pub(super) fn count_failure(&mut self, source: IpAddr) {
        self.failures.count(Instant::now(), Key::source(source));
    }

    /// Whether an unknown token was not presented recently. Presenting the same one again, as a forgotten device does at each start, is
    /// no guess and must not lock out other nodes at the same address.
    pub(super) fn is_new_token(&mut self, token: TokenId) -> bool {
        if self.unknown_tokens.contains(&token) {
            return false;
        }
        if self.unknown_tokens.len() >= MAX_UNKNOWN_TOKENS {
            self.unknown_tokens.pop_front();
        }
        self.unknown_tokens.push_back(token);
        true
    }

    /// Replaces the limits. The counters of a changed limit start from zero.
    pub(super) fn set(&mut self, limits: &AccessLimits) {
        let [failures, introductions] = self.policies;
        if failures != limits.join_failures {
            self.failures = Limiter::new(limits.join_failures);
            self.returns = Limiter::new(limits.join_failures);
        }
        if introductions != limits.introductions {
            self.introductions = Limiter::new(limits.introductions);
            self.pairs = None;
        }
        self.policies = [limits.join_failures, limits.introductions];
    }
}
