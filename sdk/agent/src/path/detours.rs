//! Routes traffic to a peer through a third peer when that is faster than the selected candidate
//! pair.
//!
//! The route between two locations can be slow even though a third location has fast routes to
//! both. A peer at the third location, called the *carrier*, can then forward the datagrams. Each
//! such route is checked like a candidate pair, and the response returns along the same route.
//!
//! Once an indirect route has been consistently faster, traffic switches to it. A route used this
//! way is called a *detour*. The detour is abandoned as soon as it stops responding or is no longer
//! faster. Switching back costs nothing, because the selected pair is kept alive throughout.

use meetpoint_proto::{NodeId, SortedMap};
use web_time::{Duration, Instant};

use super::{Output, PathAgent, Timer};
use crate::api::{Base, CandidatePair, Path};
use crate::path::Context;
use crate::synthetic::SyntheticAddr;

/// Carriers that are measured at the same time. Others have their turn when one of these is silent.
const MAX_MEASURED_CARRIERS: usize = 3;
/// Unanswered checks in a row after which a carrier is given up for a while: most peers have no path to most others.
const MAX_UNANSWERED: u32 = 3;
/// Delay before a carrier that was given up is measured again.
const RETRY_DELAY: Duration = Duration::from_secs(300);
/// Time between two checks through a carrier.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Time between two checks of a detour that carries data, which is lost if the carrier is.
const ACTIVE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the answer to a check of a detour may take besides two round trips. Then the check is repeated.
const ANSWER_MARGIN: Duration = Duration::from_millis(100);
/// Gain for which a detour counts as quicker. A tenth of the round trip is enough too.
const CLEAR_GAIN: Duration = Duration::from_millis(5);
/// Smallest gain that counts: below it a round trip is mostly chance.
const MIN_GAIN: Duration = Duration::from_millis(1);
/// Weight of a new round trip in the smoothed one, as in RFC 6298.
const RTT_WEIGHT: u32 = 8;

/// The measurements of the route through one carrier.
#[derive(Debug)]
struct Route {
    smoothed_rtt: Option<Duration>,
    /// When the route is checked next.
    due: Instant,
    unanswered: u32,
    quicker_since: Option<Instant>,
    rests_until: Option<Instant>,
}

impl Route {
    fn new(now: Instant) -> Self {
        Self { smoothed_rtt: None, due: now, unanswered: 0, quicker_since: None, rests_until: None }
    }

    fn is_measured(&self) -> bool {
        self.rests_until.is_none()
    }
}

/// The detours to one peer, with their round trips.
#[derive(Debug, Default)]
pub(super) struct Detours {
    /// The routes, by carrier.
    routes: SortedMap<NodeId, Route>,
    taken: Option<NodeId>,
    after: Duration,
}

impl Detours {
    pub(super) fn is_empty(&self) -> bool {
        self.routes.is_empty()
    }

    /// The detour that is taken, and its usual round trip.
    fn taken(&self) -> Option<(NodeId, Duration)> {
        let carrier = self.taken?;
        Some((carrier, self.routes.get(&carrier)?.smoothed_rtt?))
    }

    /// These peers may carry, the nearest first.
    fn set_carriers(&mut self, now: Instant, carriers: &[NodeId], after: Duration) {
        self.after = after;
        self.routes.retain(|carrier, route| {
            route.rests_until = route.rests_until.filter(|until| now < *until);
            carriers.contains(carrier)
        });
        self.taken = self.taken.filter(|carrier| self.routes.contains_key(carrier));
        for carrier in carriers {
            if self.routes.values().filter(|route| route.is_measured()).count() >= MAX_MEASURED_CARRIERS {
                break;
            }
            self.routes.get_or_insert(*carrier, Route::new(now));
        }
    }

    /// When the next check is due.
    fn next(&self) -> Option<Instant> {
        self.routes.values().filter(|route| route.is_measured()).map(|route| route.due).min()
    }

