//! The simulator's NATs behave as the lab's: the lab's own measurement runs on the models, step by step, and must find
//! what the lab promises. So what the simulator proves for a type of NAT holds for the kernel's NAT of that type.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Duration;

use meetpoint_lab::probe::{
    Behavior, Dependence, EarlyInbound, Measurement, ObservedAddrs, PORTS_PER_ADDR, classify,
};
use meetpoint_lab::rng::SeededRng;
use meetpoint_lab::{NatKind, SERVER_ADDRS};
use meetpoint_proto::Mapping;
use meetpoint_sim::middlebox::{Middlebox, MiddleboxKind, Ports};
use meetpoint_sim::nats::Nat;

/// A host behind model middleboxes, and the world outside.
struct Bench {
    middleboxes: Vec<Middlebox>,
    rng: SeededRng,
    host: Ipv4Addr,
}

impl Bench {
    fn new(kinds: &[MiddleboxKind], seed: u64) -> Self {
        let public = |at: usize| if at + 1 == kinds.len() { [20, 0, 10, 1] } else { [100, 64, 0, 2] };
        let middlebox = |(at, kind)| Middlebox::new(kind, public(at).into(), 30_000);
        let middleboxes = kinds.iter().copied().enumerate().map(middlebox).collect();
        let host = if kinds == [Nat::Open.kind()] { [20, 0, 10, 7] } else { [10, 0, 1, 2] };
        Self { middleboxes, rng: SeededRng::new(seed), host: host.into() }
    }

    /// The source address at which the public side sees a packet.
    fn sighting(&mut self, near: u16, far: SocketAddrV4) -> SocketAddrV4 {
        let from = SocketAddr::from((self.host, near));
        let rng = &mut self.rng;
        let mut middleboxes = self.middleboxes.iter_mut();
        let seen = middleboxes
            .try_fold(from, |from, middlebox| middlebox.outbound(Duration::ZERO, rng, from, far.into()));
        let Some(SocketAddr::V4(seen)) = seen else { panic!("no port is left") };
        seen
    }

    /// Whether a packet of the world's reaches the host.
    fn arrives(&mut self, from: SocketAddrV4, to: SocketAddrV4) -> bool {
        let mut middleboxes = self.middleboxes.iter_mut().rev();
        middleboxes
            .try_fold(SocketAddr::V4(to), |to, middlebox| middlebox.inbound(Duration::ZERO, from.into(), to))
            .is_some()
    }

    /// The lab's measurement.
    fn measure(&mut self) -> Measurement {
        let world = SERVER_ADDRS.map(|addr| [0, 1, 2, 3].map(|n| SocketAddrV4::new(addr, 7_000 + n)));
        let seen: ObservedAddrs = world.map(|row| row.map(|far| self.sighting(50_000, far)));
        let local = SocketAddrV4::new(self.host, 50_000);
        let (mapping, allocator) = classify(local, &seen);
        let [[known, same_addr, ..], [other_addr, ..]] = world;
        let mapped = self.sighting(50_001, known);
        let filtering = match (self.arrives(other_addr, mapped), self.arrives(same_addr, mapped)) {
            (true, _) => Dependence::Nothing,
            (false, true) => Dependence::Address,
            (false, false) => Dependence::AddressAndPort,
        };
        let mapped = self.sighting(50_002, known);
        let _ = self.arrives(other_addr, mapped);
        let moves = self.sighting(50_002, other_addr) != mapped;
        let early = if moves { EarlyInbound::MovesMapping } else { EarlyInbound::Harmless };
        let early_inbound = (mapping == Dependence::Nothing).then_some(early);
        let translated = *seen[0][0].ip() != self.host;
        Measurement::Passes(Behavior { translated, mapping, filtering, allocator, early_inbound })
    }
}

#[test]
fn model_nats_behave_like_the_labs() {
    assert_eq!(PORTS_PER_ADDR, 4);
    let pairs = [
        (Nat::Open, NatKind::Open),
        (Nat::FullCone, NatKind::FullCone),
        (Nat::AddressRestricted, NatKind::AddressRestricted),
        (Nat::PortRestricted, NatKind::PortRestricted),
        (Nat::Remap, NatKind::Remap),
        (Nat::EarlyInbound, NatKind::PortRestrictedEarlyInbound),
        (Nat::DoubleNat, NatKind::DoubleNat),
        (Nat::Sequential, NatKind::SymmetricSequential),
        (Nat::Block, NatKind::SymmetricBlock),
        (Nat::BlockOnce, NatKind::SymmetricBlock),
        (Nat::Random, NatKind::SymmetricRandom),
    ];
    let mut pairs = pairs.map(|(nat, kind)| (nat.middleboxes(), kind)).to_vec();
    // The probe only sees two ports here. As in the lab, they are far enough apart to look random.
    let ports = Ports::Sequential(16_384);
    let per_address = MiddleboxKind { mapping: Mapping::AddressDependent, ports, ..Nat::Random.kind() };
    pairs.push((vec![per_address], NatKind::AddressDependent));

    for (model, kind) in &pairs {
        for seed in 0..20 {
            let measured = Bench::new(model, seed).measure();
            assert_eq!(
                measured,
                kind.promise(),
                "{kind}: the model is {measured}, the lab promises {}",
                kind.promise()
            );
        }
    }
    let rest = NatKind::ALL.into_iter().filter(|kind| pairs.iter().all(|(_, modelled)| modelled != kind));
    // The first passes no UDP to measure; the others are random NATs until a host asks them for a port.
    let not_modelled = [NatKind::UdpBlocked, NatKind::UpnpRouter, NatKind::PcpRouter];
    assert_eq!(rest.collect::<Vec<_>>(), not_modelled);
}
