//! Plain data types shared across the server's layers. This module performs no I/O other than DNS
//! lookups.

pub(crate) mod api_scope;
pub(crate) mod audit_chain;
pub mod invitation;
pub(crate) mod limits;
pub(crate) mod problem_code;
pub(crate) mod refusal_causes;
pub(crate) mod room_syntax;
pub(crate) mod seed_host;
pub(crate) mod token_fault;
pub(crate) mod warning;