    /// The carriers to check now.
    fn due(&mut self, now: Instant) -> Vec<NodeId> {
        let mut due = Vec::new();
        let is_due = |route: &Route| route.is_measured() && route.due <= now;
        for (carrier, route) in self.routes.iter_mut().filter(|(_, route)| is_due(route)) {
            if route.unanswered >= MAX_UNANSWERED {
                *route = Route { rests_until: Some(now + RETRY_DELAY), ..Route::new(now) };
                self.taken = self.taken.filter(|taken| taken != carrier);
                continue;
            }
            let trip = route.smoothed_rtt.filter(|_| self.taken == Some(*carrier));
            route.due = now + trip.map_or(CHECK_INTERVAL, |trip| trip * 2 + ANSWER_MARGIN);
            route.unanswered += 1;
            due.push(*carrier);
        }
        due
    }

    /// A check was answered. `own_trip` is the usual round trip on the path's own pair.
    fn answered(&mut self, now: Instant, carrier: NodeId, trip: Duration, own_trip: Duration) {
        let in_use = self.taken().map_or(own_trip, |(_, trip)| trip);
        let is_taken = self.taken == Some(carrier);
        let Some(route) = self.routes.get_mut(&carrier).filter(|route| route.is_measured()) else { return };
        let usual = route.smoothed_rtt.map_or(trip, |usual| (usual * (RTT_WEIGHT - 1) + trip) / RTT_WEIGHT);
        (route.smoothed_rtt, route.unanswered) = (Some(usual), 0);
        route.due = now + if is_taken { ACTIVE_CHECK_INTERVAL } else { CHECK_INTERVAL };
        if is_taken {
            self.taken = self.taken.filter(|_| usual < own_trip);
            return;
        }
        let is_quicker = is_worth_switching(usual, in_use) && is_worth_switching(usual, own_trip);
        route.quicker_since = route.quicker_since.or(Some(now)).filter(|_| is_quicker);
        if route.quicker_since.is_some_and(|since| now >= since + self.after) {
            route.due = now + ACTIVE_CHECK_INTERVAL;
            self.taken = Some(carrier);
            self.routes.values_mut().for_each(|route| route.quicker_since = None);
        }
    }
}

/// True if a route is quicker by so much that it should be taken, if that lasts.
pub(super) fn is_worth_switching(trip: Duration, instead_of: Duration) -> bool {
    let gain = instead_of.saturating_sub(trip);
    gain >= MIN_GAIN && gain > CLEAR_GAIN.min(instead_of / 10)
}

impl PathAgent {
    /// The path that data takes now.
    pub(super) fn path(&self) -> Option<Path> {
        let own = self.pairs.reported()?;
        let Some((carrier, rtt)) = self.detours.taken() else { return Some(own) };
        Some(Path { pair: self.pair_by(carrier), rtt, instead_of: Some(own.rtt), ..own })
    }

    fn pair_by(&self, carrier: NodeId) -> CandidatePair {
        CandidatePair { base: Base::Carrier(carrier), remote: SyntheticAddr::of(&self.peer).socket_addr() }
    }

    pub(super) fn set_carriers(
        &mut self,
        now: Instant,
        cx: &mut Context<'_>,
        carriers: &[NodeId],
        after: Duration,
    ) {
        self.detour_by(|detours| detours.set_carriers(now, carriers, after));
        self.measure_detours(now, cx);
    }

    pub(super) fn measure_detours(&mut self, now: Instant, cx: &mut Context<'_>) {
        let mut due = Vec::new();
        self.detour_by(|detours| due = detours.due(now));
        if let Some(ticket) = self.keys.proven() {
            for carrier in due {
                self.send_unpaced(now, cx, ticket, self.pair_by(carrier), None);
            }
        }
    }

    /// A check was answered that went through this peer.
    pub(super) fn on_carrier_response(&mut self, now: Instant, carrier: NodeId, trip: Duration) {
        if let Some(own_trip) = self.pairs.smoothed_rtt() {
            self.detour_by(|detours| detours.answered(now, carrier, trip, own_trip));
        }
    }

    /// Nothing comes back: the carrier may be gone.
    pub(super) fn leave_detour(&mut self) {
        self.detour_by(|detours| detours.taken = None);
    }

