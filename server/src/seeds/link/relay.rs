//! Adds the relay of a linked seed to the relay fleet.

use std::time::Duration;

use meetpoint_broker::seed_relay_id;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::{ClusterName, PublicKey, SeedName};
use meetpoint_turn::Secrets;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep;
use tracing::warn;

use crate::relay::fleet::{Member, RelayName, Request, SeedUsers};
use crate::relay::seed_link::messages::{HEARTBEAT_INTERVAL, SEED_HEARTBEAT_INTERVAL, ToSeed};
use crate::service::{Cluster, Service};
use crate::util::clock::UnixMs;

/// How often a seed is asked for its users' bytes. A user can exceed a quota for so long.
const USAGE_INTERVAL: Duration = Duration::from_secs(5);

/// The relay of a seed, for the time of one link.
pub(super) struct SeedRelay {
    pub(super) member: Member,
    cluster: ClusterName,
    /// False for a seed of an earlier release.
    joins_fleet: bool,
}

impl SeedRelay {
    pub(super) fn join(
        service: &Service,
        cluster: &Cluster,
        name: &SeedName,
        key: &PublicKey,
        secrets: Secrets,
        joins_fleet: bool,
    ) -> Self {
        // No connection has this binding, so its signature stays secret. Every leader gets the same one (RFC 8032).
        let label = Sha256::new_with_prefix("meetpoint/v1/seed/pseudonyms").chain_update(key.as_bytes());
        let signature = cluster.prove_link(&ChannelBinding::from_bytes(label.finalize().into()));
        let users = SeedUsers::new(secrets, signature.as_bytes());
        let name = RelayName { id: seed_relay_id(name), cluster: Some(cluster.name.clone()) };
        let heartbeat = if joins_fleet { SEED_HEARTBEAT_INTERVAL } else { HEARTBEAT_INTERVAL };
        Self {
            member: service.fleet().join(name, Some(heartbeat), Some(users)),
            cluster: cluster.name.clone(),
            joins_fleet,
        }
    }

    /// Never returns.
    pub(super) async fn run(
        &self,
        service: &Service,
        requests: mpsc::Sender<ToSeed>,
        answers: mpsc::Receiver<Value>,
    ) {
        let answers = Mutex::new(answers);
        tokio::join!(
            self.member.run(|request| self.exchange(request, &requests, &answers)),
            self.member.send_restrictions(service.cache().relay_keys()),
            self.collect_usage(service),
        );
    }

    async fn exchange(
        &self,
        request: Request,
        requests: &mpsc::Sender<ToSeed>,
        answers: &Mutex<mpsc::Receiver<Value>>,
    ) -> Option<Value> {
        if !self.joins_fleet {
            return Some(Value::Null);
        }
        requests.send(ToSeed::Fleet { request }).await.ok()?;
        answers.lock().await.recv().await
    }

    /// While no server leads, the seed keeps its sums.
    async fn collect_usage(&self, service: &Service) {
        while !service.is_leaderless() {
            sleep(USAGE_INTERVAL).await;
            let usage = self.member.take_usage().await;
            let usage = service.node_accounts().charge_owners(usage, Some(&self.cluster));
            if let Err(error) = service.add_relay_usage(UnixMs::now(), usage).await {
                warn!(
                    %error,
                    "failed to save relay usage from seed; this traffic will not count toward quotas"
                );
            }
        }
    }
}
