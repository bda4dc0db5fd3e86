//! The process-wide Tokio runtime that runs all nodes.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{io, process};

use tokio::runtime::{Builder, Runtime};

use crate::failure::{Failure, Kind};
use crate::log;

/// The process that has the runtime's threads, or 0. It is separate from the runtime, because a
/// child that was forked during the initialization would wait for it forever.
static PROCESS_ID: AtomicU32 = AtomicU32::new(0);

static RUNTIME: LazyLock<Result<Runtime, Failure>> = LazyLock::new(|| {
    log::init_from_env();

    let mut builder = Builder::new_multi_thread();
    builder.enable_all().thread_name("meetpoint");

    build(&mut builder)
        .map_err(|error| Failure::new(Kind::Start, format_args!("failed to start runtime: {error}")))
});

/// Returns the runtime of all nodes, which runs until the process exits.
///
/// # Errors
/// [`Kind::Start`] if the runtime cannot be started, or if this process was forked from one that
/// had started it. The child has none of its threads.
pub fn runtime() -> Result<&'static Runtime, Failure> {
    let current = process::id();
    let owner = PROCESS_ID.load(Ordering::SeqCst);

    if owner == 0 {
        PROCESS_ID.store(current, Ordering::SeqCst);
    } else if owner != current {
        let reason = "cannot use Meetpoint in a forked child because the parent process had already \
                      initialized it; fork before using Meetpoint, or spawn a new process instead";
        return Err(Failure::new(Kind::Start, reason));
    }
    RUNTIME.as_ref().map_err(Clone::clone)
}

/// Builds a runtime whose threads receive no signals. A program expects signals on its own threads,
/// and the SIGPIPE of a write to a closed socket would terminate a C program.
#[cfg(unix)]
fn build(builder: &mut Builder) -> io::Result<Runtime> {
    use nix::sys::signal::{SigSet, SigmaskHow, Signal};

    // Blocking these would bypass the program's crash reporter or its sandbox's handler.
    let mut blocked = SigSet::all();
    for fault in [Signal::SIGBUS, Signal::SIGFPE, Signal::SIGILL, Signal::SIGSEGV, Signal::SIGSYS] {
        blocked.remove(fault);
    }
    builder.on_thread_start(move || _ = blocked.thread_block());

    // The workers inherit this mask, so they cannot receive a signal while they are starting.
    let original = blocked.thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    let runtime = builder.build();
    original.thread_set_mask()?;
    runtime
}

#[cfg(not(unix))]
fn build(builder: &mut Builder) -> io::Result<Runtime> {
    builder.build()
}
