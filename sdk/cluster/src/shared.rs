//! The state that the tasks of a member share.

use std::sync::Arc;

use meetpoint_cluster_machine::Membership;
use parking_lot::Mutex;

/// The membership machine, which the driver feeds and all others read.
pub(crate) type SharedMembership = Arc<Mutex<Membership>>;
