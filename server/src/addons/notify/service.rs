//! Reads and writes the state of notifications. The rules are in [`super::notifier`].

use super::store::{self, Mark, Update};
use crate::service::Service;
use crate::store::StoreError;

/// Rows that are written in one transaction: joins wait meanwhile.
const UPDATES_PER_WRITE: usize = 500;

impl Service {
    /// The marks of earlier reports, with their subjects.
    pub(crate) async fn notification_marks(&self) -> Result<Vec<(String, Mark)>, StoreError> {
        self.store().timed(store::marks(self.store().reads())).await
    }

    /// The deliveries as JSON, with their numbers.
    pub(crate) async fn notification_deliveries(&self) -> Result<Vec<(i64, String)>, StoreError> {
        self.store().timed(store::deliveries(self.store().reads())).await
    }

    /// Stores updates in their order. The last [`UPDATES_PER_WRITE`] are one transaction.
    pub(crate) async fn store_notifications(&self, updates: &[Update]) -> Result<(), StoreError> {
        for some in updates.rchunks(UPDATES_PER_WRITE).rev().map(<[Update]>::to_vec) {
            let work = self.store().write(move |tx| {
                Box::pin(async move {
                    for update in &some {
                        store::update(tx, update).await?;
                    }
                    Ok::<_, StoreError>(())
                })
            });
            work.await?;
        }
        Ok(())
    }
}
