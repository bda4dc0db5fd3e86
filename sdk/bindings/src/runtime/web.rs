//! The runtime of all nodes in WebAssembly, which the host's event loop drives.

use meetpoint_io::web;
use tokio::runtime::Runtime;

use crate::failure::Failure;

/// Returns the runtime, and requests a turn for the tasks that the caller is about to spawn.
///
/// # Errors
/// This only fails on native targets.
pub fn runtime() -> Result<&'static Runtime, Failure> {
    web::wake();
    Ok(web::runtime())
}
