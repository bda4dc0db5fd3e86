//! REST: join tokens, and the invitations and logins that create them.

pub(crate) mod invitations;
pub(crate) mod logins;
pub(crate) mod tokens;
