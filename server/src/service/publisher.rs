//! Publishes the changes from each commit to the rest of the server.
//!
//! A single task processes all commits in order. It updates the [`Cache`], notifies the broker and
//! emits events, and only then responds to the caller. This guarantees that a committed change
//! takes effect even if the caller has disconnected, and that it is already in effect by the time
//! the caller gets a response.
//!
//! Changes are described in terms of rows rather than the operation that made them, so commits
//! replicated from another server are published in the same way as local ones.
//!
//! This task intentionally never queries the registry. Each commit includes the changed rows, so
//! the task never waits for SQLite. The task exits when the registry writer stops.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use meetpoint_broker::{ClusterConfig, Input, OriginPattern};
use meetpoint_proto::{ClusterName, ClusterNetwork, Code, NodeId, SeedAddr, SeedStatus};
use meetpoint_turn::{Secrets, User};
use tokio::sync::mpsc;
use tracing::{error, info, warn};

use super::cache::Cache;
use super::relay_keys::{sound_secrets, user};
use super::{Cluster, DEFAULT_CLUSTER, Foreign, ForeignClusters};
use crate::config::data_dir::DataDir;
use crate::config::secrets;
use crate::service::broker_channel::BrokerHandle;
use crate::store::clusters::{ClusterId, ClusterLimits, ClusterRow};
use crate::store::foreign::ForeignRow;
use crate::store::relay::SecretRow;
use crate::store::seeds::{Placement, SeedRow};
use crate::store::{Commit, NodeChange, Rows};
use crate::telemetry::events::{Event, Hub, Sender};

/// The status in the event for a deleted seed.
const DELETED: &str = "deleted";

/// The task that tells the parts of the server what commits have changed.
pub(super) struct Publisher {
    pub(super) cache: Arc<Cache>,
    pub(super) events: Hub,
    pub(super) broker: BrokerHandle,
    /// Weak, so that a stopped server releases its data directory even while this task still runs.
    pub(super) data: Weak<DataDir>,
    /// Nodes of the cluster `default` join without a token.
    pub(super) open_join: bool,
    pub(super) configured_origins: Vec<OriginPattern>,
    /// The secret from which the keys are derived that sign welcomes to foreign clusters.
    pub(super) welcome_secret: [u8; 32],
    /// The clusters as they were last sent to the broker.
    pub(super) served: BTreeMap<ClusterName, ClusterConfig>,
    /// True for the first commit, which loads the existing rows and so publishes no events.
    pub(super) is_start: bool,
}

impl Publisher {
    /// Runs as long as the registry can be written.
    pub(super) async fn run(mut self, mut commits: mpsc::Receiver<Commit>) {
        while let Some(mut commit) = commits.recv().await {
            for rows in std::mem::take(&mut commit.rows) {
                self.publish(rows).await;
            }
            self.is_start = false;
            commit.answer();
        }
    }

