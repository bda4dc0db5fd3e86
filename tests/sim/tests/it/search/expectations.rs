//! Decides what the world excuses. Everything here follows from the plan and from the times at
//! which processes were running.

use std::ops::Range;
use std::time::Duration;

use meetpoint::CloseReason;
use meetpoint_proto::{Filtering, Mapping};
use meetpoint_sim::middlebox::MiddleboxKind;
use meetpoint_sim::nats::Nat;
use meetpoint_sim::oracle;

use super::plan::{
    Container, Fault, FaultKind, Group, MAX_SMALL_GROUP, NodeIndex, Plan, Program, ProgramKind, ServerKind,
};

/// G2: a connection waits this long for a path.
const PATH_LOSS_TIMEOUT: Duration = Duration::from_secs(40);
/// G3: data flows again within this time after a path has become available.
const RECOVERY_TIME: Duration = Duration::from_secs(5);
/// G4: a connection moves to a better path within this time.
pub(super) const IMPROVEMENT_TIME: Duration = Duration::from_secs(30);
/// How long an idle node may need to return after a fault: a keepalive, and a whole backoff.
pub(super) const RETURN_TIME: Duration = Duration::from_secs(75);
/// The longest time between two keepalives of an idle path.
const MAX_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(25);
/// How long a hub is busy after all of its peers have connected concurrently.
const RUSH_TIME: Duration = Duration::from_secs(15);
/// A node has passed its first check if it has been undisturbed for this long.
const FIRST_CHECK_TIME: Duration = Duration::from_secs(20);

/// The size of a full packet.
const PACKET_KBIT: u64 = 10;

type Span = Range<Duration>;

/// The facts about a node and a peer.
pub(super) struct Pair<'a> {
    pub(super) plan: &'a Plan,
    pub(super) nodes: [NodeIndex; 2],
    /// The times at which one of the two nodes was not running.
    pub(super) downtime: Vec<Span>,
}

