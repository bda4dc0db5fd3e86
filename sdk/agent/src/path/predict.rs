//! Applies a hole punching plan to a single connection attempt.
//!
//! The plan determines which candidates are checked, which node sends first, and which ports are
//! guessed.

use meetpoint_proto::wire::{Candidate, CandidateKind};
use meetpoint_proto::{Allocator, NatBehavior, addr};
use web_time::{Duration, Instant};

use super::context::Context;
use super::guesses::{Guesses, Setting, guessed_after};
use super::plan::{GUESSED_PORTS, Plan, plan};
use super::punch::{MAX_CANDIDATES, Punch};
use super::{PathAgent, TicketParams};
use crate::api::CandidatePair;

/// How much later than its opener a check leaves if nothing but a direct check can tell that the peer has opened its NAT too: as
/// much as two introductions that left together may arrive apart.
const CHECK_DELAY: Duration = Duration::from_millis(20);
/// How much later than its opener a check leaves if the peer can be heard by a relay, or sends by itself, and has not been heard.
const UNHEARD_CHECK_DELAY: Duration = Duration::from_millis(300);
/// How much later than the peer's first check an opener leaves. Without a router between the two NATs it reaches the peer's.
const OPENER_DELAY: Duration = Duration::from_millis(10);
/// How long the peer may take for its guesses. An early packet from this side would move them to other ports.
const GUESSING_TIME: Duration = Duration::from_millis(1_800);
/// How long a ticket that can't succeed lasts: behaviours are claims, and a few checks cost little.
const HOPELESS_TICKET_LIFETIME: Duration = Duration::from_millis(800);
/// The private addresses beyond a router that are checked. They may belong to other machines here, and a peer names its best ones first.
const MAX_ROUTED_CANDIDATES: usize = 3;

impl PathAgent {
    /// The candidates that may be checked from the main socket.
    pub(super) fn usable_candidates(cx: &mut Context<'_>, introduced: &TicketParams) -> Vec<CandidatePair> {
        let mut usable = Vec::new();
        let mut routed = 0;
        for candidate in introduced.candidates.iter().take(MAX_CANDIDATES) {
            let to = addr::unmap(candidate.addr);
            let is_routed = cx.network.is_routed_private(to.ip());
            routed += usize::from(is_routed);
            if !cx.network.may_probe(to) || (is_routed && routed > MAX_ROUTED_CANDIDATES) {
                cx.counters.candidates_refused += 1;
            } else if !usable.contains(&CandidatePair::main(to)) {
                usable.push(CandidatePair::main(to));
            }
        }
        usable
    }

    /// Where no data waits, leaves out the private addresses that have led nowhere before, if the peer has a public one.
    pub(super) fn skip_failed_private(&mut self, candidates: &mut Vec<CandidatePair>, is_path_idle: bool) {
        let private =
            candidates.iter().map(|pair| pair.remote).filter(|remote| !addr::is_public(remote.ip()));
        let tried = std::mem::replace(&mut self.tried_private, private.collect());
        if is_path_idle && self.tried_private.len() < candidates.len() {
            candidates.retain(|pair| !tried.contains(&pair.remote) || self.pairs.is_valid(*pair));
        }
    }

    /// Decides how a ticket is carried out.
    pub(super) fn make_plan(
        &mut self,
        cx: &mut Context<'_>,
        punch: &mut Punch,
        start: Instant,
        introduced: &TicketParams,
    ) {
        let TicketParams { own, peer, candidates, .. } = introduced;
        punch.plan = plan(own.as_ref(), peer.as_ref());
        let is_local = |candidate: &Candidate| {
            candidate.kind == CandidateKind::Host && !cx.network.is_routed_private(candidate.addr.ip())
        };
        let has_neighbours = candidates.iter().any(is_local);
        let has_forwarded_port = candidates.iter().any(|candidate| candidate.kind == CandidateKind::Mapped);
        if matches!(punch.plan, Plan::Relay(_)) && !has_neighbours && !has_forwarded_port {
            // Where there is a relay the two meet there under this ticket.
            if !cx.allocations.can_relay() {
                punch.end_early(start + HOPELESS_TICKET_LIFETIME);
            }
            let direct = candidates.iter().filter(|candidate| candidate.kind != CandidateKind::Relay);
            let pairs: Vec<CandidatePair> =
                direct.map(|candidate| CandidatePair::main(addr::unmap(candidate.addr))).collect();
            // Plans are about IPv4, whose NATs they know.
            if pairs.iter().all(|pair| pair.remote.is_ipv4()) {
                punch.mark_relay_only(&pairs);
            }
        }
        if lacks_udp(introduced) && !has_neighbours {
            punch.expects_relay = true;
        }

        let counts = |behavior: NatBehavior| matches!(behavior.allocator, Some(Allocator::Sequential { .. }));
        punch.has_sequential_ports = own.is_some_and(counts);
        open_nats(cx, punch, start, introduced);
        self.queue_guesses(cx, punch, start, introduced);
    }

