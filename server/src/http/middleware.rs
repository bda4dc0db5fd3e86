//! Extractors, limits, authorization and error responses shared by many routes.

pub(crate) mod admin_networks;
pub(crate) mod boxed_handler;
pub(crate) mod extract;
pub(crate) mod forwarded;
pub(crate) mod gzip;
pub(crate) mod limit;
pub(crate) mod plain;
pub(crate) mod probes;
pub(crate) mod problem;
pub(crate) mod replacement;
pub(crate) mod route_groups;
pub(crate) mod scopes;
pub(crate) mod signed;