impl Pair<'_> {
    fn groups(&self) -> [Group; 2] {
        self.nodes.map(|node| self.plan.settings_of(node))
    }

    fn is_on_one_site(&self) -> bool {
        self.plan.group_of(self.nodes[0]) == self.plan.group_of(self.nodes[1])
    }

    /// Returns whether the nodes must find a direct path in a healthy world.
    pub(super) fn must_be_direct(&self) -> bool {
        let [a, b] = self.groups();
        if self.is_on_one_site() {
            // A container only learns its host's address from a server on the same site.
            let knows_host =
                self.plan.server.kind == ServerKind::InOffice && self.plan.group_of(self.nodes[0]) == 0;
            let is_on_lan = |group: Group| {
                group.container == Container::None || (group.container == Container::Published && knows_host)
            };
            return is_on_lan(a) || is_on_lan(b);
        }

        let has_unknown_port = self.nodes.iter().any(|node| has_unknown_port(self.plan, *node));
        let may_lack_ports = self.nodes.iter().any(|node| may_lack_ports(self.plan, *node));
        !a.nat.is_blocked()
            && !b.nat.is_blocked()
            && !has_unknown_port
            && !may_lack_ports
            && oracle::direct(middlebox(a), middlebox(b))
    }

    /// G4: returns whether a connection must be direct some time after the last fault.
    pub(super) fn must_end_up_direct(&self) -> bool {
        // Known fault: if a packet arrives too early, Linux moves the mapping to another port, and
        // each further attempt keeps it there. Only the first attempt avoids that reliably.
        let may_be_moved = self.has_moving_port() && self.faults().next().is_some();

        self.must_be_direct() && !may_be_moved
    }

    fn has_moving_port(&self) -> bool {
        let moves =
            |group: &Group| group.nat == Nat::EarlyInbound || group.container == Container::Unpublished;
        self.groups().iter().any(moves)
    }

    /// Returns whether the nodes must find some path in a healthy world.
    pub(super) fn must_connect(&self) -> bool {
        self.plan.has_relay() || self.must_be_direct()
    }

    /// Returns whether the time bounds of the guarantees apply. They assume short round trips and
    /// spare capacity.
    pub(super) fn is_unhurried(&self) -> bool {
        self.has_good_network() && self.has_capacity()
    }

    fn has_good_network(&self) -> bool {
        // Among the many requests of a crowd, some would be lost several times in a row.
        let max_loss_permille = if self.is_in_crowd() { 0 } else { 10 };

        self.plan.loss_permille <= max_loss_permille
            && self.groups().iter().all(|group| group.one_way_ms <= 25)
    }

    fn has_capacity(&self) -> bool {
        self.nodes.iter().all(|node| has_capacity(self.plan, *node))
    }

    /// Returns whether anything that concerns the nodes has happened shortly before or during a span.
    pub(super) fn is_disturbed(&self, span: &Span) -> bool {
        let faults = self.faults().map(Fault::span);
        faults.chain(self.downtime.iter().cloned()).any(|other| overlaps(&other, RETURN_TIME, span))
    }

    /// Returns whether a node may lack its session although the server is running.
    pub(super) fn may_be_offline(&self, span: &Span) -> bool {
        let needs_relay = self.groups().iter().any(|group| group.nat.is_blocked());
        let faults = self.faults().filter(|fault| {
            let is_rejected = self.expels(fault) || (needs_relay && fault.kind == FaultKind::RelayDisabled);
            fault.kind.group().is_some() || is_rejected
        });
        let mut spans =
            faults.map(Fault::span).chain(self.downtime.iter().filter(|down| !down.start.is_zero()).cloned());

        !self.is_unhurried() || spans.any(|other| overlaps(&other, RETURN_TIME, span))
    }

    /// Returns whether a call may fail with a transient error.
    pub(super) fn may_fail(&self, span: &Span) -> bool {
        !self.must_connect()
            || self.is_disturbed(span)
            || !self.has_capacity()
            || self.plan.loss_permille > 10
    }

    /// Returns whether one of the nodes was stopped during `span`.
    pub(super) fn has_restarted(&self, span: &Span) -> bool {
        self.downtime
            .iter()
            .any(|down| span.start < down.end && down.start <= span.end && !down.start.is_zero())
    }

    /// G2: returns whether a connection that was open during `span` may close at its end.
    pub(super) fn may_close(&self, span: &Span, reason: &CloseReason) -> bool {
        let is_expelled =
            self.faults().any(|fault| self.expels(fault) && overlaps(&fault.span(), RETURN_TIME, span));
        if self.has_restarted(span) || is_expelled || !self.must_connect() {
            return true;
        }

        match reason {
            CloseReason::AccessExpired | CloseReason::PeerPassExpired => {
                self.plan.server.pass_lifetime_s.is_some() && self.is_disturbed(span)
            }
            CloseReason::PathLost | CloseReason::PeerLeft | CloseReason::TimedOut | CloseReason::Reset => {
                let has_lost_access = self.plan.server.pass_lifetime_s.is_some() && self.is_disturbed(span);
                let slack = if self.has_good_network() { self.rush_time() } else { RUSH_TIME };
                let is_long = |cut: &Span| {
                    cut.end - cut.start + slack >= PATH_LOSS_TIMEOUT && overlaps(cut, RETURN_TIME, span)
                };
                has_lost_access || self.may_collapse() || self.interruptions(span.start).iter().any(is_long)
            }
            _ => false,
        }
    }

    /// Returns how long connecting may take, if the relay was available through all faults.
    pub(super) fn connect_timeout(&self) -> Option<Duration> {
        let has_fallback = |fault: &Fault| {
            matches!(fault.kind, FaultKind::UdpBlocked(_) | FaultKind::LargePacketsDropped(_))
                && fault.span().start >= RECOVERY_TIME
        };
        let is_always_reachable = self.plan.has_relay()
            && self.faults().all(has_fallback)
            && !self.has_restarted(&(Duration::ZERO..Duration::MAX));

        (is_always_reachable && self.is_unhurried()).then(|| 3 * RECOVERY_TIME + self.rush_time())
    }

    /// G3: returns by when a response must arrive on a connection that was opened at `opened`.
    pub(super) fn response_deadline(&self, opened: Duration, sent: Duration) -> Duration {
        // G3 is about interruptions, and not about a crowd that connects concurrently.
        let rush_time = self.rush_time();
        let mut deadline = sent.max(opened + rush_time) + RECOVERY_TIME;

        for cut in self.interruptions(opened) {
            if cut.start <= deadline {
                let rush_left = (opened + rush_time).saturating_sub(cut.start).min(rush_time);
                deadline = deadline.max(cut.end + rush_left);
            }
        }
        deadline + self.known_delay(sent)
    }

    /// G3: returns how much longer a response may take on a path that counts as idle. If the peer's
    /// address has changed without its knowledge, only its next keepalive reveals that.
    pub(super) fn idle_delay(&self, sent: Duration) -> Duration {
        let span = sent..sent + RECOVERY_TIME;
        let has_moved =
            |fault: &Fault| fault.kind.is_instant() && overlaps(&fault.span(), MAX_KEEPALIVE_INTERVAL, &span);

        let mut faults = self.faults().filter(|fault| concerns(self.plan, fault, self.nodes[1]));
        if faults.any(has_moved) { MAX_KEEPALIVE_INTERVAL } else { Duration::ZERO }
    }

    /// Known fault: returns whether a hub may lose paths because it is short of bandwidth, or because
    /// it has no CPU time to catch up after a fault.
    fn may_collapse(&self) -> bool {
        let is_cpu_bound = self.nodes.iter().any(|node| is_cpu_bound(self.plan, *node));
        is_starved(self.plan) || (self.is_in_crowd() && is_cpu_bound && self.faults().next().is_some())
    }

    fn rush_time(&self) -> Duration {
        if self.is_in_crowd() { RUSH_TIME } else { Duration::ZERO }
    }

    fn is_in_crowd(&self) -> bool {
        self.groups().iter().any(|group| group.nodes > MAX_SMALL_GROUP)
    }

    /// Returns by how much a known fault may exceed the time bound of G3.
    fn known_delay(&self, sent: Duration) -> Duration {
        let recent =
            self.faults().filter(|fault| overlaps(&fault.span(), RETURN_TIME, &(sent..sent + RECOVERY_TIME)));
        let (instant, lasting): (Vec<&Fault>, Vec<&Fault>) =
            recent.partition(|fault| fault.kind.is_instant());

        // Known fault: a busy hub that has stalled works through its peers' checks before their data.
        let is_busy = |node| 2 * round_cost_us(self.plan, node) > max_round_cost_us(self.plan, node);
        if self.is_in_crowd() && self.nodes.into_iter().any(is_busy) {
            return 2 * RECOVERY_TIME;
        }

        // If a node has a new address and nothing reaches it, only its own next check can reveal
        // that.
        let needs_two_steps = !instant.is_empty() && instant.len() + lasting.len() > 1;

        // Known fault: behind a NAT that moves its ports, the first attempt to restore a path can fail.
        let has_fault = !instant.is_empty() || !lasting.is_empty();
        let needs_two_attempts = self.has_moving_port() && has_fault && !self.plan.has_relay();

        // Known fault: each path is tested for dropped large packets in turn, and loss delays that.
        let needs_two_tests = self.plan.loss_permille > 0
            && lasting.iter().any(|fault| matches!(fault.kind, FaultKind::LargePacketsDropped(_)));
        if needs_two_steps || needs_two_attempts || needs_two_tests { RECOVERY_TIME } else { Duration::ZERO }
    }

    /// Returns the times at which a connection may carry no data, including the time to recover.
    fn interruptions(&self, opened: Duration) -> Vec<Span> {
        let own = self.faults().filter(|fault| fault.kind.group().is_some());
        let unsettled: Vec<Span> = own.map(Fault::span).chain([opened..opened]).collect();

        let cut = |fault: &Fault| match fault.kind {
            // The connection falls back to the relay.
            FaultKind::UdpBlocked(_) | FaultKind::LargePacketsDropped(_) if self.plan.has_relay() => {
                Some(fault.span().start..fault.span().start)
            }
            // Data keeps flowing. However, a slow link delays the recovery from any other fault.
            FaultKind::Throttled(_) if self.faults().count() == 1 => None,
            // A direct path that has settled does not depend on the server.
            kind if kind.group().is_none() && self.must_be_direct() && !self.expels(fault) => unsettled
                .iter()
                .any(|other| overlaps(other, IMPROVEMENT_TIME, &fault.span()))
                .then(|| fault.span()),
            _ => Some(fault.span()),
        };
        let mut cuts: Vec<Span> = self.faults().filter_map(cut).collect();
        cuts.sort_by_key(|cut| cut.start);

        let mut merged: Vec<Span> = Vec::new();
        for cut in cuts {
            let end = cut.end + RECOVERY_TIME;
            match merged.last_mut() {
                Some(last) if cut.start <= last.end => last.end = last.end.max(end),
                _ => merged.push(cut.start..end),
            }
        }
        merged
    }

    /// Returns whether a fault makes the cluster reject one of the nodes.
    fn expels(&self, fault: &Fault) -> bool {
        fault.kind == FaultKind::SeedMissing && self.nodes.iter().any(|node| self.plan.group_of(*node) != 0)
    }

    fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.plan
            .faults
            .iter()
            .filter(|fault| self.nodes.iter().any(|node| concerns(self.plan, fault, *node)))
    }
}

