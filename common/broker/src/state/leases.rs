//! The lease table of a cluster, which tracks the holder, expiry time and wait queue of each lease.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use meetpoint_proto::{LeaseName, NodeId};

use crate::api::{ConnId, LeaseHolder, LeaseTaker};

/// The leases that a node holds or wants.
#[derive(Debug, Default)]
pub(crate) struct Leases(BTreeMap<LeaseName, Lease>);

#[derive(Debug, Default)]
struct Lease {
    held: Option<Held>,
    /// The registry is asked to give the lease to the node whose turn it was.
    is_being_given: bool,
    /// The node that has waited longest comes first.
    waiting: VecDeque<LeaseTaker>,
}

#[derive(Debug)]
struct Held {
    holder: LeaseHolder,
    until: Instant,
}

impl Held {
    /// Whether the lease is valid and was granted to this same request, repeated because the answer was lost. An expired
    /// grant is never returned again: the registry may be releasing it.
    fn is_by(&self, now: Instant, taker: &LeaseTaker) -> bool {
        now < self.until && (self.holder.node, self.holder.request) == (taker.node, taker.request)
    }
}

/// The answer to a node that wants a lease.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// The registry is to give it the lease.
    Next(LeaseTaker),
    /// The taker does not wait, and this holder has the lease.
    Held(LeaseTaker, LeaseHolder),
}

/// The state of a lease whose TTL may have expired.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Expiry {
    /// The lease was renewed.
    Until(Instant),
    /// The grant with this token has ended.
    Over { token: u64 },
}

impl Leases {
    /// Notes the holder that the registry has. Returns the holder that has lost the lease.
    pub(crate) fn set_holder(
        &mut self,
        now: Instant,
        name: LeaseName,
        holder: Option<LeaseHolder>,
    ) -> Option<LeaseHolder> {
        let lease = self.0.entry(name).or_default();
        let held = holder.map(|holder| Held { until: now + holder.ttl, holder });
        let token = held.as_ref().map(|held| held.holder.token);
        let before = std::mem::replace(&mut lease.held, held)?.holder;
        (Some(before.token) != token).then_some(before)
    }

    /// Queues a node for the lease. `is_first` puts a node that has already waited at the front.
    pub(crate) fn ask(&mut self, name: LeaseName, taker: LeaseTaker, is_first: bool) {
        let waiting = &mut self.0.entry(name).or_default().waiting;
        if is_first { waiting.push_front(taker) } else { waiting.push_back(taker) }
    }

    /// The next node whose request can go on. To be called until there is none.
    pub(crate) fn turn(&mut self, now: Instant, name: &LeaseName) -> Option<Turn> {
        let lease = self.0.get_mut(name)?;
        if lease.is_being_given {
            return None;
        }
        let Some(held) = &mut lease.held else {
            let Some(taker) = lease.waiting.pop_front() else {
                self.0.remove(name);
                return None;
            };
            lease.is_being_given = true;
            return Some(Turn::Next(taker));
        };
        let at = lease.waiting.iter().position(|taker| !taker.waits || held.is_by(now, taker))?;
        let taker = lease.waiting.remove(at)?;
        if !held.is_by(now, &taker) {
            return Some(Turn::Held(taker, held.holder.clone()));
        }
        held.until = now + held.holder.ttl;
        lease.is_being_given = true;
        Some(Turn::Next(taker))
    }

    /// The registry has answered the node whose turn it was.
    pub(crate) fn answered(&mut self, name: &LeaseName) {
        if let Some(lease) = self.0.get_mut(name) {
            lease.is_being_given = false;
        }
    }

    /// A node no longer waits.
    pub(crate) fn withdraw(&mut self, name: &LeaseName, conn: ConnId, request: u32) {
        if let Some(lease) = self.0.get_mut(name) {
            lease.waiting.retain(|taker| (taker.conn, taker.request) != (conn, request));
        }
    }

    /// The token of the grant that this request has got.
    pub(crate) fn token_of(&self, name: &LeaseName, node: NodeId, request: u32) -> Option<u64> {
        let holder = &self.0.get(name)?.held.as_ref()?.holder;
        ((holder.node, holder.request) == (node, request)).then_some(holder.token)
    }

    /// Whether the grant is in force.
    pub(crate) fn is_held(&self, now: Instant, name: &LeaseName, node: NodeId, token: u64) -> bool {
        let held = self.0.get(name).and_then(|lease| lease.held.as_ref());
        held.is_some_and(|held| (held.holder.node, held.holder.token) == (node, token) && now < held.until)
    }

