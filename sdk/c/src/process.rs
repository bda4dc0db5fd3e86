//! Adapts the library to the life of a C process: exit, unloading, signals and thread cancellation.

use std::cell::Cell;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

#[cfg(unix)]
use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use tokio::sync::SetOnce;

/// How long the process gets to terminate after its nodes have left, before other threads see the
/// resulting errors. It is limited in case a later exit handler joins one of those threads.
const EXIT_GRACE: Duration = Duration::from_secs(1);

/// When the process started to run the destructors of objects that are older than the first call.
pub(crate) static EXIT_STARTED: SetOnce<Instant> = SetOnce::const_new();
static IS_EXITING: AtomicBool = AtomicBool::new(false);
static NODES_LEFT: Once = Once::new();

thread_local! {
    pub(crate) static RUNS_EXIT_HANDLERS: Cell<bool> = const { Cell::new(false) };
    /// Whether this thread is in a call and not asleep, so that it may hold a node's lock.
    static IS_BUSY: Cell<bool> = const { Cell::new(false) };
}

/// Returns `true` once the application's exit handlers and static destructors have run.
pub(crate) fn is_exiting() -> bool {
    IS_EXITING.load(Ordering::SeqCst)
}

/// Keeps a thread from handling an error that the exit has caused. The thread would use destroyed
/// objects, or call `exit` again with a different status.
pub(crate) fn delay_if_exiting() {
    if is_exiting() && !RUNS_EXIT_HANDLERS.get() {
        NODES_LEFT.wait();
        thread::sleep(EXIT_GRACE);
    }
}

/// Records whether this thread may hold a node's lock while it runs `body`.
pub(crate) fn with_busy<T>(is_busy: bool, body: impl FnOnce() -> T) -> T {
    let previous = IS_BUSY.replace(is_busy);
    let result = body();
    IS_BUSY.set(previous);
    result
}

/// Defers `pthread_cancel` while `body` runs, because unwinding through it would abort the process.
pub(crate) fn without_cancellation<T>(body: impl FnOnce() -> T) -> T {
    cfg_select! {
        any(target_os = "linux", target_vendor = "apple") => {
            use std::ffi::c_int;

            const PTHREAD_CANCEL_DISABLE: c_int = if cfg!(target_os = "linux") { 1 } else { 0 };
            // SAFETY: This is the POSIX signature, and invalid states are rejected.
            unsafe extern "C" {
                safe fn pthread_setcancelstate(state: c_int, previous: &mut c_int) -> c_int;
            }

            let mut previous = 0;
            pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &mut previous);
            let result = body();
            pthread_setcancelstate(previous, &mut 0);
            result
        }
        _ => { body() }
    }
}

/// The signal mask of an application's thread, for running its callbacks. With the library's mask,
/// any program that a callback starts would ignore SIGTERM.
pub(crate) struct SignalMask(#[cfg(unix)] SigSet);

#[cfg(unix)]
impl SignalMask {
    pub(crate) fn current() -> Self {
        Self(SigSet::thread_get_mask().unwrap_or_else(|_| SigSet::all()) | Signal::SIGPIPE)
    }

    pub(crate) fn apply_during<T>(&self, body: impl FnOnce() -> T) -> T {
        let previous = self.0.thread_swap_mask(SigmaskHow::SIG_SETMASK);
        let result = body();

        // These calls only fail if their arguments are invalid.
        let _ = previous.and_then(|mask| mask.thread_set_mask());
        result
    }
}

#[cfg(not(unix))]
impl SignalMask {
    pub(crate) fn current() -> Self {
        Self()
    }

    pub(crate) fn apply_during<T>(&self, body: impl FnOnce() -> T) -> T {
        body()
    }
}

// SAFETY: This is the signature in the C standard, and any function may be registered.
#[cfg(unix)]
unsafe extern "C" {
    safe fn atexit(handler: extern "C" fn()) -> std::ffi::c_int;
}

/// Makes the remaining nodes leave at exit, after the application's destructors have used them.
/// `atexit` is not enough for that, because handlers run in reverse order of registration.
#[cfg(unix)]
pub(crate) fn install_hooks() {
    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);

    // This is the last priority before the reserved ones, so it follows all other destructors.
    #[cfg(not(target_vendor = "apple"))]
    #[used]
    #[unsafe(link_section = ".fini_array.00101")]
    static HOOK: extern "C" fn() = leave_at_exit;

    #[cfg(target_vendor = "apple")]
    #[used]
    #[unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs")]
    static HOOK: extern "C" fn() = {
        extern "C" fn register() {
            atexit(leave_at_exit);
        }
        register
    };

    // Linkers omit the members of a static library that nothing refers to.
    std::hint::black_box(&HOOK);
    #[cfg(target_os = "linux")]
    std::hint::black_box(&crate::last_thread::HOOK);

    if !IS_REGISTERED.swap(true, Ordering::Relaxed) {
        atexit(announce_exit);
    }
}

#[cfg(unix)]
extern "C" fn announce_exit() {
    RUNS_EXIT_HANDLERS.set(true);

    // In a signal handler or a forked child, the lock on the list of waiters may never be released.
    if !IS_BUSY.get() && meetpoint_bindings::runtime().is_ok() {
        let _ = EXIT_STARTED.set(Instant::now());
    }
}

#[cfg(unix)]
extern "C" fn leave_at_exit() {
    // A signal handler has called `exit` in the middle of a call, so leaving could deadlock.
    if IS_BUSY.get() || IS_EXITING.swap(true, Ordering::SeqCst) {
        return;
    }

    RUNS_EXIT_HANDLERS.set(true);
    without_cancellation(|| NODES_LEFT.call_once(meetpoint_bindings::leave_all));
}

/// Keeps `FreeLibrary` from unmapping the code of the library's threads. There is no exit hook,
/// because Windows terminates those threads before it notifies a library.
#[cfg(windows)]
pub(crate) fn install_hooks() {
    const PIN: u32 = 1;
    const FROM_ADDRESS: u32 = 4;
    static PINNED: Once = Once::new();

    #[link(name = "kernel32")]
    unsafe extern "system" {
        fn GetModuleHandleExW(flags: u32, address: *const u16, module: &mut usize) -> i32;
    }

    PINNED.call_once(|| {
        // SAFETY: With `FROM_ADDRESS`, the pointer only identifies the module and is not read.
        unsafe { GetModuleHandleExW(PIN | FROM_ADDRESS, (&raw const PINNED).cast(), &mut 0) };
    });
}
