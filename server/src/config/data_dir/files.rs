//! The names of the files and subdirectories in the data directory.

/// The registry.
pub(crate) const REGISTRY: &str = "meetpoint.db";
/// The registry, and the files beside it while SQLite has it open or after a crash.
pub(crate) const REGISTRY_FILES: [&str; 4] =
    [REGISTRY, "meetpoint.db-wal", "meetpoint.db-shm", "meetpoint.db-journal"];
/// The folder of a replicated server's Raft log and snapshots.
pub(crate) const RAFT_FOLDER: &str = "raft";
/// The log in [`RAFT_FOLDER`].
pub(crate) const RAFT_LOG: &str = meetpoint_raft_types::LOG_FILE;
/// The file that a replicated server writes to see whether its disk hangs.
pub(crate) const DISK_PROBE: &str = "raft/disk-probe";
/// The IDs and digests of the tokens that a replicated server has been configured with.
pub(crate) const TOKEN_HISTORY: &str = "raft/token-history";
/// The folder of the copies with changes that the other servers have lost. Only the operator removes them.
pub(crate) const DIVERGED_FOLDER: &str = "diverged";
/// The file in each of those copies that says what was lost.
pub(crate) const LOSS_NOTE: &str = meetpoint_raft_types::LOSS_NOTE;
/// The folder of the directory of blocks.
pub(crate) const BLOCKS_FOLDER: &str = "blocks";
/// The folder of logs and kept messages.
pub(crate) const LOGS_FOLDER: &str = "entries";

/// The settings with which the server was last started.
pub(crate) const LAST_START: &str = "last-start";

/// The join token that the server has made.
pub(crate) const JOIN_TOKEN: &str = "join-token";
/// The secret of time-limited relay credentials.
pub(crate) const CREDENTIAL_SECRET: &str = "credential-secret";
/// The key by which the server proves that it is a seed.
pub(crate) const SEED_KEY: &str = "seed-key";
/// The admin token that the server has made.
pub(crate) const ADMIN_TOKEN: &str = "admin-token";
/// The digest of the previous admin token, and the time until which it is valid.
pub(crate) const ADMIN_TOKEN_BEFORE: &str = "admin-token.before";
/// The viewer token that the server has made.
pub(crate) const VIEWER_TOKEN: &str = "viewer-token";
/// The digest of the previous viewer token, and the time until which it is valid.
pub(crate) const VIEWER_TOKEN_BEFORE: &str = "viewer-token.before";
/// The folder of the self-signed certificate.
pub(crate) const TLS_FOLDER: &str = "tls";
/// The self-signed certificate.
pub(crate) const TLS_CERT: &str = "tls/cert.pem";
/// The key of the self-signed certificate.
pub(crate) const TLS_KEY: &str = "tls/key.pem";

/// The files that a backup includes: tokens, keys and the self-signed certificate. Files that flags name elsewhere are not in it.
pub(crate) const ENCLOSED_FILES: [&str; 9] = [
    JOIN_TOKEN,
    CREDENTIAL_SECRET,
    SEED_KEY,
    ADMIN_TOKEN,
    VIEWER_TOKEN,
    ADMIN_TOKEN_BEFORE,
    VIEWER_TOKEN_BEFORE,
    TLS_CERT,
    TLS_KEY,
];

/// The files that a restoration replaces. The Raft log is among them, because it refers to the old registry.
pub(crate) fn restored_files() -> Vec<&'static str> {
    REGISTRY_FILES.into_iter().chain([RAFT_FOLDER, LOGS_FOLDER]).chain(ENCLOSED_FILES).collect()
}
