//! REST: the issuers, access rules and lockouts that apply to an application's users.

pub(crate) mod issuers;
pub(crate) mod lockouts;
pub(crate) mod rules;
