//! Small utilities that depend on no other module of the server.

pub(crate) mod clock;
pub(crate) mod nearest;
pub(crate) mod page;
pub(crate) mod random;
pub(crate) mod uplink;
