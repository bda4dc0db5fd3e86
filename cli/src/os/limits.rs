//! Raises the process's open file limit.

/// Raises the limit of open files: each connection uses one, and the usual soft limit is 1,024.
#[cfg(unix)]
pub(crate) fn allow_many_connections() {
    use nix::sys::resource::{Resource, getrlimit, setrlimit};

    use crate::log::target;

    // macOS reports no hard limit, but refuses a soft one above `OPEN_MAX` (setrlimit(2)).
    const MACOS_OPEN_MAX: u64 = 10_240;
    let raised = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(soft, hard)| {
        let wanted = if cfg!(target_os = "macos") { MACOS_OPEN_MAX.clamp(soft, hard) } else { hard };
        setrlimit(Resource::RLIMIT_NOFILE, wanted, hard).map(|()| (soft, hard))
    });
    match raised {
        Ok((soft, hard)) => {
            tracing::debug!(target: target::SERVE, soft, hard, "raised the open file limit");
        }
        Err(error) => {
            tracing::warn!(target: target::SERVE, %error, "failed to raise the open file limit");
        }
    }
}

/// Windows has no such limit.
#[cfg(windows)]
pub(crate) fn allow_many_connections() {}
