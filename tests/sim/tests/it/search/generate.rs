//! Turns a seed into a plan.
//!
//! If every choice were independent, one kind of trouble would usually mask the others, and limits
//! would rarely be reached. Each case therefore has a [`Focus`], and enables only some kinds of
//! trouble. Most cases are small, because the cost of a case is proportional to its packets.

use meetpoint_lab::rng::SeededRng;
use meetpoint_sim::live::MAX_POLL_BUDGET;
use meetpoint_sim::nats::Nat;

use super::plan::{
    Container, Fault, FaultKind, Group, GroupIndex, Plan, Program, ProgramKind, ReadOrder, Server,
    ServerKind, Upload,
};

/// The most bytes that one program transfers, and the longest that they may take on a slow line.
const MAX_BYTES: u64 = 24 << 20;
const MAX_TRANSFER_S: u64 = 120;
/// The most messages per second that all nodes of one program send together.
const MAX_MESSAGE_RATE: u64 = 30;

const CONE_NATS: [Nat; 5] =
    [Nat::Open, Nat::FullCone, Nat::AddressRestricted, Nat::PortRestricted, Nat::Remap];

#[derive(Clone, Copy, PartialEq)]
enum Focus {
    /// A few nodes on any networks, with any programs and faults.
    Mesh,
    /// A node with a small receive budget, which its peers fill.
    Memory,
    /// A hub whose machine or link is so slow that dozens of peers act like thousands.
    Hub,
}

pub(super) fn plan(seed: u64) -> Plan {
    let mut rng = SeededRng::new(seed);
    let focus = match rng.below(100) {
        0..80 => Focus::Mesh,
        80..95 => Focus::Memory,
        _ => Focus::Hub,
    };

    let relay_permille = if focus == Focus::Hub { 850 } else { 500 };
    let kind = if rng.chance(relay_permille) {
        ServerKind::PublicWithRelay
    } else {
        rng.pick(&[ServerKind::InOffice, ServerKind::Public])
    };
    let server = Server { kind, pass_lifetime_s: rng.chance(100).then(|| rng.pick(&[60, 600])) };
    let loss_permille =
        if rng.chance(if focus == Focus::Mesh { 330 } else { 100 }) { rng.pick(&[10, 30]) } else { 0 };

    let plan =
        Plan { seed, server, loss_permille, groups: Vec::new(), programs: Vec::new(), faults: Vec::new() };
    let mut generator = Generator { rng, plan };
    match focus {
        Focus::Mesh => generator.mesh(),
        Focus::Memory => generator.memory(),
        Focus::Hub => generator.hub(),
    }
    generator.plan
}

struct Generator {
    rng: SeededRng,
    plan: Plan,
}

impl Generator {
    fn mesh(&mut self) {
        let has_containers = self.rng.chance(300);
        let has_slow_links = self.rng.chance(300);
        let has_slow_hosts = self.rng.chance(200);
        let groups = self.rng.pick(&[2, 2, 2, 3]);

        for _ in 0..groups {
            let nat = self.nat();
            let rng = &mut self.rng;
            let mut group = Group {
                nodes: rng.pick(&[1, 1, 1, 2]),
                nat,
                one_way_ms: rng.pick(&[2, 10, 10, 20, 70]),
                ..Group::PLAIN
            };

            if has_containers {
                group.container = rng.pick(&[
                    Container::None,
                    Container::Unpublished,
                    Container::Published,
                    Container::FirstOnly,
                ]);
            }
            if has_slow_links {
                group.kbit_per_s = rng.pick(&[500, 2_000, 20_000]);
                group.buffer_ms = rng.pick(&[30, 100, 500]);
            }
            if has_slow_hosts {
                group.step_us = rng.pick(&[20, 100, 500]);
            }
            self.plan.groups.push(group);
        }

        for _ in 0..self.rng.pick(&[1, 1, 2, 3]) {
            let from = self.rng.below(groups) as usize;
            let to = self.rng.below(groups) as usize;
            let is_alone = to == from && self.plan.groups[from].nodes == 1;
            self.add_program(from, if is_alone { usize::from(from == 0) } else { to }, 100);
        }
        for _ in 0..self.rng.pick(&[0, 1, 1, 2, 2, 3, 5]) {
            self.add_any_fault();
        }
    }

