//! Stores automatic certificates and the ACME account key.

use sqlx::{SqliteConnection, SqliteExecutor};

use super::StoreError;

/// The name and content of all certificates.
pub(crate) async fn all(db: impl SqliteExecutor<'_>) -> Result<Vec<(String, String)>, StoreError> {
    let rows = sqlx::query!("SELECT name, content FROM certificates").fetch_all(db).await?;
    Ok(rows.into_iter().map(|row| (row.name, row.content)).collect())
}

/// Stores a certificate, or removes it.
pub(crate) async fn set(
    db: &mut SqliteConnection,
    name: &str,
    content: Option<&str>,
) -> Result<(), StoreError> {
    match content {
        Some(content) => {
            let query = sqlx::query!(
                "INSERT INTO certificates (name, content) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET content = excluded.content",
                name,
                content
            );
            query.execute(db).await?
        }
        None => sqlx::query!("DELETE FROM certificates WHERE name = ?", name).execute(db).await?,
    };
    Ok(())
}
