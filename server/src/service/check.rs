//! Checks the integrity of the entire registry while the server is running.

use tracing::error;

use super::Service;
use super::audit::verify_chain;
use crate::store::StoreError;

impl Service {
    /// Checks the registry and its audit chain. A fault is logged, and kept for the status.
    pub(crate) async fn check_registry(&self) -> Result<(), StoreError> {
        let fault = match self.store.fault().await? {
            Some(fault) => Some(fault),
            None => {
                let mut conn = self.store.reads().acquire().await?;
                verify_chain(&mut conn, None).await.err().map(|error| format!("audit log: {error}"))
            }
        };
        if let Some(fault) = fault {
            error!(%fault, "registry is corrupt; restore a backup");
            // Only the first fault is kept.
            let _ = self.registry_fault.set(fault);
        }
        Ok(())
    }

    /// The fault that the check has found, if any.
    pub(crate) fn registry_fault(&self) -> Option<&str> {
        self.registry_fault.get().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use meetpoint_proto::ClusterNetwork;
    use sqlx::ConnectOptions;
    use sqlx::sqlite::SqliteConnectOptions;
    use tokio_util::task::TaskTracker;

    use super::super::tests::{CLUSTER, NOW, judged, open};
    use super::super::{ConfiguredSeeds, establish_cluster};
    use crate::config::data_dir::{DataDir, files};
    use crate::store::Store;

    #[tokio::test]
    async fn damage_is_found_while_the_server_runs() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(files::REGISTRY);
        let (store, _) = Store::open(&file, &TaskTracker::new(), None).await.unwrap();
        let (name, seeds) = (CLUSTER.parse().unwrap(), vec![judged("first@20.0.0.1:80", true)]);
        establish_cluster(
            &store,
            NOW,
            name,
            ClusterNetwork::Dynamic,
            [1; 32],
            ConfiguredSeeds::Listed(seeds),
        )
        .await
        .unwrap();
        let service = open(store, Arc::new(DataDir::open(dir.path()).unwrap()), None).await;
        service.check_registry().await.unwrap();
        assert_eq!(service.registry_fault(), None);
        // SQLite's own shell checks no references.
        let options = SqliteConnectOptions::new().filename(&file).foreign_keys(false);
        sqlx::query("DELETE FROM clusters").execute(&mut options.connect().await.unwrap()).await.unwrap();
        service.check_registry().await.unwrap();
        assert_eq!(service.registry_fault(), Some("foreign key violation: a row references a missing row"));
    }
}
