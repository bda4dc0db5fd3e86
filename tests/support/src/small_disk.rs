//! A small disk of a test's own, and something to fill it with.

use std::path::Path;

use crate::lab::skip;

/// Runs a function with a small private disk mounted on `dir`. The mount belongs to the thread that made it, and to the threads that it
/// starts.
pub fn on_a_small_disk(dir: &Path, run: impl FnOnce() + Send) {
    let name = std::thread::current().name().unwrap_or_default().to_owned();

    std::thread::scope(|scope| {
        let test = scope.spawn(|| match mount_privately(dir) {
            Ok(()) => run(),
            Err(error) => skip(&name, &format!("mounting a small disk requires root on Linux ({error})")),
        });
        if let Err(panic) = test.join() {
            std::panic::resume_unwind(panic);
        }
    });
}

#[cfg(target_os = "linux")]
fn mount_privately(dir: &Path) -> nix::Result<()> {
    use nix::mount::{MsFlags, mount};
    use nix::sched::{CloneFlags, unshare};

    /// This is more than the free space that the server requires, but still fills quickly.
    const SIZE: &str = "size=24m";

    unshare(CloneFlags::CLONE_FS | CloneFlags::CLONE_NEWNS)?;
    let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    mount(None::<&str>, "/", None::<&str>, private, None::<&str>)?;
    mount(Some("small"), dir, Some("tmpfs"), MsFlags::empty(), Some(SIZE))
}

#[cfg(not(target_os = "linux"))]
fn mount_privately(_dir: &Path) -> nix::Result<()> {
    Err(nix::Error::ENOSYS)
}

/// Takes all the space there is.
pub fn fill(path: &Path) {
    use std::io::Write;
    let mut file = std::fs::File::create(path).expect("a file");
    let block = [7; 4096];
    while file.write_all(&block).is_ok() {}
}
