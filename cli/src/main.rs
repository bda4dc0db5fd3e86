//! The `meetpoint` binary. All code is in the library, because the compiler can start on a library while it still generates code for the
//! dependencies, and on a binary only afterwards.

use std::process::ExitCode;

/// glibc's allocator keeps freed memory. jemalloc returns it to the system after some seconds, so a server's memory
/// shrinks again after a peak of allocations.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    meetpoint_cli::main()
}
