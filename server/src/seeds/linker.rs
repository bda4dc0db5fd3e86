//! Maintains links (persistent connections) to remote public seeds.
//!
//! Each seed gets its own task, which dials the seed, serves the link, and redials whenever the
//! link is down. A seed may also dial this server, in which case the incoming link is used instead.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_proto::{ClusterName, ClusterNetwork, Code, SeedName};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};

use super::sites::Sites;
use crate::net::hop::Hop;
use crate::net::mux::Stream;
use crate::net::trusted_proxies::TrustedProxies;
use crate::relay::seed_link::failures::Failures;
use crate::relay::seed_link::{LinkError, transport};
use crate::service::Service;
use crate::service::broker_channel::BrokerHandle;
use crate::store::seeds::SeedRow;
use crate::types::seed_host::Checked;
use crate::util::clock::UnixMs;

/// A callback that passes a client connection forwarded by a seed to the HTTP listener, along with
/// the client's address.
pub(crate) type AcceptClient = Box<dyn Fn(Stream, SocketAddr, Hop) -> BoxFuture<'static, ()> + Send + Sync>;

/// Opens and serves the links between a home server and its seeds.
pub(crate) struct Linker {
    pub(crate) service: Arc<Service>,
    pub(crate) broker: BrokerHandle,
    pub(crate) sites: Arc<Sites>,
    pub(crate) proxies: Arc<TrustedProxies>,
    pub(crate) accept_client: AcceptClient,
    /// The seeds for which the most recent link attempt failed.
    pub(crate) outages: Mutex<BTreeMap<(ClusterName, SeedName), Outage>>,
}

/// The failed attempts to link to a seed.
#[derive(Default)]
pub(crate) struct Outage {
    failures: Failures,
    /// Whether the most recent attempt was rejected during the handshake.
    is_rejected: bool,
}

impl Linker {
    /// Returns whether a seed's status is known from an active link or a rejected handshake. If so,
    /// the verifier does not need to probe it.
    pub(super) fn knows_status(&self, key: &(ClusterName, SeedName)) -> bool {
        let (cluster, seed) = key;
        self.sites.links.has(cluster, seed)
            || self.outages.lock().get(key).is_some_and(|outage| outage.is_rejected)
    }

    /// Returns the error from the most recent attempt to link to a seed, or `None` if the seed is
    /// linked, needs no link, or no attempt has failed.
    pub(crate) fn failure(&self, cluster: &ClusterName, seed: &SeedName) -> Option<String> {
        if self.sites.links.has(cluster, seed) || self.seed_to_link(cluster, seed).is_none() {
            return None;
        }

        let outages = self.outages.lock();
        let outage = outages.get(&(cluster.clone(), seed.clone()))?;
        Some(outage.failures.latest().to_owned())
    }

    /// Spawns a task for each seed that needs a link. Each task waits for the `settle` delay before
    /// its first connection attempt.
    ///
    /// Returns only if one of those tasks panics.
    pub(crate) async fn run(self: Arc<Self>, settle: Duration) {
        let mut changes = self.service.cache().watch_clusters();
        let mut active = BTreeSet::new();
        let mut tasks = JoinSet::new();

        loop {
            for cluster in self.service.cache().clusters().values() {
                for seed in &cluster.seeds {
                    let key = (cluster.name.clone(), seed.addr.name.clone());
                    if self.seed_to_link(&key.0, &key.1).is_some() && active.insert(key.clone()) {
                        let linker = Arc::clone(&self);
                        tasks.spawn(async move {
                            sleep(settle).await;
                            linker.keep_linked(&key.0, &key.1).await;
                            key
                        });
                    }
                }
            }

            tokio::select! {
                _ = changes.changed() => {}
                Some(result) = tasks.join_next() => {
                    let Ok(key) = result else { return };
                    self.outages.lock().remove(&key);
                    active.remove(&key);
                }
            }
        }
    }

