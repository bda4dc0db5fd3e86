//! The entry point of the `meetpoint` binary.
//!
//! All of the code lives in the library crate to speed up builds. Cargo can start compiling a
//! library while its dependencies are still in code generation, but a binary has to wait for them
//! to finish building.

use std::process::ExitCode;

/// glibc's allocator keeps freed memory. jemalloc returns it to the system after some seconds, so a server's memory
/// shrinks again after a peak of allocations.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    meetpoint_cli::main()
}
