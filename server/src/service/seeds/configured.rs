//! Applies `--seed` and `--public` to the seeds in the registry when the server starts.
//!
//! A setting that is present overwrites the stored value, and a setting that is absent keeps it,
//! because a variable can go missing by accident. A list of seeds only replaces the seeds that
//! earlier settings have created, and never deletes one that was registered in another way.

use meetpoint_proto::name::is_same_name;
use meetpoint_proto::seed::Host;
use meetpoint_proto::{ClusterName, SeedName, SeedOrigin};
use tracing::{info, warn};

use super::edit::{Seeds, apply, base_row, registered_name};
use crate::service::{DEFAULT_CLUSTER, Established, ServiceError};
use crate::store::Tx;
use crate::store::clusters::{self, ClusterRow};
use crate::store::seeds::{self, SeedRow};
use crate::types::seed_host::Judged;
use crate::util::clock::UnixMs;

/// The seeds in a server's settings.
#[derive(Debug, Clone)]
pub(crate) enum ConfiguredSeeds {
    /// `--seed` or `--public` lists these seeds.
    Listed(Vec<Judged>),
    /// Neither setting is present.
    Absent {
        /// The seed for a cluster that has no other one.
        loopback: Judged,
        /// Whether the kept seeds must enable the relay. `None` if the settings do not decide this.
        needs_relay: Option<bool>,
    },
}

impl ConfiguredSeeds {
    /// Returns whether the settings list a seed with this name.
    pub(crate) fn lists(&self, name: &SeedName) -> bool {
        let Self::Listed(listed) = self else { return false };
        listed.iter().any(|judged| is_same_name(judged.seed.name.as_str(), name.as_str()))
    }

    /// Updates the stored seeds of a cluster.
    pub(in crate::service) async fn apply(
        &self,
        tx: &mut Tx,
        now: UnixMs,
        cluster: &ClusterRow,
    ) -> Result<Established, ServiceError> {
        let mut returned = seeds::take_deleted(tx, cluster.id).await?;
        returned.retain(|name| self.lists(name));

        let edited = match self {
            Self::Listed(listed) => {
                self.delete_unlisted(tx, cluster).await?;
                let edit = |seeds: &mut Seeds| {
                    listed.iter().for_each(|judged| overwrite(&cluster.name, seeds, judged.clone(), now));
                    Ok(())
                };
                apply(tx, cluster.id, cluster.kind, now, edit).await?
            }
            Self::Absent { loopback, needs_relay } => {
                let relay = needs_relay.unwrap_or(admits_relayed_nodes(tx).await?);
                let edit = |seeds: &mut Seeds| {
                    keep(&cluster.name, seeds, relay);
                    if seeds.is_empty() || seeds.get(&loopback.seed.name).is_some_and(is_implicit) {
                        overwrite(&cluster.name, seeds, loopback.clone(), now);
                    }
                    Ok(())
                };
                apply(tx, cluster.id, cluster.kind, now, edit).await?
            }
        };
        Ok(Established { effective: edited.effective, returned, has_lost_relay: edited.has_enabled_relay() })
    }

    async fn delete_unlisted(&self, tx: &mut Tx, cluster: &ClusterRow) -> Result<(), ServiceError> {
        for old in seeds::all(&mut **tx, cluster.id).await? {
            if old.origin == SeedOrigin::Flag && !self.lists(&old.addr.name) {
                seeds::delete(tx, cluster.id, &old.addr.name).await?;
                info!(cluster = %cluster.name, seed = %old.addr, "removed a seed that the flags no longer list");
            }
        }
        Ok(())
    }
}

/// Adds a configured seed, or overwrites the stored seed with the same name.
fn overwrite(cluster: &ClusterName, seeds: &mut Seeds, mut judged: Judged, now: UnixMs) {
    judged.seed.name = registered_name(seeds, &judged.seed.name);
    let before = seeds.remove(&judged.seed.name);
    let mut seed = base_row(judged.seed, before.as_ref(), now);
    if let Some(before) = before.as_ref().filter(|before| before.addr != seed.addr) {
        warn!(%cluster, from = %before.addr, to = %seed.addr, "a flag has changed a seed's address");
    }

    // A seed that was public stays public even if its name does not resolve now.
    seed.is_public |= judged.is_public;
    // A seed that was registered in another way must outlast the flag.
    seed.origin = before.map_or(SeedOrigin::Flag, |before| before.origin);
    // The settings decide about the relay again, unless an operator has enabled it.
    seed.relay &= seed.origin != SeedOrigin::Flag;
    seed.approved = true;
    seed.declared = judged.declared;
    seeds.insert(seed.addr.name.clone(), seed);
}

/// Keeps the seeds of earlier settings. With `relay`, they take over from the relay that `--public`
/// has enabled, so that nodes without a direct path stay connected.
fn keep(cluster: &ClusterName, seeds: &mut Seeds, relay: bool) {
    for seed in seeds.values_mut().filter(|seed| seed.origin == SeedOrigin::Flag && !is_implicit(seed)) {
        seed.relay = relay && seed.is_public;
        info!(
            %cluster,
            seed = %seed.addr,
            relay = seed.relay,
            "keeping a seed of an earlier start, because neither --public nor --seed is set; to remove \
             it, run `meetpoint seeds remove {}`",
            seed.addr.name
        );
    }
}

/// Returns whether the server has created this seed because there was no other one.
fn is_implicit(seed: &SeedRow) -> bool {
    seed.origin == SeedOrigin::Flag && matches!(seed.addr.host, Host::Ip(ip) if ip.is_loopback())
}

/// Returns whether the `default` cluster admits nodes that need a relay, as it does after a start
/// with `--public`.
async fn admits_relayed_nodes(tx: &mut Tx) -> Result<bool, ServiceError> {
    let rows = clusters::all(&mut **tx).await?;
    Ok(rows.iter().any(|row| row.name.as_str() == DEFAULT_CLUSTER && row.admit_relayed))
}