    /// Returns the seed if this server should maintain a link to it.
    fn seed_to_link(&self, cluster: &ClusterName, name: &SeedName) -> Option<SeedRow> {
        let cluster = self.service.cluster(cluster.as_str()).ok()?;
        let seed = cluster.seed(name.as_str())?;

        // A replicated server without a leader cannot record a link in the registry, so it leaves
        // linking to the other servers.
        let may_dial = cluster.kind != ClusterNetwork::Private && !self.service.is_leaderless();
        let is_eligible = seed.is_public && (seed.approved || seed.is_invited());
        if !may_dial || !is_eligible || self.sites.is_own(seed) || self.sites.has_local_address(seed) {
            return None;
        }

        Some(seed.clone())
    }

    /// Redials a seed for as long as it needs a link.
    async fn keep_linked(&self, cluster: &ClusterName, name: &SeedName) {
        while let Some(seed) = self.seed_to_link(cluster, name) {
            // The seed may have opened a link from its side.
            let outcome =
                if self.sites.links.has(cluster, name) { Ok(()) } else { self.dial(cluster, &seed).await };

            let delay = transport::redial_delay(&outcome);
            self.report(cluster, seed, outcome).await;
            sleep(delay).await;
        }
    }

    /// Connects to a seed and serves the link until it closes.
    async fn dial(&self, cluster: &ClusterName, seed: &SeedRow) -> Result<(), LinkError> {
        let (transport, ip) = transport::dial(&seed.addr, &transport::path_at_seed(cluster.as_str())).await?;
        self.serve(cluster, transport, ip, Some(seed.addr.clone())).await
    }

    /// Records the outcome of a link attempt.
    ///
    /// Each distinct error is logged only once. If the seed was rejected because it has the wrong
    /// key or belongs to another cluster, the rejection is also stored in the registry.
    async fn report(&self, cluster: &ClusterName, seed: SeedRow, outcome: Result<(), LinkError>) {
        let key = (cluster.clone(), seed.addr.name.clone());

        // This error is expected when the server dials a replica, or dials itself through a NAT.
        // Only the verifier can tell these from an unrelated server, so wait for its result.
        let awaits_verifier =
            seed.public_key.is_none() && (seed.reason.is_none() || self.service.is_replicated());
        let is_expected = |error: &LinkError| error.is_unsupported() && awaits_verifier;
        // While this attempt was failing, the seed may have opened a link from its side, or turned
        // out to be this server.
        let needs_link =
            !self.sites.links.has(cluster, &key.1) && self.seed_to_link(cluster, &key.1).is_some();
        let error = match outcome {
            Err(error) if needs_link && !is_expected(&error) => error,
            _ => {
                self.outages.lock().remove(&key);
                return;
            }
        };

        let may_be_own = self.sites.may_be_own_nat(&seed) && !error.is_unsupported();
        {
            let mut outages = self.outages.lock();
            let outage = outages.entry(key).or_default();
            outage.is_rejected = matches!(error, LinkError::Refused(_));

            let is_new = outage.failures.record(&error.to_string());
            if is_new && may_be_own && !outage.is_rejected {
                info!(
                    %cluster,
                    seed = %seed.addr,
                    error = %outage.failures.latest(),
                    "seed is not reachable from here; if it is this server's public address, the first node \
                     from the internet will confirm it"
                );
            } else if is_new {
                warn!(
                    %cluster,
                    seed = %seed.addr,
                    error = %outage.failures.latest(),
                    "failed to establish link to seed"
                );
            }
        }

        let LinkError::Refused(refusal) = error else { return };
        let is_identity_mismatch = matches!(refusal.code, Code::SeedWrongKey | Code::SeedOtherCluster);
        if is_identity_mismatch && !seed.is_invited() && seed.reason != Some(refusal.code) {
            self.save_verification(cluster, seed, Checked::Refused(refusal.code)).await;
        }
    }

    /// Stores the result of verifying a seed in the registry. Errors are only logged.
    pub(super) async fn save_verification(&self, cluster: &ClusterName, seed: SeedRow, checked: Checked) {
        if let Err(error) =
            self.service.record_seed_check(UnixMs::now(), cluster.as_str(), seed, checked).await
        {
            warn!(%error, "failed to save seed verification result");
        }
    }
}
