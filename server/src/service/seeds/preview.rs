//! Dry runs of seed edits.
//!
//! A dry run uses the same edit function as the real operation, so the same validation applies, but
//! it works on a copy of the cluster's seeds.

use meetpoint_proto::{ClusterNetwork, EffectiveNetwork};

use super::NewSeed;
use super::edit::{Seeds, approve, delete, effective, put};
use crate::service::{Service, ServiceError};
use crate::store::seeds::SeedRow;
use crate::types::seed_host::lookup;
use crate::util::clock::UnixMs;

/// The edited seed, and the effective network type that the cluster would have after the edit.
type Preview = Result<(SeedRow, EffectiveNetwork), ServiceError>;

impl Service {
    /// Performs a dry run of [`Self::put_seed`].
    pub(crate) async fn preview_put_seed(&self, now: UnixMs, cluster: &str, new: NewSeed) -> Preview {
        self.check_relay_support(&new).await?;
        let ips = lookup(&new.addr).await;
        self.preview(cluster, |kind, seeds| put(kind, seeds, new, &ips, now).map(|(row, _)| row))
    }

    /// Performs a dry run of [`Self::approve_seed`].
    pub(crate) fn preview_approve_seed(&self, cluster: &str, name: &str, approved: bool) -> Preview {
        let name = self.seed(cluster, name)?.addr.name;
        self.preview(cluster, |kind, seeds| approve(kind, seeds, &name, approved))
    }

    /// Performs a dry run of [`Self::delete_seed`].
    pub(crate) fn preview_delete_seed(&self, cluster: &str, name: &str) -> Preview {
        let name = self.seed(cluster, name)?.addr.name;
        self.preview(cluster, |kind, seeds| delete(kind, seeds, &name))
    }

    /// Applies `edit` to a copy of the cluster's cached seeds, and validates the result.
    fn preview(
        &self,
        cluster: &str,
        edit: impl FnOnce(ClusterNetwork, &mut Seeds) -> Result<SeedRow, ServiceError>,
    ) -> Preview {
        let cluster = self.cluster(cluster)?;
        let mut seeds: Seeds = cluster.seeds.iter().map(|row| (row.addr.name.clone(), row.clone())).collect();

        let row = edit(cluster.kind, &mut seeds)?;
        let effective = effective(cluster.kind, seeds.values()).map_err(ServiceError::ClusterRule)?;

        Ok((row, effective))
    }
}
