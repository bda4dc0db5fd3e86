//! The process-wide Tokio runtime that runs all nodes.

use std::process;
use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};

use crate::failure::{Failure, Kind};
use crate::log;

/// The runtime, and the process that has its threads.
static RUNTIME: LazyLock<Result<(Runtime, u32), Failure>> = LazyLock::new(|| {
    log::init_from_env();

    let mut builder = Builder::new_multi_thread();
    builder.enable_all().thread_name("meetpoint").on_thread_start(leave_signals_to_the_program);
    let runtime = builder.build();
    let failed = |error| Failure::new(Kind::Start, format_args!("failed to start runtime: {error}"));
    runtime.map(|runtime| (runtime, process::id())).map_err(failed)
});

/// The runtime of all nodes. It ends with the process.
///
/// # Errors
/// [`Kind::Start`] if the system gives no threads, or if this process was forked from one that has the runtime. Waiting for
/// threads that were not copied would never end.
pub fn runtime() -> Result<&'static Runtime, Failure> {
    let (runtime, process) = RUNTIME.as_ref().map_err(Clone::clone)?;
    if *process == process::id() {
        return Ok(runtime);
    }
    let reason = "cannot use Meetpoint in a forked child because the parent process had already \
                  initialized it; fork before using Meetpoint, or spawn a new process instead";
    Err(Failure::new(Kind::Start, reason))
}

/// A program expects its signals in threads that it knows. Also, writing to a server that is gone raises SIGPIPE in the thread that
/// writes, which ends a program in C.
fn leave_signals_to_the_program() {
    #[cfg(unix)]
    if let Err(error) = nix::sys::signal::SigSet::all().thread_block() {
        tracing::debug!(%error, "failed to block signals on runtime thread");
    }
}
