//! Query parameters of requests about logs.

use serde::Deserialize;
use utoipa::IntoParams;

/// Selects entries.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct EntriesQuery {
    /// The entry number to start reading from. Defaults to the oldest entry.
    #[param(maximum = 9007199254740991_u64)]
    pub(super) from: Option<u64>,
    /// The maximum number of entries to return. A page is also limited to 512 KiB.
    #[param(minimum = 1, maximum = 8192, default = 100)]
    pub(super) limit: Option<u32>,
    /// Whether to wait up to five seconds for a new entry if none is available yet.
    pub(super) wait: Option<bool>,
}

/// Selects the entries to remove.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct TrimQuery {
    /// Remove all entries with a number lower than this one.
    #[param(example = "100", maximum = 9007199254740991_u64)]
    pub(super) before: u64,
}

/// Selects dead letters.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct DeadLetterQuery {
    /// The entry number of a single dead letter. If omitted, the operation applies to all of the
    /// group's dead letters.
    #[param(maximum = 1099511627775_u64)]
    pub(super) number: Option<u64>,
}

/// Selects what a socket reads. Without `from` and `group` it only appends.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct SocketQuery {
    /// Stream all entries starting at this number, followed by new entries as they are appended.
    /// Use 0 to start at the oldest entry.
    #[param(maximum = 9007199254740991_u64)]
    pub(super) from: Option<u64>,
    /// Read as a member of this consumer group. The group is created if it does not exist.
    #[param(pattern = "^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
    pub(super) group: Option<String>,
    /// The maximum number of unacknowledged entries that this reader can hold when it reads in a
    /// consumer group.
    #[param(minimum = 1, maximum = 8192, default = 1)]
    pub(super) prefetch: Option<u32>,
}
