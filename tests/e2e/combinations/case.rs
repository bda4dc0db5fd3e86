//! Cases, their names, and the two ways to generate them: a covering array and random sequences.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::fmt;

use meetpoint_test_support::browser::Browser;
use meetpoint_test_support::rng::SeededRng;

use super::deployments::{DEPLOYMENTS, Deployment};
use super::events::{Action, EVENTS, Event};
use super::networks::{NETWORKS, Network};

const EVENTS_PER_SEQUENCE: usize = 3;

const BROWSERS: [Browser; 2] = [Browser::Chromium, Browser::Firefox];

/// About one in this many random sequences runs in a browser.
const SEQUENCES_PER_PAGE: u64 = 8;

/// The longest fault of a random sequence, in seconds.
const MAX_RANDOM_SECONDS: u64 = 70;

/// One run of the lab. Its name, `deployment/network/event+event`, describes it completely.
/// The name of a case with a page starts with `chromium:` or `firefox:`.
#[derive(Clone)]
pub(crate) struct Case {
    /// The browser in which the nodes under test run, or `None` if they are native.
    pub(crate) browser: Option<Browser>,
    pub(crate) deployment: &'static Deployment,
    pub(crate) network: &'static Network,
    pub(crate) events: Vec<Event>,
    /// The seed from which a random case was generated.
    pub(crate) seed: Option<u64>,
}

impl Case {
    /// Parses a name. Returns `None` unless all its events are possible in its deployment and network.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (browser, name) = match name.split_once(':') {
            Some((prefix, rest)) => (Some(BROWSERS.into_iter().find(|known| known.name() == prefix)?), rest),
            None => (None, name),
        };
        let (deployment, rest) = name.split_once('/')?;
        let (network, events) = rest.split_once('/')?;
        let deployment = DEPLOYMENTS.iter().find(|known| known.name == deployment)?;
        let network = NETWORKS.iter().find(|known| known.name == network)?;

        let parse_event = |name: &str| {
            let seconds = name.rsplit('-').next().and_then(|last| last.strip_suffix('s')?.parse().ok());
            possible_events(deployment, network)
                .map(|event| Event { seconds: seconds.unwrap_or(0), ..event })
                .find(|event| event.name(deployment) == name)
        };
        let events = events.split('+').map(parse_event).collect::<Option<_>>()?;
        let native = Self { browser: None, deployment, network, events, seed: None };
        match browser {
            Some(browser) => native.in_browser(browser),
            None => Some(native),
        }
    }

    pub(crate) fn random(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed);
        let deployment = rng.pick(&DEPLOYMENTS.each_ref());
        let networks: Vec<_> = NETWORKS.iter().filter(|network| deployment.supports(network)).collect();
        let network = rng.pick(&networks);
        let possible: Vec<Event> = possible_events(deployment, network).collect();

        let next_event = |_| {
            let mut event = rng.pick(&possible);
            if event.seconds > 0 {
                // Most faults are short, because that is when recoveries overlap.
                let longest = rng.pick(&[5, 20, MAX_RANDOM_SECONDS]);
                event.seconds = 1 + rng.below(longest);
            }
            event
        };
        let events = (0..EVENTS_PER_SEQUENCE).map(next_event).collect();
        let native = Self { browser: None, deployment, network, events, seed: Some(seed) };

        if rng.below(SEQUENCES_PER_PAGE) > 0 {
            return native;
        }
        native.in_browser(rng.pick(&BROWSERS)).unwrap_or(native)
    }

    /// Returns the same case with a page, if it is possible.
    fn in_browser(&self, browser: Browser) -> Option<Self> {
        // Browsers only let a page use the interface of the default route, and the nodes of a page
        // have no process of their own to freeze. A page also starts each connection on the relay.
        let is_possible = self.deployment.has_relay && !self.has(Action::Cable) && !self.has(Action::Freeze);

        is_possible.then(|| Self { browser: Some(browser), ..self.clone() })
    }

    pub(crate) fn has(&self, action: Action) -> bool {
        self.events.iter().any(|event| event.action == action)
    }

    /// The three pairs of factors that a case with one event covers.
    fn pairs(&self) -> [Pair; 3] {
        if let Some(browser) = self.browser {
            return [
                Pair::BrowserDeployment(browser.name(), self.deployment.name),
                Pair::BrowserNetwork(browser.name(), self.network.name),
                Pair::PageEvent(self.events[0]),
            ];
        }
        [
            Pair::DeploymentNetwork(self.deployment.name, self.network.name),
            Pair::DeploymentEvent(self.deployment.name, self.events[0]),
            Pair::NetworkEvent(self.network.name, self.events[0]),
        ]
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(browser) = self.browser {
            write!(f, "{}:", browser.name())?;
        }
        let events: Vec<String> = self.events.iter().map(|event| event.name(self.deployment)).collect();
        write!(f, "{}/{}/{}", self.deployment.name, self.network.name, events.join("+"))
    }
}