    async fn publish(&mut self, rows: Rows) {
        match rows {
            Rows::Clusters(rows) => {
                self.clusters(rows);
                self.tell_broker_of_clusters().await;
            }
            Rows::ForeignClusters(rows) => {
                self.foreign_clusters(rows);
                self.tell_broker_of_clusters().await;
            }
            Rows::RelayUsers(rows) => self.relay_users(|list, realm| {
                *list = rows.iter().filter_map(|row| user(row, realm)).collect();
            }),
            Rows::RelayUser(name, row) => self.relay_users(|list, realm| {
                list.retain(|known| **known.name() != *name);
                list.extend(row.as_ref().and_then(|row| user(row, realm)));
            }),
            Rows::RelayRestrictions(restrictions) => self.cache.set_relay_restrictions(restrictions),
            Rows::RestrictedUsers(update) => self.cache.update_relay_restrictions(update),
            Rows::RelaySecrets(rows) => self.relay_secrets(rows).await,
            Rows::Revocations(rows) => self.revocations(&rows).await,
            Rows::SessionEnd(cluster, node) => {
                let cluster = self.cluster(cluster);
                let end = cluster.map(|cluster| Input::EndPresence { cluster, node });
                self.tell_broker(end.into_iter().collect()).await;
                self.cache.node_changed.notify_one();
            }
            Rows::Node(cluster, node, change) => self.node(cluster, node, change).await,
            Rows::Registration(node) => self.cache.watchers.wake(node),
            Rows::Rules(rows) => {
                for (id, document) in rows {
                    self.cache.access.set_rules(id, document.as_deref());
                    let rules = self.cache.access.rules(id);
                    self.access_changed(id, |cluster| Input::Rules { cluster, rules }).await;
                }
            }
            Rows::Issuers(rows) => self.cache.access.set_issuers(rows),
            Rows::Attributes(id, node, attributes) => {
                self.access_changed(id, |cluster| Input::Attributes { cluster, node, attributes }).await;
            }
            Rows::LockOut(id, owner) => {
                self.access_changed(id, |cluster| Input::LockOut { cluster, owner }).await;
            }
            Rows::PassEnd(id, node) => {
                self.access_changed(id, |cluster| Input::EndPass { cluster, node }).await;
            }
            Rows::RoomBans(rows) => {
                let input = |(id, key, ban)| Some(Input::RoomBan { cluster: self.cluster(id)?, key, ban });
                self.tell_broker(rows.into_iter().filter_map(input).collect()).await;
            }
            Rows::ScopedTokens(rows) => self.cache.scoped_tokens.set(rows),
            Rows::Leases(rows) => {
                let holder = |(cluster, name, holder)| {
                    Some(Input::Lease { cluster: self.cluster(cluster)?, name, holder })
                };
                self.tell_broker(rows.into_iter().filter_map(holder).collect()).await;
            }
        }
    }

    /// Publishes a change of who may do what. It does not concern a foreign cluster that has taken the name.
    async fn access_changed(&self, cluster: ClusterId, input: impl FnOnce(ClusterName) -> Input) {
        let cluster = self.cluster(cluster).filter(|name| !self.cache.foreign().contains_key(name));
        let inputs = cluster.map(input).into_iter().collect();
        self.tell_broker(inputs).await;
        self.cache.access.changed.send_replace(());
        self.cache.node_changed.notify_one();
    }

    /// The rules of an own cluster that the broker does not serve yet.
    fn initial_rules(&self, config: &ClusterConfig) -> Option<Input> {
        let is_new = config.home.is_none() && !self.served.contains_key(&config.name);
        let id = self.cache.clusters().get(&config.name).filter(|_| is_new)?.id;
        Some(Input::Rules { cluster: config.name.clone(), rules: Some(self.cache.access.rules(id)?) })
    }

    /// Sends inputs to the broker. A failure is ignored, because the server ends if the broker is gone.
    async fn tell_broker(&self, inputs: Vec<Input>) {
        if !inputs.is_empty() {
            let _ = self.broker.tell(inputs).await;
        }
    }

    fn cluster(&self, id: ClusterId) -> Option<ClusterName> {
        self.cache.cluster_name(id)
    }

    fn clusters(&self, rows: Vec<(ClusterRow, Vec<SeedRow>)>) {
        let before = self.cache.clusters();
        let of = |(row, seeds): (ClusterRow, _)| {
            let is_default = row.name.as_str() == DEFAULT_CLUSTER;
            let origins = if is_default { self.configured_origins.clone() } else { Vec::new() };
            Arc::new(Cluster::new(row, seeds, self.open_join && is_default, origins))
        };
        let now: Vec<Arc<Cluster>> = rows.into_iter().map(of).collect();
        let by_name = now.iter().map(|cluster| (cluster.name.clone(), Arc::clone(cluster)));
        self.cache.set_clusters(Arc::new(by_name.collect()));
        for cluster in &now {
            self.publish_cluster(before.get(&cluster.name), cluster);
        }
        for gone in before.values().filter(|before| now.iter().all(|now| now.name != before.name)) {
            self.publish_state(gone, "removed");
        }
    }

