//! `meetpoint servers recover`: one server continues without the others, after a majority is lost for good.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meetpoint_raft::Recovery;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _};
use thiserror::Error;

use super::registry::RegistryFile;
use crate::config::data_dir::files::{self, RAFT_FOLDER, RAFT_LOG};
use crate::config::data_dir::{DataDir, DataError};
use crate::store::{changeset, leases, replica};
use crate::util::clock::UnixMs;

/// A server can't go on alone. Nothing was changed, unless the cause is of the disk: then the command can be repeated.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The directory is not that of one of several servers.
    #[error("--data {}: not the data directory of a replicated server", .0.display())]
    Alone(PathBuf),
    /// A server uses the directory, or it can't be used.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The server had not joined the others yet.
    #[error("--data {}: this server never joined the Raft group; run the recovery on a different server", .0.display())]
    Stranger(PathBuf),
    /// A file can't be read or written.
    #[error("--data {}: {source}", path.display())]
    Io {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

/// A stopped server that is to continue alone. It locks the data directory until it is dropped.
pub struct Survivor {
    data: PathBuf,
    recovery: Recovery,
    newest_ms: Option<i64>,
}

impl Survivor {
    /// Opens the data directory of a server that does not run.
    ///
    /// # Errors
    /// [`RecoverError`]
    pub async fn open(data: &Path) -> Result<Self, RecoverError> {
        let folder = data.join(RAFT_FOLDER);
        if !folder.join(RAFT_LOG).exists() {
            return Err(RecoverError::Alone(data.into()));
        }
        // Fails if a server runs. The registry locks the directory again below.
        drop(DataDir::open(data)?);
        let at = |source| RecoverError::Io { path: data.into(), source };
        let recovery = Recovery::open(&folder, Arc::new(RegistryFile::new(data))).await.map_err(at)?;
        let recovery = recovery.ok_or_else(|| RecoverError::Stranger(data.into()))?;
        let newest_ms = newest(&data.join(files::REGISTRY)).await.map_err(at)?;
        Ok(Self { data: data.into(), recovery, newest_ms })
    }

    /// The names of the other servers, which do not belong to the service afterwards.
    #[must_use]
    pub fn others(&self) -> &[String] {
        self.recovery.others()
    }

    /// When the newest change of the registry was made, in milliseconds since 1970.
    #[must_use]
    pub fn newest_ms(&self) -> Option<i64> {
        self.newest_ms
    }

    /// Makes this server the only one, and describes the changes of its log that the registry refuses.
    ///
    /// # Errors
    /// [`RecoverError::Io`]; the command can be repeated.
    pub async fn go_on_alone(self) -> Result<Vec<String>, RecoverError> {
        self.recovery
            .finish(changeset::audited, skip_lost_tokens(self.data.join(files::REGISTRY)))
            .await
            .map_err(|source| RecoverError::Io { path: self.data, source })
    }
}

/// Raises the fencing tokens, because the lost servers may have granted further ones.
async fn skip_lost_tokens(registry: PathBuf) -> io::Result<()> {
    let mut conn = replica::open(&registry).await.map_err(io::Error::other)?;
    leases::skip_lost_tokens(&mut conn, UnixMs::now()).await.map_err(io::Error::other)?;
    conn.close().await.map_err(io::Error::other)?;
    replica::sync(&registry).await
}

/// The time of the newest change, according to the nodes and the audit log.
async fn newest(registry: &Path) -> io::Result<Option<i64>> {
    let options = SqliteConnectOptions::new().filename(registry).read_only(true).disable_statement_logging();
    let mut conn = options.connect().await.map_err(io::Error::other)?;
    let sql = "SELECT max(at) FROM (SELECT max(last_seen_ms) AS at FROM nodes UNION ALL SELECT max(at_ms) FROM audit)";
    sqlx::query_scalar(sql).fetch_one(&mut conn).await.map_err(io::Error::other)
}
