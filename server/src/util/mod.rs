//! Small tools that use no other module of the server.

pub mod date;
pub(crate) mod nearest;
pub(crate) mod page;
pub(crate) mod random;
pub(crate) mod text_file;
