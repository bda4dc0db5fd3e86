//! Counts the file descriptors that the process has left.

/// Returns how many more files the process may open, or `None` if that is unknown.
#[cfg(unix)]
pub(crate) fn free_descriptors() -> Option<usize> {
    use nix::sys::resource::{Resource, getrlimit};

    // A simulated node does not use the system's sockets.
    #[cfg(feature = "simulation")]
    if crate::simulation::current_host().is_some() {
        return None;
    }

    let (limit, _) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    let open = ["/proc/self/fd", "/dev/fd"].into_iter().find_map(|path| std::fs::read_dir(path).ok())?;

    Some(usize::try_from(limit).ok()?.saturating_sub(open.count()))
}

/// Returns `None`, because this platform does not limit a process's sockets.
#[cfg(not(unix))]
pub(crate) fn free_descriptors() -> Option<usize> {
    None
}
