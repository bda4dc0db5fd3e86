//! The membership machine behind a mutex: the driver feeds it, and the other tasks read it.

use std::sync::Arc;

use meetpoint_cluster_machine::Membership;
use parking_lot::Mutex;

/// The membership machine, which the driver feeds and all others read.
pub(crate) type SharedMembership = Arc<Mutex<Membership>>;
