//! Endpoints for join tokens, including the invitation and login flows that create them.

pub(crate) mod invitations;
pub(crate) mod logins;
pub(crate) mod tokens;