    /// Prepares the port guesses that the plan requires, for [`Self::start_guesses`] to start.
    fn queue_guesses(
        &self,
        cx: &mut Context<'_>,
        punch: &mut Punch,
        start: Instant,
        introduced: &TicketParams,
    ) {
        let (Some(own), Some(peer)) = (&introduced.own, &introduced.peer) else { return };
        if matches!(punch.plan, Plan::Checks | Plan::Relay(_)) {
            return;
        }

        let observed = introduced.candidates.iter().find(|candidate| {
            let is_observed = candidate.kind == CandidateKind::Srflx && candidate.addr.is_ipv4();
            is_observed && cx.network.may_probe(candidate.addr)
        });
        let Some(observed) = observed.map(|candidate| candidate.addr) else { return };
        // A window counts on the very address that was observed.
        let window = introduced.window.filter(|window| window.ip == observed.ip());
        let setting = Setting { own, peer, window, observed };

        // Other ports are more promising, but the previous ones are better than waiting for room.
        let is_continuation = self.tickets.values().any(Punch::is_guessing);
        if !is_continuation && cx.budget.guesses.has_room(start, GUESSED_PORTS.into()) {
            cx.budget.history.discard_seed(self.peer);
        }

        let seed = cx.budget.history.seed(self.peer, cx.rng);
        let mut guesses = Guesses::new(punch.plan, &setting, start, seed);

        // After an early packet, the peer may send its guesses from another port than the observed
        // one. It advertises that port as its last mapped candidate.
        let mut mapped =
            introduced.candidates.iter().filter(|candidate| candidate.kind == CandidateKind::Mapped);
        if matches!(punch.plan, Plan::Spread { .. })
            && is_confused(Some(peer))
            && let Some(moved) = mapped.rfind(|candidate| candidate.addr.ip() == observed.ip())
        {
            guesses = guesses.map(|guesses| guesses.with_second_port(moved.addr.port()));
        }

        punch.queued_guesses = guesses.map(|guesses| (punch.introduced, guesses));
    }
}

/// Returns whether one of the nodes cannot reach the server over UDP. Its peer is then unlikely to
/// be reachable either, and the node requests an upgrade itself as soon as its UDP works again.
fn lacks_udp(introduced: &TicketParams) -> bool {
    [introduced.own, introduced.peer].iter().flatten().any(|behavior| behavior.udp_blocked)
}

/// True if early packets confuse this NAT.
fn is_confused(behavior: Option<&NatBehavior>) -> bool {
    behavior.is_some_and(|behavior| behavior.early_inbound == Some(true))
}

/// Where early packets confuse a NAT, its own side has to send first. The other side opens its NAT by packets that do not get there.
fn open_nats(cx: &Context<'_>, punch: &mut Punch, start: Instant, introduced: &TicketParams) {
    let [is_own, is_peer] =
        [&introduced.own, &introduced.peer].map(|behavior| is_confused(behavior.as_ref()));
    let pairs = nat_pairs(punch, &introduced.candidates);
    // A peer that has not measured its NAT yet may be sensitive to early packets too.
    punch.is_peer_first = is_peer || introduced.peer.is_none();
    punch.is_peer_sensitive = is_peer;
    if !is_peer {
        // The peer takes any sign of this side for a sign that its NAT is open, and checks by a relay do not wait for the start.
        if is_own && start >= punch.introduced + CHECK_DELAY {
            punch.open_first(&pairs, punch.introduced, start);
            punch.disable_early_release();
        } else if is_own {
            // An opener would delay the check, because packets to one address are paced.
            punch.add_late(punch.introduced, &pairs);
        }
        return;
    }
    // The peer was not told of an address that the server has not seen, and so sends nothing there: all packets
    // from it would be early. Once it is seen the server introduces both anew.
    let is_seen = |pair: &CandidatePair| cx.is_observed[usize::from(pair.remote.is_ipv6())];
    let (pairs, unseen): (Vec<CandidatePair>, Vec<CandidatePair>) = pairs.into_iter().partition(is_seen);
    punch.cancel_checks(&unseen);
    let has_relay = cx.allocations.can_relay();
    let (opens_at, wait) = match punch.plan {
        Plan::Spread { sockets } => (start, guessed_after(sockets) + GUESSING_TIME),
        _ if is_own => (punch.introduced, if has_relay { UNHEARD_CHECK_DELAY } else { CHECK_DELAY }),
        // The peer's packets may come early here, and need an open NAT only.
        _ => (start + if has_relay { OPENER_DELAY } else { Duration::ZERO }, UNHEARD_CHECK_DELAY),
    };
    punch.open_first(&pairs, opens_at, start + wait);
    punch.await_peer(&pairs, start + wait);
    if matches!(punch.plan, Plan::Spread { .. }) {
        punch.disable_early_release();
    }
}

/// From the main socket to the peer's NAT. A firewall of IPv6 has no ports to move.
fn nat_pairs(punch: &Punch, candidates: &[Candidate]) -> Vec<CandidatePair> {
    let is_of_nat = |candidate: &&Candidate| {
        candidate.addr.is_ipv4() && matches!(candidate.kind, CandidateKind::Srflx | CandidateKind::Mapped)
    };
    let outside = candidates.iter().filter(is_of_nat);
    let pairs = outside.map(|candidate| CandidatePair::main(addr::unmap(candidate.addr)));
    pairs.filter(|pair| punch.has_target(pair)).collect()
}