    fn memory(&mut self) {
        let receiver = Group {
            nat: self.cone_nat(),
            receive_budget_mib: self.rng.pick(&[1, 1, 2, 8, 8]),
            ..Group::PLAIN
        };
        self.plan.groups.push(receiver);
        self.add_crowd(&[1, 1, 2, 6, 12, 12]);

        for _ in 0..self.rng.pick(&[1, 1, 1, 2]) {
            self.add_program(1, 0, 1_000);
        }
        if self.rng.chance(300) {
            self.add_any_fault();
        }
    }

    fn hub(&mut self) {
        let lacks_udp = self.plan.has_relay() && self.rng.chance(700);
        let nat = if lacks_udp { Nat::UdpBlocked } else { self.cone_nat() };
        self.plan.groups.push(Group { nat, ..Group::PLAIN });
        self.add_crowd(&[20, 40, 40, 40, 60, 100]);

        let peers = self.plan.groups[1].nodes as u64;
        let has_slow_link = self.rng.chance(300);
        if has_slow_link {
            self.plan.groups[0].kbit_per_s = peers * self.rng.pick(&[5, 5, 15, 50]);
            self.plan.groups[0].buffer_ms = 100;
        } else {
            self.plan.groups[0].step_us = self.rng.pick(&[2_000, 20_000, 120_000, 240_000, 240_000]) / peers;
        }
        // For UDP, the budget also stands in for quinn's time limit, which does not depend on the peers.
        if lacks_udp && !has_slow_link {
            self.plan.groups[0].poll_budget = self.rng.pick(&[4, 8, 16, MAX_POLL_BUDGET]);
        }
        self.add_program(1, 0, if has_slow_link { 700 } else { 50 });

        match self.rng.below(10) {
            _ if has_slow_link && self.rng.chance(500) => {}
            0..7 => {
                let at_ms = self.plan.programs[0].at_ms + self.rng.below(40_000);
                let for_ms = 2_000 + self.rng.below(23_000);
                self.plan.faults.push(Fault { at_ms, for_ms, kind: FaultKind::Frozen(0) });
            }
            _ => self.add_any_fault(),
        }
    }

    /// Adds a group that stands for many separate sites, so it never runs out of bandwidth or ports.
    fn add_crowd(&mut self, sizes: &[usize]) {
        let crowd = Group {
            nodes: self.rng.pick(sizes),
            nat: self.cone_nat(),
            kbit_per_s: 1_000_000,
            ..Group::PLAIN
        };
        self.plan.groups.push(crowd);
    }

    /// Chooses the NAT of the next group.
    fn nat(&mut self) -> Nat {
        let usable = &Nat::ALL[..Nat::ALL.len() - 1];
        if self.is_next_group_office() || self.rng.chance(600) {
            self.cone_nat()
        } else {
            self.rng.pick(usable)
        }
    }

    /// Chooses a NAT for the next group that needs no port guessing.
    fn cone_nat(&mut self) -> Nat {
        if self.is_next_group_office() {
            Nat::PortRestricted
        } else if self.plan.has_relay() && self.rng.chance(300) {
            Nat::UdpBlocked
        } else {
            self.rng.pick(&CONE_NATS)
        }
    }

    fn is_next_group_office(&self) -> bool {
        self.plan.groups.is_empty() && self.plan.server.kind == ServerKind::InOffice
    }

    fn add_program(&mut self, from: GroupIndex, to: GroupIndex, upload_permille: u64) {
        let groups = &self.plan.groups;
        let nodes = groups[from].nodes as u64;
        let kbit_per_s = groups[from].kbit_per_s.min(groups[to].kbit_per_s);
        let max_len = MAX_BYTES.min(MAX_TRANSFER_S * kbit_per_s * 125) / nodes;

        let rng = &mut self.rng;
        let every_ms =
            rng.pick(&[50, 300, 1_000, 1_000, 5_000, 20_000]).max(1_000 * nodes / MAX_MESSAGE_RATE);
        let kind = match rng.below(10) {
            _ if rng.chance(upload_permille) => ProgramKind::Upload(upload(rng, max_len)),
            0 => ProgramKind::Datagrams { every_ms },
            1 => ProgramKind::Farewell { len: rng.pick(&[100, 300_000]).min(max_len / 4) as usize },
            2 | 3 if nodes <= 2 => {
                ProgramKind::Room { every_ms: every_ms.max(1_000), stagger_ms: rng.pick(&[0, 1_000, 4_000]) }
            }
            _ => ProgramKind::Echo { len: rng.pick(&[20, 1_000, 1_000, 8_000]), every_ms },
        };

        let at_ms = self.time();
        self.plan.programs.push(Program { at_ms, from, to, kind });
    }

