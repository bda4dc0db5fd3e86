//! Message types for choosing among several relays.
//!
//! Messages identify a relay by its [key](relay_key).

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::addr;

/// The most relays in one message: a cluster's seeds and the service's servers.
pub const MAX_RELAYS: usize = 32;
/// The relays of a pair: one carries its data, and one is on standby.
pub const RELAYS_PER_PAIR: usize = 2;

/// The first public one of a relay's addresses. A relay without any takes no part in the choice.
#[must_use]
pub fn relay_key(ips: &[IpAddr]) -> Option<IpAddr> {
    ips.iter().copied().find(|ip| addr::is_public(*ip))
}

/// A node's round trip to a relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayRtt {
    /// The relay's key.
    pub relay: IpAddr,
    /// The round trip in microseconds.
    pub rtt_us: u32,
}

/// Whether a relay takes pairs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RelayState {
    /// The relay takes new pairs.
    #[default]
    Open,
    /// The relay keeps its pairs, and has no room for more.
    Full,
    /// The relay's pairs move to other relays.
    Draining,
    /// The relay does not respond as it should, and gets no new pairs.
    Failing,
}
