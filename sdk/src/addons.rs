//! Clients for the server's add-ons.
//!
//! Both modules are re-exported at the crate root.

pub mod directory;
pub mod logs;
