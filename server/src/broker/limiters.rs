//! Rate limiters for failed joins and for introductions (requests to connect to a peer).
//!
//! The limiters live in the broker task, the only component that sees both source addresses and
//! connections.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Instant;

use meetpoint_proto::id::TokenId;

use crate::config::AccessLimits;
use crate::types::limits::{Key, Limiter, Policy};

/// Unknown join tokens that are remembered.
const MAX_UNKNOWN_TOKENS: usize = 256;

/// The rate limits of nodes on the control channel.
pub(super) struct Limiters {
    policies: [Policy; 2],
    /// Joins that failed, by source.
    pub(super) failures: Limiter,
    /// Joins from a source with too many failures, by node: members may still rejoin from there, at a limited rate.
    pub(super) returns: Limiter,
    /// Connect requests, by node.
    pub(super) introductions: Limiter,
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
            unknown_tokens: VecDeque::new(),
        }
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
        }
        self.policies = [limits.join_failures, limits.introductions];
    }
}