/// Returns whether a node that has run during `span` may still be failing its first check. Only
/// then may the server's rejection end it.
pub(super) fn may_fail_first_check(plan: &Plan, node: NodeIndex, span: &Span) -> bool {
    if may_lack_ports(plan, node) && !span.start.is_zero() {
        return true;
    }

    let faults = plan.faults.iter().filter(|fault| concerns(plan, fault, node));
    let mut spans: Vec<Span> = faults.map(Fault::span).filter(|fault| fault.start <= span.end).collect();
    spans.sort_by_key(|fault| fault.start);

    let mut healthy_since = span.start;
    for fault in &spans {
        if healthy_since + FIRST_CHECK_TIME <= fault.start {
            return false;
        }
        healthy_since = healthy_since.max(fault.end);
    }
    spans.iter().any(|fault| overlaps(fault, FIRST_CHECK_TIME, &(span.end..span.end)))
}

/// Known fault: returns whether a hub's link is so slow that the checks of its peers can fill it.
/// New attempts can then fail repeatedly, data can stall, and some connections lose their path.
pub(super) fn is_starved(plan: &Plan) -> bool {
    plan.groups.iter().any(|group| group.kbit_per_s < 10 * plan.node_count() as u64)
}

/// Known fault: returns whether guessing may have used up the ports of a node's NAT. This leaves none
/// for a node that restarts, or for its next peer.
pub(super) fn may_lack_ports(plan: &Plan, node: NodeIndex) -> bool {
    let restarts = |program: &Program| matches!(program.kind, ProgramKind::Farewell { .. });
    let needs_more = plan.node_count() > 2 || !plan.faults.is_empty() || plan.programs.iter().any(restarts);

    plan.settings_of(node).nat == Nat::BlockOnce && needs_more
}

