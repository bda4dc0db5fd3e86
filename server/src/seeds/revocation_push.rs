//! Pushes a cluster's revocations to its seeds.
//!
//! When a seed is itself a server, it admits cluster members based on their membership
//! certificates. A removed node's certificate stays valid for up to a day, so without a signed
//! revocation the seed would keep admitting that node.
//!
//! Revocations are not secret and are self-authenticating, so there is no need to authenticate the
//! recipient. All active revocations are resent periodically, in case a server was down or has lost
//! them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use meetpoint_proto::wire::RevocationText;
use meetpoint_proto::{AddressClass, ClusterNetwork, EffectiveNetwork, addr};
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::http_client::{Request, fetch};
use super::seed_identity::SeedIdentity;
use crate::service::{Cluster, MAX_REVOCATIONS_PER_REQUEST, Service};
use crate::types::seed_host::lookup;
use crate::util::clock::UnixMs;

/// The interval between rounds if no node is removed.
const PUSH_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Timeout for one seed. One that hangs delays the others by no more than this.
const PUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends the revocations of clusters to their seeds.
pub(crate) struct RevocationPusher {
    service: Arc<Service>,
    seed_identity: Arc<SeedIdentity>,
}

impl RevocationPusher {
    pub(crate) fn new(service: &Arc<Service>, seed_identity: &Arc<SeedIdentity>) -> Self {
        Self { service: Arc::clone(service), seed_identity: Arc::clone(seed_identity) }
    }

    /// Runs until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let mut rounds = interval(PUSH_INTERVAL);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = self.service.cache().node_removed.notified() => {}
                _ = rounds.tick() => {}
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = self.round() => {}
            }
        }
    }

    async fn round(&self) {
        let told = match self.service.signed_revocations(UnixMs::now()).await {
            Ok(told) => told,
            Err(error) => return warn!(%error, "failed to load revocations to send to seeds"),
        };
        for (cluster, texts) in told {
            for seed in cluster.seeds.iter().filter(|seed| seed.approved) {
                for ip in lookup(&seed.addr).await.into_iter().filter(|ip| may_tell(&cluster, *ip)).take(1) {
                    let at = SocketAddr::new(ip, seed.addr.port);
                    if !self.seed_identity.is_at(at) {
                        tell(at, &cluster, &texts).await;
                    }
                }
            }
        }
    }
}

/// Whether the cluster's network type allows contacting this address.
fn may_tell(cluster: &Cluster, ip: IpAddr) -> bool {
    match addr::classify(ip) {
        AddressClass::Public => cluster.kind != ClusterNetwork::Private,
        AddressClass::Loopback | AddressClass::Private => cluster.effective == EffectiveNetwork::Private,
        AddressClass::Special => false,
    }
}

async fn tell(at: SocketAddr, cluster: &Cluster, texts: &[RevocationText]) {
    for texts in texts.chunks(MAX_REVOCATIONS_PER_REQUEST) {
        let request = Request {
            method: Method::POST,
            path: format!("/v1/clusters/{}/revocations", cluster.name),
            body: json!({ "revocations": texts }).to_string().into_bytes(),
        };
        match timeout(PUSH_TIMEOUT, fetch(at, request)).await {
            Ok(Ok((status, _))) if status.is_success() => {}
            // The seed may not serve this cluster, or may be the home of another one of that name. The next round tries again.
            Ok(Ok((status, _))) => debug!(%at, %status, "seed rejected revocations"),
            Ok(Err(error)) => return debug!(%at, %error, "failed to send revocations to seed"),
            Err(_) => return debug!(%at, "timed out sending revocations to seed"),
        }
    }
}
