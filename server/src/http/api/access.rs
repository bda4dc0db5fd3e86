//! Endpoints that control access for an application's users: issuers, access rules and lockouts.

pub(crate) mod issuers;
pub(crate) mod lockouts;
pub(crate) mod passes;
pub(crate) mod rooms;
pub(crate) mod rules;