    /// Publishes the changes of a cluster and its seeds.
    fn publish_cluster(&self, before: Option<&Arc<Cluster>>, now: &Cluster) {
        let seeds = before.map_or(&[][..], |before| &before.seeds);
        for gone in seeds.iter().filter(|seed| now.seed(seed.addr.name.as_str()).is_none()) {
            self.publish_seed(&now.name, gone, DELETED);
        }
        for seed in &now.seeds {
            let known = seeds.iter().find(|known| known.addr.name == seed.addr.name);
            if known.is_none_or(|known| published_fields(known) != published_fields(seed)) {
                self.publish_seed(&now.name, seed, seed.status.as_str());
            }
        }
        if before.is_some_and(|before| before.limits != now.limits) {
            let ClusterLimits { admit_relayed, max_nodes } = now.limits;
            info!(cluster = %now.name, admit_relayed, max_nodes, "cluster limits changed");
        }
        match before {
            None if self.is_start => self.publish_state(now, "start"),
            None => self.publish_state(now, "added"),
            Some(before) if before.effective != now.effective => self.publish_state(now, "seeds"),
            Some(_) => {}
        }
    }

    fn publish_state(&self, cluster: &Cluster, reason: &'static str) {
        let Cluster { name, kind, effective, .. } = cluster;
        info!(cluster = %name, %kind, %effective, reason, "cluster state updated");
        let state = Event::ClusterState { kind: *kind, effective: *effective, reason: Some(reason) };
        self.events.publish(name, Sender::Server, &state);
    }

    fn publish_seed(&self, cluster: &ClusterName, seed: &SeedRow, status: &'static str) {
        let SeedAddr { name, host, port } = seed.addr.clone();
        let reason = seed.reason.map(Code::as_str);
        info!(%cluster, %name, %host, port, status, reason, approved = seed.approved, "seed status updated");
        let event = Event::SeedStatus { name, host: host.to_string(), port, status, reason };
        self.events.publish(cluster, Sender::Server, &event);
    }

    fn foreign_clusters(&self, rows: Vec<ForeignRow>) {
        let before = self.cache.foreign();
        let of = |row: ForeignRow| (row.name.clone(), Arc::new(Foreign::new(row, &self.welcome_secret)));
        let now: ForeignClusters = Arc::new(rows.into_iter().map(of).collect());
        self.cache.set_foreign(Arc::clone(&now));
        if self.is_start {
            return;
        }
        let added = now.keys().filter(|name| !before.contains_key(*name)).map(|name| (name, "foreign_added"));
        let gone =
            before.keys().filter(|name| !now.contains_key(*name)).map(|name| (name, "foreign_removed"));
        for (name, reason) in added.chain(gone) {
            info!(cluster = %name, reason, "foreign cluster added or removed");
            // A foreign cluster's effective network type is this server's own, so the event includes it.
            let (kind, effective) = (ClusterNetwork::Dynamic, self.cache.effective_here());
            let state = Event::ClusterState { kind, effective, reason: Some(reason) };
            self.events.publish(name, Sender::Server, &state);
        }
    }

    /// Sends the broker the clusters that have changed since the last call.
    async fn tell_broker_of_clusters(&mut self) {
        let now = self.cache.broker_clusters();
        let is_another =
            |before: &ClusterConfig| now.get(&before.name).is_none_or(|now| now.home != before.home);
        let gone: Vec<ClusterName> = self
            .served
            .values()
            .filter(|before| is_another(before))
            .map(|before| before.name.clone())
            .collect();
        self.served.retain(|name, _| !gone.contains(name));
        let is_new = |config: &&ClusterConfig| {
            let before = self.served.get(&config.name);
            before.is_none_or(|before| {
                (before.effective, before.admit_relayed) != (config.effective, config.admit_relayed)
                    || before.origins != config.origins
            })
        };
        let changed = now.values().filter(is_new).cloned().map(Input::Cluster);
        let gone = gone.into_iter().map(|cluster| Input::ClusterGone { cluster });
        let inputs =
            gone.chain(changed).chain(now.values().filter_map(|config| self.initial_rules(config))).collect();
        self.served = now;
        self.tell_broker(inputs).await;
    }

