//! The servers of which a majority has all entries of the logs.

use meetpoint_logs::ServerSet;
use sqlx::{SqliteConnection, SqliteExecutor};

use crate::store::StoreError;

pub(crate) async fn all(db: impl SqliteExecutor<'_>) -> Result<ServerSet, StoreError> {
    let servers = sqlx::query_scalar!("SELECT server FROM log_holders").fetch_all(db).await?;
    Ok(servers.into_iter().map(i64::cast_unsigned).collect())
}

pub(crate) async fn replace(db: &mut SqliteConnection, holders: &ServerSet) -> Result<(), StoreError> {
    sqlx::query!("DELETE FROM log_holders WHERE true").execute(&mut *db).await?;
    for server in holders.iter().map(|server| server.cast_signed()) {
        sqlx::query!("INSERT INTO log_holders (server) VALUES (?)", server).execute(&mut *db).await?;
    }
    Ok(())
}