/// Returns the number of packets per second that the programs want a node to handle.
fn packets_per_s(plan: &Plan, node: NodeIndex) -> u64 {
    let index = plan.group_of(node);
    let programs = plan.programs.iter().filter(|program| program.from == index || program.to == index);

    let packets_per_s = |program: &Program| match program.kind {
        ProgramKind::Upload(_) | ProgramKind::Farewell { .. } => plan.groups[index].kbit_per_s / PACKET_KBIT,
        ProgramKind::Echo { len, every_ms } => {
            1_000 * (len.div_ceil(1_100) * plan.groups[program.from].nodes) as u64 / every_ms
        }
        ProgramKind::Datagrams { .. } | ProgramKind::Room { .. } => 0,
    };
    programs.map(packets_per_s).sum()
}

/// Returns whether the programs use most of a node's CPU time. Each packet takes several steps.
fn is_cpu_bound(plan: &Plan, node: NodeIndex) -> bool {
    packets_per_s(plan, node) * plan.settings_of(node).step_us > 60_000
}

/// Returns whether a node's link and machine have room to spare, whatever the programs do.
fn has_capacity(plan: &Plan, node: NodeIndex) -> bool {
    let group = plan.settings_of(node);
    let peers = peer_count(plan, node);
    let packets_per_s = packets_per_s(plan, node);

    let has_cpu = round_cost_us(plan, node) <= max_round_cost_us(plan, node) && !is_cpu_bound(plan, node);
    let has_link = group.kbit_per_s >= (4 * PACKET_KBIT * packets_per_s + 150 * peers).max(2_000);

    // The server paces the introductions of a hub that has to find all of its peers again.
    let keeps_paths = |fault: &Fault| matches!(fault.kind, FaultKind::Frozen(_)) && fault.for_ms < 25_000;
    let stalls_once = plan.faults.len() <= 1 && plan.faults.iter().all(keeps_paths);

    let is_throttled =
        plan.faults.iter().any(|fault| fault.kind == FaultKind::Throttled(plan.group_of(node)));

    has_cpu && has_link && !is_throttled && (peers <= MAX_SMALL_GROUP as u64 || stalls_once)
}

