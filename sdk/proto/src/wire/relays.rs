//! The choice among several relays.

use serde::{Deserialize, Serialize};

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
