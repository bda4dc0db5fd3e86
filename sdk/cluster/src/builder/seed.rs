//! Settings of the server that a seed runs, and the decision whether it founds the cluster.

use std::net::IpAddr;
use std::path::PathBuf;

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::{ClusterNetwork, ClusterSecret, SeedAddr};

use super::Builder;
use crate::cluster::Cluster;
use crate::error::StartError;
use crate::founders::ListedSeeds;
use crate::seed::Data;

impl Builder {
    /// The folder of the seed's registry and keys: `meetpoint-NAME` in the working directory if not set. Keep it: with it the
    /// seed can start again, and its members return to it.
    pub fn data(mut self, folder: impl Into<PathBuf>) -> Self {
        self.server.data = Data::Folder(folder.into());
        self
    }

    /// Keeps nothing of the seed when it ends. Its members can't return to it then, and have to be started anew too.
    pub fn temporary_data(mut self) -> Self {
        self.server.data = Data::Temporary;
        self
    }

    /// The seed's public address, if this machine does not have it itself (a cloud's 1:1 NAT, a forwarded port).
    pub fn external_ip(mut self, ip: IpAddr) -> Self {
        self.server.external_ip = Some(ip);
        self
    }

    /// More flags of `meetpoint serve` for the seed, as in `["--relay-ip", "203.0.113.10"]`.
    pub fn server_flags<F: Into<String>>(mut self, flags: impl IntoIterator<Item = F>) -> Self {
        self.server.flags.extend(flags.into_iter().map(Into::into));
        self
    }

    pub(super) fn listed_seeds(&self, seeds: &[SeedAddr]) -> ListedSeeds {
        let is_private = self.network.cluster_type == Some(ClusterNetwork::Private);
        ListedSeeds { seeds: seeds.to_vec(), is_private }
    }

    /// Founds the cluster, unless another seed has done so. A founder that has its data always
    /// resumes its own cluster.
    pub(super) async fn start_as_first_seed(
        self,
        ip: IpAddr,
        seeds: &[SeedAddr],
        secrets: Vec<ClusterSecret>,
    ) -> Result<Cluster, StartError> {
        if !self.server.has_registry(&self.name)
            && let Some(founder) =
                self.listed_seeds(seeds).homes().await.into_iter().next().map(|home| home.seed)
        {
            if is_same_name(founder.name.as_str(), &self.name) {
                return Err(StartError::NameTaken(format!(
                    "the founder {founder} is already running; give this member another name"
                )));
            }

            tracing::warn!(
                "joining the cluster of {founder} instead of founding a second one; list the same seed \
                 first on all members"
            );
            return self.join(ip, seeds, &secrets).await;
        }

        self.found(ip, seeds[0].port, secrets).await
    }
}