    /// Begins the TTL anew, before the registry has noted the renewal. If that fails, the lease only ends later than its holder
    /// expects. False if the grant is not in force.
    pub(crate) fn renew(&mut self, now: Instant, name: &LeaseName, node: NodeId, token: u64) -> bool {
        let is_held = self.is_held(now, name, node, token);
        if let Some(held) = self.0.get_mut(name).and_then(|lease| lease.held.as_mut()).filter(|_| is_held) {
            held.until = now + held.holder.ttl;
        }
        is_held
    }

    /// Whether the lease has ended; `None` if nobody holds it.
    pub(crate) fn expiry(&self, now: Instant, name: &LeaseName) -> Option<Expiry> {
        let held = self.0.get(name)?.held.as_ref()?;
        Some(match held.until {
            until if now < until => Expiry::Until(until),
            _ => Expiry::Over { token: held.holder.token },
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const TTL: Duration = Duration::from_secs(10);

    fn name() -> LeaseName {
        "job".parse().unwrap()
    }

    fn node(n: u8) -> NodeId {
        NodeId::from_bytes([n; 32])
    }

    fn taker(n: u8, waits: bool) -> LeaseTaker {
        let name = format!("n{n}").parse().unwrap();
        LeaseTaker { conn: ConnId(n.into()), request: n.into(), node: node(n), name, ttl: TTL, waits }
    }

    fn holder(n: u8, token: u64) -> LeaseHolder {
        let LeaseTaker { request, node, name, ttl, .. } = taker(n, true);
        LeaseHolder { node, name, request, token, ttl }
    }

    #[expect(clippy::disallowed_methods, reason = "the test starts its own clock")]
    fn held_by_1() -> (Instant, Leases) {
        let (now, mut leases) = (Instant::now(), Leases::default());
        leases.ask(name(), taker(1, true), false);
        assert_eq!(leases.turn(now, &name()), Some(Turn::Next(taker(1, true))));
        leases.set_holder(now, name(), Some(holder(1, 1)));
        leases.answered(&name());
        (now, leases)
    }

    #[test]
    fn each_node_has_its_turn_when_the_registry_says_that_the_lease_is_free() {
        let (now, mut leases) = held_by_1();
        for n in [2, 3, 4] {
            leases.ask(name(), taker(n, n != 3), false);
        }
        assert_eq!(leases.turn(now, &name()), Some(Turn::Held(taker(3, false), holder(1, 1))));
        assert_eq!(leases.turn(now, &name()), None);
        // Expiry alone frees nothing: the registry comes first.
        assert_eq!(leases.expiry(now + TTL, &name()), Some(Expiry::Over { token: 1 }));
        assert_eq!(leases.turn(now, &name()), None);
        assert_eq!(leases.set_holder(now + TTL, name(), None), Some(holder(1, 1)));
        assert_eq!(leases.turn(now, &name()), Some(Turn::Next(taker(2, true))));
        assert_eq!(leases.turn(now, &name()), None, "one at a time");
        leases.answered(&name());
        leases.withdraw(&name(), ConnId(4), 4);
        assert_eq!(leases.turn(now, &name()), None);
        assert!(leases.0.is_empty(), "{leases:?}");
    }

    #[test]
    fn a_grant_is_in_force_for_a_ttl_after_its_last_renewal() {
        let (now, mut leases) = held_by_1();
        let later = now + TTL - Duration::from_millis(1);
        for (node, token) in [(node(1), 2), (node(2), 1)] {
            assert!(!leases.renew(later, &name(), node, token));
        }
        assert!(leases.renew(later, &name(), node(1), 1));
        assert_eq!(leases.expiry(now + TTL, &name()), Some(Expiry::Until(later + TTL)));
        assert!(leases.is_held(now + TTL, &name(), node(1), 1));
        assert!(!leases.renew(later + TTL, &name(), node(1), 1), "it is over, though nobody else has it yet");
    }

    #[test]
    fn a_request_that_is_repeated_gets_its_own_grant() {
        let (now, mut leases) = held_by_1();
        let again = LeaseTaker { conn: ConnId(9), ..taker(1, false) };
        leases.ask(name(), again.clone(), false);
        assert_eq!(leases.turn(now, &name()), Some(Turn::Next(again)));
        assert_eq!(leases.set_holder(now, name(), Some(holder(1, 1))), None, "nobody has lost it");
        assert_eq!(leases.token_of(&name(), node(1), 1), Some(1));
        assert_eq!(leases.token_of(&name(), node(1), 2), None);

        leases.answered(&name());
        leases.ask(name(), taker(1, true), false);
        assert_eq!(leases.turn(now + TTL, &name()), None, "it is over, and waits to be freed");
    }
}