    fn relay_users(&self, change: impl FnOnce(&mut Vec<User>, &str)) {
        let users = self.cache.relay_users();
        let mut list = users.as_slice().to_vec();
        change(&mut list, users.realm());
        match users.with(list) {
            Ok(users) => self.cache.set_relay_users(users),
            Err(error) => error!(%error, "failed to update relay users; keeping the current list"),
        }
    }

    async fn relay_secrets(&self, rows: Vec<SecretRow>) {
        let (rows, secrets) = sound_secrets(rows);
        let secrets = match Secrets::new(secrets) {
            Ok(secrets) => secrets,
            Err(error) => {
                return error!(
                    %error,
                    "failed to update TURN credential secrets; keeping the current ones"
                );
            }
        };
        let before = self.cache.relay_secrets();
        for gone in before.rows.iter().filter(|before| rows.iter().all(|row| row.id != before.id)) {
            info!(secret = gone.id, "TURN credential secret removed");
        }
        let current = rows.first().cloned();
        self.cache.set_relay_secrets(rows, secrets);
        if let Some(current) = current.filter(|now| before.rows.first().is_none_or(|row| row.id != now.id)) {
            info!(secret = current.id, "new TURN credential secret is active");
            self.write_secret(current.secret).await;
        }
    }

    /// Writes the current secret to its file, for programs that mint credentials themselves, unless the file has it already.
    async fn write_secret(&self, secret: String) {
        let Some(data) = self.data.upgrade() else { return };
        let write = move || secrets::write_credential_secret(&data, &secret);
        match tokio::task::spawn_blocking(write).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                warn!(%error, "failed to update the credential secret file; the file is out of date");
            }
            Err(error) => {
                warn!(%error, "failed to update the credential secret file; the file may be out of date");
            }
        }
    }

    async fn node(&self, cluster: ClusterId, node: NodeId, change: NodeChange) {
        let Some(cluster) = self.cluster(cluster) else { return };
        match change {
            NodeChange::Approval { name, status } => {
                info!(%cluster, %node, %name, status, "node approval status changed");
                self.events.publish(&cluster, Sender::Server, &Event::NodeApproval { node, name, status });
            }
            NodeChange::Renamed { name, former, owner } => {
                info!(%cluster, %node, %name, %former, "node renamed");
                self.events.publish(
                    &cluster,
                    Sender::Server,
                    &Event::NodeRename { node, owner, name, former },
                );
                self.tell_broker(vec![Input::Renamed { cluster, node }]).await;
                self.cache.node_changed.notify_one();
            }
        }
    }

    async fn revocations(&self, rows: &[(ClusterId, NodeId, Option<i64>)]) {
        let input = |(cluster, node, until_s): &(ClusterId, NodeId, Option<i64>)| {
            let (cluster, node) = (self.cluster(*cluster)?, *node);
            Some(match until_s {
                Some(until_s) => {
                    Input::Revoke { cluster, node, until_unix_s: (*until_s).max(0).unsigned_abs() }
                }
                None => Input::Restore { cluster, node },
            })
        };
        self.tell_broker(rows.iter().filter_map(input).collect()).await;
        if rows.iter().any(|(.., until_s)| until_s.is_some()) {
            self.cache.node_removed.notify_one();
            self.cache.node_changed.notify_one();
        }
    }
}

/// The fields of a seed whose change is published. The time of its last verification is not among them.
fn published_fields(row: &SeedRow) -> (&SeedAddr, bool, bool, SeedStatus, Option<Code>, &Placement, bool) {
    (&row.addr, row.is_public, row.approved, row.status, row.reason, &row.placement, row.is_draining)
}
