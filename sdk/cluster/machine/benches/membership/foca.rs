//! The crate `foca` (SWIM without Lifeguard and without an overlay) behind the simulator's interface, for comparison.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use foca::{
    AccumulatingRuntime, Config, Foca, Identity, NoCustomBroadcast, OwnedNotification, PostcardCodec, Timer,
};
use meetpoint_cluster_machine::{Event, Input, Output, Reason};
use meetpoint_proto::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, Machine};

/// A member's identity, with a number that rises when the member has to refute its death.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Id {
    node: [u8; 32],
    generation: u32,
}

impl Identity for Id {
    type Addr = [u8; 32];

    fn renew(&self) -> Option<Self> {
        Some(Self { node: self.node, generation: self.generation + 1 })
    }

    fn addr(&self) -> Self::Addr {
        self.node
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.generation > adversary.generation
    }
}

/// A member that runs `foca`, with its timers and outputs.
pub(crate) struct FocaMember {
    foca: Foca<Id, PostcardCodec, ChaCha8Rng, NoCustomBroadcast>,
    runtime: AccumulatingRuntime<Id>,
    timers: BTreeMap<(Instant, u64), Timer<Id>>,
    number: u64,
    now: Instant,
}

/// A cluster of `members` that know each other, with Meetpoint's periods and foca's own settings for a LAN.
pub(crate) fn formed(seed: u64, members: u32) -> Cluster<FocaMember> {
    let mut cluster = Cluster::<FocaMember>::new(seed, Default::default());
    let ids: Vec<NodeId> = (0..members).map(|_| cluster.draw_id()).collect();
    let all: Vec<Id> = ids.iter().map(|id| Id { node: *id.as_bytes(), generation: 0 }).collect();
    let config = Config {
        suspect_to_down_after: Duration::from_secs(5),
        ..Config::new_lan(NonZeroU32::new(members).expect("members"))
    };
    for (number, id) in ids.iter().enumerate() {
        let rng = ChaCha8Rng::seed_from_u64(seed << 32 | number as u64);
        let mut foca = Foca::new(all[number].clone(), config.clone(), rng, PostcardCodec);
        let mut runtime = AccumulatingRuntime::new();
        let others = all.iter().filter(|other| **other != all[number]);
        let others = others.map(|other| foca::Member::alive(other.clone()));
        foca.apply_many(others, false, &mut runtime).expect("members");
        let mut member = FocaMember { foca, runtime, timers: BTreeMap::new(), number: 0, now: cluster.now };
        member.take_timers();
        cluster.launch(*id, member, None);
    }
    cluster.run(Duration::from_secs(10));
    cluster
}

impl FocaMember {
    fn take_timers(&mut self) {
        while let Some((after, timer)) = self.runtime.to_schedule() {
            self.number += 1;
            self.timers.insert((self.now + after, self.number), timer);
        }
    }
}

impl Machine for FocaMember {
    fn handle(&mut self, now: Instant, input: Input<'_>) {
        self.now = now;
        if let Input::Frame { bytes, .. } = input {
            // foca rightly refuses frames for an identity that it no longer has.
            let _ = self.foca.handle_data(bytes, &mut self.runtime);
        }
        self.take_timers();
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.now = now;
        // foca's documentation requires this order for timers that are due together.
        let later = self.timers.split_off(&(now + Duration::from_nanos(1), 0));
        let mut due: Vec<Timer<Id>> = std::mem::replace(&mut self.timers, later).into_values().collect();
        due.sort();
        for timer in due {
            let _ = self.foca.handle_timer(timer, &mut self.runtime);
        }
        self.take_timers();
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first_key_value().map(|((at, _), _)| *at)
    }

    fn poll_output(&mut self) -> Option<Output> {
        if let Some((to, frame)) = self.runtime.to_send() {
            return Some(Output::Send { to: NodeId::from_bytes(to.node), frame: frame.to_vec() });
        }
        while let Some(notification) = self.runtime.to_notify() {
            if let OwnedNotification::MemberDown(id) = notification {
                let (node, reason) = (NodeId::from_bytes(id.node), Reason::HeartbeatTimeout);
                return Some(Output::Event(Event::Down { node, reason }));
            }
        }
        None
    }
}
