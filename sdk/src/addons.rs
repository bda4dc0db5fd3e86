//! The clients of the server's add-ons. The crate exports both modules at its root.

pub mod directory;
pub mod logs;
