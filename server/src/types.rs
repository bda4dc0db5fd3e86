//! Plain data types shared by several layers of the server. Apart from DNS lookups, they perform no
//! I/O.

pub(crate) mod api_scope;
pub(crate) mod audit_chain;
pub mod invitation;
pub(crate) mod limits;
pub(crate) mod problem_code;
pub(crate) mod seed_host;
pub(crate) mod token_fault;
pub(crate) mod warning;