    /// Changes the detours, and tells if data goes elsewhere from now on.
    fn detour_by(&mut self, change: impl FnOnce(&mut Detours)) {
        let before = self.detours.taken;
        change(&mut self.detours);
        self.timers.set(Timer::Detours, self.detours.next());
        if self.detours.taken != before
            && let Some(path) = self.path()
        {
            self.push(Output::Path(Some(path)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_of_time;

    const AFTER: Duration = Duration::from_secs(60);
    const OWN: Duration = Duration::from_millis(100);

    fn peer(number: u8) -> NodeId {
        NodeId::from_bytes([number; 32])
    }

    /// Measures the routes for some seconds, and returns the one that is taken then. `trips` has the round trips by the number of
    /// the carrier.
    fn measure(
        detours: &mut Detours,
        now: &mut Instant,
        seconds: u64,
        trips: &[(u8, u64)],
    ) -> Option<NodeId> {
        let end = *now + Duration::from_secs(seconds);
        while let Some(next) = detours.next().filter(|next| *next < end) {
            *now = next.max(*now);
            for carrier in detours.due(*now) {
                let trip = trips.iter().find(|(number, _)| peer(*number) == carrier);
                if let Some((_, ms)) = trip {
                    detours.answered(*now, carrier, Duration::from_millis(*ms), OWN);
                }
            }
        }
        *now = end;
        detours.taken
    }

    #[test]
    fn detour_is_taken_once_it_was_quicker_for_long_enough() {
        for (trip_ms, expect) in [(40, true), (89, true), (94, true), (95, false), (100, false), (150, false)]
        {
            let (mut detours, mut now) = (Detours::default(), start_of_time());
            detours.set_carriers(now, &[peer(1)], AFTER);
            assert_eq!(measure(&mut detours, &mut now, 59, &[(1, trip_ms)]), None);
            let taken = measure(&mut detours, &mut now, 10, &[(1, trip_ms)]);
            assert_eq!(taken, expect.then(|| peer(1)), "{trip_ms} ms");
        }
    }

    #[test]
    fn a_detour_ends_when_it_is_silent_or_slow_or_its_carrier_gone() {
        for (carriers, trips) in
            [(vec![peer(1)], vec![]), (vec![peer(1)], vec![(1, 300)]), (vec![], vec![(1, 40)])]
        {
            let (mut detours, mut now) = (Detours::default(), start_of_time());
            detours.set_carriers(now, &[peer(1)], AFTER);
            assert!(measure(&mut detours, &mut now, 70, &[(1, 40)]).is_some());
            detours.set_carriers(now, &carriers, AFTER);
            assert_eq!(measure(&mut detours, &mut now, 20, &trips), None, "{trips:?}");
        }
    }

    #[test]
    fn much_quicker_carrier_replaces_the_current_one() {
        let (mut detours, mut now) = (Detours::default(), start_of_time());
        detours.set_carriers(now, &[peer(1), peer(2)], AFTER);
        assert_eq!(measure(&mut detours, &mut now, 70, &[(1, 60), (2, 95)]), Some(peer(1)));
        assert_eq!(measure(&mut detours, &mut now, 200, &[(1, 60), (2, 58)]), Some(peer(1)));
        assert_eq!(measure(&mut detours, &mut now, 200, &[(1, 60), (2, 20)]), Some(peer(2)));
    }

    /// Few are measured at a time, and all have their turn.
    #[test]
    fn silent_carriers_make_room_for_others() {
        let (mut detours, mut now) = (Detours::default(), start_of_time());
        let carriers: Vec<NodeId> = (1..=9).map(peer).collect();
        let mut taken = None;
        for _ in 0..20 {
            detours.set_carriers(now, &carriers, AFTER);
            assert!(detours.due(now).len() <= MAX_MEASURED_CARRIERS);
            taken = measure(&mut detours, &mut now, 10, &[(9, 40)]);
        }
        assert_eq!(taken, Some(peer(9)));
    }
}
