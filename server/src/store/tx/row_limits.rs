//! Enforces limits on table sizes without counting the rows for every insert.
//!
//! Counting takes time proportional to the number of rows. Because there is only one writer, it can
//! keep an upper bound instead, and count again only when that bound exceeds the limit.

use super::Tx;
use crate::store::StoreError;
use crate::store::clusters::ClusterId;

/// A set of rows with a size limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LimitedRows {
    Lockouts(ClusterId),
    RelayQuotas,
    RelayRevocations,
}

impl Tx {
    /// Returns whether there are more than `limit` rows. Must be called after every insert.
    pub(crate) async fn exceeds(&mut self, rows: LimitedRows, limit: i64) -> Result<bool, StoreError> {
        if let Some(bound) = self.row_bounds.get_mut(&rows)
            && *bound < limit
        {
            *bound += 1;
            return Ok(false);
        }

        let query = match rows {
            LimitedRows::Lockouts(cluster) => {
                sqlx::query_scalar("SELECT count(*) FROM lockouts WHERE cluster_id = ?").bind(cluster.0)
            }
            LimitedRows::RelayQuotas => sqlx::query_scalar("SELECT count(*) FROM relay_quotas"),
            LimitedRows::RelayRevocations => sqlx::query_scalar("SELECT count(*) FROM relay_revocations"),
        };
        let count: i64 = query.fetch_one(&mut self.conn).await?;
        self.row_bounds.insert(rows, count);
        Ok(count > limit)
    }
}
