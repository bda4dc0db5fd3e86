//! Ranks relays on behalf of clients that do not measure relay latency themselves.

use std::time::Duration;

use meetpoint_proto::wire::RelayState;

/// A browser allocates at each relay that it is given, so it gets only the best one and a spare.
const MAX_RELAYS: usize = 2;

/// What is known of a relay, for one client.
#[derive(Clone, Copy, Default)]
pub(super) struct Rating {
    pub(super) state: RelayState,
    pub(super) is_in_region: bool,
    /// The round trip from the client's network.
    pub(super) rtt: Option<Duration>,
    pub(super) is_public: bool,
    pub(super) load_percent: u64,
}

/// The best open relays; equal ones keep their order. If none is open, a closed one is better than no call.
pub(super) fn best<T>(mut relays: Vec<(Rating, T)>) -> Vec<T> {
    let states = [RelayState::Open, RelayState::Full, RelayState::Draining, RelayState::Failing];
    let state = states.into_iter().find(|state| relays.iter().any(|(rating, _)| rating.state == *state));
    relays.retain(|(rating, _)| Some(rating.state) == state);
    relays.sort_by_key(|(rating, _)| {
        (!rating.is_in_region, rating.rtt.unwrap_or(Duration::MAX), !rating.is_public, rating.load_percent)
    });
    relays.into_iter().take(MAX_RELAYS).map(|(_, relay)| relay).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_comes_before_region_round_trip_and_load() {
        let idle = Rating { is_public: true, ..Rating::default() };
        let busy = Rating { load_percent: 50, ..idle };
        let far = Rating { rtt: Some(Duration::from_millis(90)), ..idle };
        let near = Rating { rtt: Some(Duration::from_millis(9)), ..busy };
        let named = Rating { is_in_region: true, ..busy };
        let full = Rating { state: RelayState::Full, ..named };
        let draining = Rating { state: RelayState::Draining, ..named };
        let chosen = |ratings: [Rating; 3]| best(ratings.into_iter().zip(0..3).collect());
        assert_eq!(chosen([Rating::default(), busy, idle]), [2, 1]);
        assert_eq!(chosen([idle, far, near]), [2, 1]);
        assert_eq!(chosen([far, near, named]), [2, 1]);
        assert_eq!(chosen([idle, idle, idle]), [0, 1]);
        assert_eq!(chosen([full, draining, busy]), [2]);
        assert_eq!(chosen([draining, full, draining]), [1]);
    }
}
