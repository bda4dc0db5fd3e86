//! Exits the process when only the library's threads are left.
//!
//! If `main` calls `pthread_exit`, the process runs until its last thread has terminated, which the
//! library's threads never do. Other programs do not run the watcher in this module.

use std::ffi::c_void;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, process, ptr, thread};

use nix::libc;

use crate::call::enter;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The names of all of the library's threads start with this.
const THREAD_NAME: &str = "meetpoint";

/// Runs when the library is loaded, because the main thread may never call it.
#[used]
#[unsafe(link_section = ".init_array")]
pub(crate) static HOOK: extern "C" fn() = register;

extern "C" fn register() {
    let mut key = 0;

    // SAFETY: The key is only used if it was created, and its value is never dereferenced.
    unsafe {
        if is_main_thread() && libc::pthread_key_create(&mut key, Some(on_main_thread_exit)) == 0 {
            libc::pthread_setspecific(key, ptr::dangling());
        }
    }
}

fn is_main_thread() -> bool {
    // SAFETY: This system call takes no arguments. Older versions of glibc have no wrapper for it.
    u32::try_from(unsafe { libc::syscall(libc::SYS_gettid) }) == Ok(process::id())
}

extern "C" fn on_main_thread_exit(_: *mut c_void) {
    enter(|| {
        // The thread is started from a task so that it inherits the library's signal mask.
        tokio::spawn(async { thread::Builder::new().name(THREAD_NAME.to_owned()).spawn(watch) });
        Ok(())
    });
}

fn watch() {
    let mut previous = None;

    loop {
        // A single listing can miss threads if others start or terminate at the same time.
        let current = threads_if_abandoned();
        if current.is_some() && current == previous {
            process::exit(0);
        }

        previous = current;
        thread::sleep(CHECK_INTERVAL);
    }
}

/// Lists the threads of the process, unless one of the application's may still be running.
fn threads_if_abandoned() -> Option<Vec<PathBuf>> {
    let library_mask = status(Path::new("/proc/thread-self"), "SigBlk:")?;
    let mut threads = Vec::new();

    for entry in fs::read_dir("/proc/self/task").ok()? {
        let path = entry.ok()?.path();
        let has_exited = status(&path, "State:")?.starts_with('Z');
        let is_ours =
            status(&path, "Name:")?.starts_with(THREAD_NAME) && status(&path, "SigBlk:")? == library_mask;
        if !has_exited && !is_ours {
            return None;
        }
        threads.push(path);
    }
    Some(threads)
}

fn status(thread: &Path, field: &str) -> Option<String> {
    let status = fs::read(thread.join("status")).ok()?;
    String::from_utf8_lossy(&status)
        .lines()
        .find_map(|line| Some(line.strip_prefix(field)?.trim().to_owned()))
}
