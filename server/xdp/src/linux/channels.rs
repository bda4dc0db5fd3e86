//! Manages the channels that one shard has offloaded to the kernel.
//!
//! Nothing in this module blocks on the kernel or on another thread.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::mpsc::SyncSender;
use std::time::{Duration, Instant};

use meetpoint_turn::{
    Allowance, Holder, InsidePair, Offload, OffloadId, OffloadTraffic, RENEWAL_INTERVAL, Traffic,
};
use nix::time::ClockId;

use super::installer::NewRule;
use super::layout::{Flow, NextHop, Rule, Slot, Slots, TO_CLIENT, TO_PEER, holder_bytes};

/// One shard's channels in the kernel. It carries out the orders of that shard's machine.
pub struct KernelChannels {
    slots: Arc<Slots>,
    own_slots: Range<usize>,
    listeners: Vec<SocketAddr>,
    installer: SyncSender<NewRule>,
    started: BTreeSet<OffloadId>,
    next_renewal: Instant,
}

impl KernelChannels {
    pub(super) fn new(
        slots: Arc<Slots>,
        own_slots: Range<usize>,
        listeners: Vec<SocketAddr>,
        installer: SyncSender<NewRule>,
    ) -> Self {
        Self {
            slots,
            own_slots,
            listeners,
            installer,
            started: BTreeSet::new(),
            next_renewal: Instant::now(),
        }
    }

    /// The most channels at a time.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.own_slots.len()
    }

    /// Stores the rules of a channel. They take effect with its first allowance.
    pub fn start(&mut self, now: Instant, id: OffloadId, offload: &Offload) {
        if self.started.is_empty() {
            self.next_renewal = now;
        }
        self.started.insert(id);
        let slot = self.slot(id);
        slot.bytes.iter().chain(&slot.packets).for_each(|counter| counter.store(0, Relaxed));
        slot.is_seen.iter().for_each(|flag| flag.store(0, Relaxed));
        for rule in self.rules(id, offload).into_iter().flatten() {
            // If the rule can't be queued, this direction is still relayed in user space.
            let _ = self.installer.try_send(rule);
        }
    }

    /// Stops a channel at once, and returns all that the kernel has relayed for it.
    pub fn stop(&mut self, id: OffloadId) -> OffloadTraffic {
        self.started.remove(&id);
        let slot = self.slot(id);
        slot.until_ns.store(0, SeqCst);
        slot.generation.fetch_add(1, SeqCst);
        traffic(slot)
    }

    /// When [`Self::renew`] is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        (!self.started.is_empty()).then_some(self.next_renewal)
    }

    /// Reports the traffic of each channel, and stores the allowance that `allow` returns for it.
    pub fn renew(
        &mut self,
        now: Instant,
        mut allow: impl FnMut(OffloadId, OffloadTraffic) -> Option<Allowance>,
    ) {
        self.next_renewal = now + RENEWAL_INTERVAL;
        // `Instant` is this clock too, but does not show its value. If the thread is delayed between the two, allowances end earlier.
        let clock = ClockId::CLOCK_MONOTONIC.now().map_or(Duration::ZERO, Duration::from);
        let at_clock = Instant::now();
        for id in &self.started {
            let slot = self.slot(*id);
            if let Some(Allowance { until, max_bytes }) = allow(*id, traffic(slot)) {
                slot.max_bytes.store(max_bytes, Relaxed);
                slot.until_ns
                    .store((clock + until.saturating_duration_since(at_clock)).as_nanos() as u64, Relaxed);
            }
        }
    }

    fn slot(&self, id: OffloadId) -> &Slot {
        &self.slots[self.own_slots.clone()][id.index()]
    }

    /// The rule towards the peer, and the one towards the client if that direction is allowed.
    fn rules(&self, id: OffloadId, offload: &Offload) -> [Option<NewRule>; 2] {
        let Offload { listener, local, client, channel, relayed, peer, inside } = *offload;
        let bound = self.listeners[usize::from(listener.0)];
        let server = SocketAddr::new(local.unwrap_or(bound.ip()), bound.port());
        let rule = |direction: usize, out: Flow, holder: Holder| Rule {
            out,
            holder: holder_bytes(holder),
            slot: (self.own_slots.start + id.index()) as u32,
            generation: self.slot(id).generation.load(Relaxed),
            direction: direction as u32,
            next_hop: NextHop::default(),
        };
        let to_peer = |out: Flow, holder: Holder| NewRule {
            flow: Flow::new(client, server, Some(channel)),
            rule: rule(TO_PEER, out, holder),
            route: inside.is_none().then_some((relayed, peer)),
        };
        let to_client = |flow: Flow, holder: Holder| NewRule {
            flow,
            rule: rule(TO_CLIENT, Flow::new(server, client, Some(channel)), holder),
            route: Some((server, client)),
        };
        match inside {
            None => [
                Some(to_peer(Flow::new(relayed, peer, None), Holder::Other)),
                Some(to_client(Flow::new(peer, relayed, None), Holder::Other)),
            ],
            Some(InsidePair { own, sender }) => [
                Some(to_peer(Flow::inside(relayed, peer), own)),
                sender.map(|sender| to_client(Flow::inside(peer, relayed), sender)),
            ],
        }
    }
}

fn traffic(slot: &Slot) -> OffloadTraffic {
    let of = |direction: usize| Traffic {
        packets: slot.packets[direction].load(Relaxed),
        bytes: slot.bytes[direction].load(Relaxed),
    };
    OffloadTraffic { to_peer: of(TO_PEER), to_client: of(TO_CLIENT) }
}