/// Cases with one event each, which together include each possible pair of factors.
pub(crate) fn covering_array() -> Vec<Case> {
    let candidates = all_combinations();
    let mut uses: HashMap<Pair, usize> = HashMap::new();
    let mut array = Vec::new();

    loop {
        // The greedy choice covers the most new pairs. Ties go to the pairs that were used least.
        let score = |case: &Case| {
            let counts = case.pairs().map(|pair| uses.get(&pair).copied().unwrap_or(0));
            let new_pairs = counts.iter().filter(|count| **count == 0).count();
            (new_pairs, Reverse(counts.iter().sum::<usize>()))
        };
        let best = candidates.iter().max_by_key(|case| score(case));
        let Some(best) = best.filter(|case| score(case).0 > 0) else { return array };

        for pair in best.pairs() {
            *uses.entry(pair).or_default() += 1;
        }
        array.push(best.clone());
    }
}

/// The case with this name, or else the cases of the covering array whose names contain `pattern`.
pub(crate) fn select(pattern: &str) -> Vec<Case> {
    if let Some(case) = Case::parse(pattern) {
        return vec![case];
    }

    let mut cases = covering_array();
    cases.retain(|case| case.to_string().contains(pattern));
    assert!(!cases.is_empty(), "no case matches {pattern:?}; names look like {}", Case::random(0));
    cases
}

#[derive(PartialEq, Eq, Hash)]
enum Pair {
    DeploymentNetwork(&'static str, &'static str),
    DeploymentEvent(&'static str, Event),
    NetworkEvent(&'static str, Event),
    BrowserDeployment(&'static str, &'static str),
    BrowserNetwork(&'static str, &'static str),
    PageEvent(Event),
}

fn possible_events(deployment: &Deployment, network: &Network) -> impl Iterator<Item = Event> {
    EVENTS.into_iter().filter(|event| event.is_possible(deployment, network))
}

fn all_combinations() -> Vec<Case> {
    let mut cases = Vec::new();
    for deployment in &DEPLOYMENTS {
        for network in &NETWORKS {
            for event in possible_events(deployment, network) {
                let native = Case { browser: None, deployment, network, events: vec![event], seed: None };
                cases.extend(BROWSERS.into_iter().filter_map(|browser| native.in_browser(browser)));
                cases.push(native);
            }
        }
    }
    cases
}

#[test]
fn the_covering_array_includes_each_possible_pair() {
    let array = covering_array();
    let combinations = all_combinations();

    for wanted in &combinations {
        let deployment = |case: &Case| case.deployment.name == wanted.deployment.name;
        let network = |case: &Case| case.network.name == wanted.network.name;
        let event = |case: &Case| case.events == wanted.events;
        assert!(array.iter().any(|case| deployment(case) && network(case)), "{wanted}");
        assert!(array.iter().any(|case| deployment(case) && event(case)), "{wanted}");
        assert!(array.iter().any(|case| network(case) && event(case)), "{wanted}");

        let browser = |case: &Case| case.browser == wanted.browser;
        let kind = |case: &Case| case.browser.is_some() == wanted.browser.is_some();
        assert!(array.iter().any(|case| browser(case) && deployment(case)), "{wanted}");
        assert!(array.iter().any(|case| browser(case) && network(case)), "{wanted}");
        assert!(array.iter().any(|case| kind(case) && event(case)), "{wanted}");
    }
    for event in EVENTS {
        assert!(array.iter().any(|case| case.events == [event]), "{event:?} is never possible");
    }
    assert!(array.len() * 10 < combinations.len(), "{} of {}", array.len(), combinations.len());
}

#[test]
fn a_name_replays_its_case() {
    for case in all_combinations().into_iter().chain((0..200).map(Case::random)) {
        let parsed = Case::parse(&case.to_string()).unwrap_or_else(|| panic!("{case} does not parse"));
        assert_eq!(parsed.events, case.events, "{case}");
        assert_eq!(parsed.to_string(), case.to_string());
    }
    assert!(Case::parse("public/nat/kill-seed-20s").is_none(), "this deployment has no seed");
    assert!(Case::parse("readme/no-udp/cut-node-2s").is_none(), "this network needs a relay");
}
