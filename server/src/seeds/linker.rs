//! The task that dials the public seeds which are other machines, again and again while one has no link.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use meetpoint_proto::{ClusterName, ClusterNetwork, Code, SeedName};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::warn;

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

/// Gives the HTTP listener a connection that a seed has passed on, with the client's address.
pub(crate) type AcceptClient = Box<dyn Fn(Stream, SocketAddr, Hop) -> BoxFuture<'static, ()> + Send + Sync>;

/// Opens and serves the links of a home server.
pub(crate) struct Linker {
    pub(crate) service: Arc<Service>,
    pub(crate) broker: BrokerHandle,
    pub(crate) sites: Arc<Sites>,
    pub(crate) proxies: Arc<TrustedProxies>,
    pub(crate) accept_client: AcceptClient,
    /// The seeds that are being dialled without success.
    pub(crate) outages: Mutex<BTreeMap<(ClusterName, SeedName), Outage>>,
}

/// Why a seed has no link.
#[derive(Default)]
pub(crate) struct Outage {
    failures: Failures,
    /// Whether the latest attempt was rejected in the handshake.
    is_rejected: bool,
}

impl Linker {
    /// Whether a link or its handshake shows a seed's status, so that the seed needs no other verification.
    pub(super) fn knows(&self, key: &(ClusterName, SeedName)) -> bool {
        self.sites.links.has(&key.0, &key.1)
            || self.outages.lock().get(key).is_some_and(|outage| outage.is_rejected)
    }

    /// Returns why the latest attempt to link to a seed failed, unless the seed has a link.
    pub(crate) fn failure(&self, cluster: &ClusterName, seed: &SeedName) -> Option<String> {
        if self.sites.links.has(cluster, seed) {
            return None;
        }
        let outages = self.outages.lock();
        Some(outages.get(&(cluster.clone(), seed.clone()))?.failures.latest().to_owned())
    }

    /// Dials each seed, `settle` after it has appeared. Returns only if the task of a seed panics.
    pub(crate) async fn run(self: Arc<Self>, settle: Duration) {
        let mut changes = self.service.cache().watch_clusters();
        let mut dialled = BTreeSet::new();
        let mut tasks = JoinSet::new();
        loop {
            for cluster in self.service.cache().clusters().values() {
                for seed in &cluster.seeds {
                    let key = (cluster.name.clone(), seed.addr.name.clone());
                    if self.wanted(&key.0, &key.1).is_some() && dialled.insert(key.clone()) {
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
                Some(ended) = tasks.join_next() => {
                    let Ok(key) = ended else { return };
                    self.outages.lock().remove(&key);
                    dialled.remove(&key);
                }
            }
        }
    }

    /// A seed, if it should have a link. A server without a leader can't store one, and leaves the seeds to the others.
    fn wanted(&self, cluster: &ClusterName, name: &SeedName) -> Option<SeedRow> {
        let cluster = self.service.cluster(cluster.as_str()).ok()?;
        let seed = cluster.seed(name.as_str())?;
        let may_dial = cluster.kind != ClusterNetwork::Private && !self.service.is_leaderless();
        let is_listed = seed.is_public && (seed.approved || seed.is_invited());
        (may_dial && is_listed && !self.sites.is_own(seed) && !self.sites.is_here(seed)).then(|| seed.clone())
    }

    async fn keep_linked(&self, cluster: &ClusterName, name: &SeedName) {
        while let Some(seed) = self.wanted(cluster, name) {
            // The seed may have dialled.
            let outcome =
                if self.sites.links.has(cluster, name) { Ok(()) } else { self.dial(cluster, &seed).await };
            let delay = transport::redial_delay(&outcome);
            self.report(cluster, seed, outcome).await;
            sleep(delay).await;
        }
    }

    async fn dial(&self, cluster: &ClusterName, seed: &SeedRow) -> Result<(), LinkError> {
        let (transport, ip) = transport::dial(&seed.addr, &transport::path_at_seed(cluster.as_str())).await?;
        self.serve(cluster, transport, ip, Some(seed.addr.clone())).await
    }

    /// Logs each cause of failure once, and stores a rejection.
    async fn report(&self, cluster: &ClusterName, seed: SeedRow, outcome: Result<(), LinkError>) {
        let key = (cluster.clone(), seed.addr.name.clone());
        // Replicated servers list each other as seeds, and accept no links. Only the verifier can
        // tell them from other servers.
        let may_be_sibling = |error: &LinkError| {
            error.is_unsupported() && seed.public_key.is_none() && self.service.is_replicated()
        };
        let error = match outcome {
            // The seed may have dialled during a failed attempt.
            Err(error) if !may_be_sibling(&error) && !self.sites.links.has(cluster, &seed.addr.name) => error,
            _ => {
                self.outages.lock().remove(&key);
                return;
            }
        };

        {
            let mut outages = self.outages.lock();
            let outage = outages.entry(key).or_default();
            outage.is_rejected = matches!(error, LinkError::Refused(_));
            if outage.failures.record(&error.to_string()) {
                warn!(
                    %cluster,
                    seed = %seed.addr,
                    error = %outage.failures.latest(),
                    "failed to establish link to seed"
                );
            }
        }

        let LinkError::Refused(refusal) = error else { return };
        let is_about_seed = matches!(refusal.code, Code::SeedWrongKey | Code::SeedOtherCluster);
        if is_about_seed && !seed.is_invited() && seed.reason != Some(refusal.code) {
            self.note(cluster, seed, Checked::Refused(refusal.code)).await;
        }
    }

    pub(super) async fn note(&self, cluster: &ClusterName, seed: SeedRow, checked: Checked) {
        if let Err(error) = self.service.note_seed_check(UnixMs::now(), cluster.as_str(), seed, checked).await
        {
            warn!(%error, "failed to save seed check result");
        }
    }
}
