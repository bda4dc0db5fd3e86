//! Process metrics, using the same names as the standard Prometheus client libraries.

use std::path::Path;
use std::sync::LazyLock;

use meetpoint_raft_types::Lag;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::types::warning::Troubles;
use crate::util::clock::UnixMs;

/// When the process began to serve. The value stays when one of several servers becomes the leader.
pub(super) static STARTED: LazyLock<UnixMs> = LazyLock::new(UnixMs::now);

fn gauge(registry: &mut Registry, name: &str, help: &str, value: Option<u64>) {
    let Some(value) = value.and_then(|value| i64::try_from(value).ok()) else { return };
    let gauge = Gauge::<i64>::default();
    gauge.set(value);
    registry.register(name, help, gauge);
}

/// Registers memory and file descriptors, as far as the system reports them.
pub(super) fn register(registry: &mut Registry) {
    let resident = resident_bytes();
    gauge(registry, "process_resident_memory_bytes", "Resident memory size in bytes", resident);
    let open = std::fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count() as u64);
    gauge(registry, "process_open_fds", "Number of open file descriptors", open);
    #[cfg(unix)]
    if let Ok((limit, _)) = nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_NOFILE) {
        gauge(registry, "process_max_fds", "Maximum number of open file descriptors", Some(limit));
    }
    let help = "Start time of the process since unix epoch in seconds";
    gauge(registry, "process_start_time_seconds", help, Some(STARTED.unsigned() / 1000));
}

/// Reads `/proc/self/status`, which counts kilobytes and not pages.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kilobytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kilobytes * 1024)
}

/// Free bytes on the data directory's file system that this process can use.
pub(crate) fn free_bytes(dir: &Path) -> Option<u64> {
    fs4::available_space(dir).ok()
}

/// Registers how far this server is behind the leader, if that is known.
pub(super) fn register_lag(registry: &mut Registry, lag: Option<Lag>) {
    let help =
        "Changes to the registry, logs and block directory that have not yet been replicated to this server";
    gauge(registry, "replication_behind", help, lag.map(|lag| lag.changes));
    let help = "1 if this server has caught up with the leader, otherwise 0";
    gauge(registry, "replication_caught_up", help, lag.map(|lag| lag.is_caught_up.into()));
}

/// Registers [`free_bytes`], and this server's troubles.
pub(super) fn register_disk(registry: &mut Registry, dir: &Path, troubles: &Troubles) {
    let help = "1 if disk writes are stalled on this replicated server, otherwise 0";
    gauge(registry, "disk_hung", help, Some(troubles.is_disk_hung().into()));
    let help = "Number of diverged copies saved in the data directory (each contains changes that \
                the other servers lost)";
    gauge(registry, "diverged_copies", help, Some(troubles.diverged.lock().len() as u64));
    gauge(
        registry,
        "data_free_bytes",
        "Free space on the file system of the data directory",
        free_bytes(dir),
    );
}

/// Registers when the server's certificate expires.
pub(super) fn register_certificate(registry: &mut Registry, ends_s: Option<u64>) {
    let help = "Expiration time of the server certificate since unix epoch in seconds";
    gauge(registry, "certificate_not_after_seconds", help, ends_s);
}