    fn add_any_fault(&mut self) {
        // Most faults hit a group that a program uses.
        let program = self.rng.pick(&self.plan.programs);
        let any = self.rng.below(self.plan.groups.len() as u64) as usize;
        let group = self.rng.pick(&[program.to, program.to, program.from, any]);

        let mut kinds = vec![
            FaultKind::NatRestarted(group),
            FaultKind::NewLocalAddress(group),
            FaultKind::NodeKilled(group),
            FaultKind::NodeStopped(group),
            FaultKind::ServerKilled,
            FaultKind::ServerStopped,
        ];
        kinds.extend(
            [FaultKind::UdpBlocked(group), FaultKind::Outage(group), FaultKind::Frozen(group)].repeat(2),
        );
        kinds.extend([FaultKind::LargePacketsDropped(group); 2]);
        // The checks of a crowd would fill a throttled link by themselves.
        if self.plan.node_count() <= 3 {
            kinds.extend([FaultKind::Throttled(group); 2]);
        }
        match self.plan.server.kind {
            ServerKind::InOffice => kinds.extend([FaultKind::SeedMissing; 4]),
            ServerKind::Public => kinds.extend([FaultKind::ServerOutage, FaultKind::ServerFrozen]),
            ServerKind::PublicWithRelay => {
                kinds.extend([FaultKind::ServerOutage, FaultKind::ServerFrozen, FaultKind::RelayDisabled]);
            }
        }
        if group != 0 || self.plan.server.kind != ServerKind::InOffice {
            kinds.push(FaultKind::NewPublicAddress(group));
        }

        let kind = self.rng.pick(&kinds);
        let at_ms = if kind == FaultKind::SeedMissing && self.rng.chance(700) { 0 } else { self.time() + 1 };
        let for_ms = self.rng.pick(&[500, 2_000, 6_000, 12_000, 25_000, 25_000, 60_000]);
        let for_ms = if kind.is_instant() { 0 } else { for_ms + self.rng.below(for_ms / 4) };
        self.plan.faults.push(Fault { at_ms, for_ms, kind });
    }

    /// Chooses a time. It often follows closely on another event, because that is where bugs are.
    fn time(&mut self) -> u64 {
        let starts = self.plan.programs.iter().map(|program| program.at_ms);
        let edges = self.plan.faults.iter().flat_map(|fault| [fault.at_ms, fault.at_ms + fault.for_ms]);
        let others: Vec<u64> = starts.chain(edges).collect();

        if others.is_empty() {
            return self.rng.pick(&[0, 3_000, 20_000]);
        }
        let max_delay = self.rng.pick(&[200, 3_000, 30_000, 30_000]);
        self.rng.pick(&others) + self.rng.below(max_delay)
    }
}

fn upload(rng: &mut SeededRng, max_len: u64) -> Upload {
    let streams = rng.pick(&[1, 1, 2, 4, 8]);
    let warm_up_len = rng.pick(&[0, 500_000]).min(max_len / 2);

    Upload {
        warm_up_len: warm_up_len as usize,
        streams: streams as usize,
        len: rng
            .pick(&[10_000, 700_000, 700_000, 3_000_000, 3_000_000])
            .min((max_len - warm_up_len) / streams) as usize,
        stagger_ms: rng.pick(&[0, 2_000]),
        pause_ms: if rng.chance(250) { 0 } else { rng.below(100_000) },
        order: rng.pick(&[
            ReadOrder::Concurrently,
            ReadOrder::InTurn,
            ReadOrder::LastFirst,
            ReadOrder::Never,
        ]),
    }
}
