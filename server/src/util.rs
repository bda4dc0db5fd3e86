//! Small utilities that do not depend on any other server module.

pub(crate) mod clock;
pub(crate) mod header_list;
pub(crate) mod last_seen;
pub(crate) mod nearest;
pub(crate) mod page;
pub(crate) mod random;
pub(crate) mod uplink;
