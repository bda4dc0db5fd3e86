//! Query parameters of requests about logs.

use serde::Deserialize;
use utoipa::IntoParams;

/// Selects entries.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct EntriesQuery {
    /// The lowest number. Default: the oldest entry.
    #[param(maximum = 9007199254740991_u64)]
    pub(super) from: Option<u64>,
    /// The most entries. A page also ends at half a MiB.
    #[param(minimum = 1, maximum = 8192, default = 100)]
    pub(super) limit: Option<u32>,
    /// Waits up to five seconds if there is no such entry yet.
    pub(super) wait: Option<bool>,
}

/// Selects the entries to remove.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct TrimQuery {
    /// The lowest number that stays.
    #[param(example = "100", maximum = 9007199254740991_u64)]
    pub(super) before: u64,
}

/// Selects dead letters.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct DeadLetterQuery {
    /// The entry's number. Default: all dead letters.
    #[param(maximum = 1099511627775_u64)]
    pub(super) number: Option<u64>,
}

/// Selects what a socket reads. Without `from` and `group` it only appends.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct SocketQuery {
    /// Reads all entries from this number on, and then each new one. 0 is the oldest entry.
    #[param(maximum = 9007199254740991_u64)]
    pub(super) from: Option<u64>,
    /// Reads as one reader of this group, which is created if it is new.
    #[param(pattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
    pub(super) group: Option<String>,
    /// The most jobs of the group that this reader holds at a time.
    #[param(minimum = 1, maximum = 8192, default = 1)]
    pub(super) prefetch: Option<u32>,
}