fn peer_count(plan: &Plan, node: NodeIndex) -> u64 {
    let index = plan.group_of(node);
    let served = plan.programs.iter().filter(|program| program.to == index);
    let involved = plan.programs.iter().filter(|program| program.from == index || program.to == index);

    served.map(|program| plan.groups[program.from].nodes).sum::<usize>().max(involved.count()) as u64
}

/// Returns the CPU time that a node needs to take one step for each of its peers.
fn round_cost_us(plan: &Plan, node: NodeIndex) -> u64 {
    peer_count(plan, node) * plan.settings_of(node).step_us
}

/// Each peer sends checks after an interruption. A stream carries many of them in one read.
fn max_round_cost_us(plan: &Plan, node: NodeIndex) -> u64 {
    if plan.settings_of(node).nat.is_blocked() { 240_000 } else { 20_000 }
}

/// Returns whether a node is behind the server's own NAT, and that NAT may not preserve its port.
/// The server cannot observe such a mapping, so it has to presume the port.
fn has_unknown_port(plan: &Plan, node: NodeIndex) -> bool {
    let office = plan.groups[0];
    let shares_port = office.container == Container::Published && office.nodes > 1;
    let changes_port =
        |fault: &Fault| matches!(fault.kind, FaultKind::NatRestarted(0) | FaultKind::NewLocalAddress(0));

    plan.server.kind == ServerKind::InOffice
        && plan.group_of(node) == 0
        && (shares_port || plan.faults.iter().any(changes_port))
}

fn concerns(plan: &Plan, fault: &Fault, node: NodeIndex) -> bool {
    let Some(group) = fault.kind.group() else { return true };

    match fault.kind {
        FaultKind::NewLocalAddress(_)
        | FaultKind::Frozen(_)
        | FaultKind::NodeKilled(_)
        | FaultKind::NodeStopped(_) => node == plan.first_of(group),
        _ => plan.group_of(node) == group,
    }
}

/// Returns whether `earlier`, including an aftermath of this length, overlaps with `span`.
fn overlaps(earlier: &Span, aftermath: Duration, span: &Span) -> bool {
    earlier.start <= span.end && span.start <= earlier.end.saturating_add(aftermath)
}

/// Returns the combined behaviour of a group's middleboxes and its containers.
fn middlebox(group: Group) -> MiddleboxKind {
    let outer = group.nat.kind();
    if group.container != Container::Unpublished {
        return outer;
    }

    let mapping = if group.nat == Nat::Open { Mapping::EndpointIndependent } else { outer.mapping };
    MiddleboxKind { mapping, filtering: Filtering::AddressAndPortDependent, ..outer }
}
