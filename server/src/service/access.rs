//! Manages access rules, node owners and node tags.

mod older_syntax;

use std::sync::Arc;

use meetpoint_proto::NodeId;
use meetpoint_proto::access::{Attributes, Rules, Subject};
use serde_json::json;
use tokio::sync::watch;

use super::audit::{Action, Actor, record};
use super::lockouts::check_owner;
use super::{Service, ServiceError, machines};
use crate::store::attestations::{self, Attestation, Attestations};
use crate::store::replica::ENFORCING_SCHEMA;
use crate::store::{Change, nodes, older_schema, rules};
use crate::util::clock::UnixMs;

impl Service {
    /// A cluster's access rules, from memory.
    pub(crate) fn rules(&self, cluster: &str) -> Option<Arc<Rules>> {
        self.cache.access.rules(self.cluster(cluster).ok()?.id)
    }

    /// A receiver that is notified when rules or attributes have changed, or an owner was locked out.
    pub(crate) fn access_changes(&self) -> watch::Receiver<()> {
        self.cache.access.changed.subscribe()
    }

    /// A registered node as the rules see it. Fails if its owner is locked out, or its pass has ended.
    pub(crate) async fn subject(&self, cluster: &str, node: &NodeId) -> Result<Subject, ServiceError> {
        let attestation = self.attestation_in_force(UnixMs::now(), self.cluster(cluster)?.id, node).await?;
        Ok(Subject::new(self.node(cluster, node).await?.name.as_str(), attestation.attributes))
    }

    /// Whether a node is registered by a pass.
    pub(crate) async fn came_by_pass(&self, cluster: &str, node: &NodeId) -> Result<bool, ServiceError> {
        Ok(self.attestation(cluster, node.as_bytes()).await?.pass.is_some())
    }

    /// The attestation of the node or join token with this id.
    pub(crate) async fn attestation(&self, cluster: &str, id: &[u8]) -> Result<Attestation, ServiceError> {
        Ok(self.attestations(cluster, &[id]).await?.of(id)?)
    }

    /// The attestations of the nodes or join tokens with these ids.
    pub(crate) async fn attestations(
        &self,
        cluster: &str,
        ids: &[&[u8]],
    ) -> Result<Attestations, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(attestations::find_all(self.store.reads(), cluster, ids)).await?)
    }

    /// Refuses a restriction while a server that would ignore it may become the leader.
    pub(crate) async fn require_upgraded_servers(&self) -> Result<(), ServiceError> {
        self.require_schema(ENFORCING_SCHEMA).await
    }

    /// Fails if any server may have a data format older than `schema`.
    pub(super) async fn require_schema(&self, schema: i64) -> Result<(), ServiceError> {
        if self.store.is_replicated() && older_schema::common_schema(&self.store).await? < schema {
            return Err(ServiceError::OlderServers);
        }
        Ok(())
    }

    /// Returns a cluster's rules as they were submitted, if they had comments or trailing commas.
    pub(crate) async fn rules_source(&self, cluster: &str) -> Result<Option<String>, ServiceError> {
        let cluster = self.cluster(cluster)?.id;
        Ok(self.store.timed(rules::source(self.store.reads(), cluster)).await?)
    }

    /// Replaces a cluster's rules.
    pub(crate) async fn put_rules(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        new: Rules,
        source: Option<String>,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        older_syntax::check(&self.store, new.document()).await?;
        self.require_upgraded_servers().await?;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let document = new.document();
                if !rules::put(tx, cluster.id, document, source).await? {
                    return Ok(());
                }
                let detail = json!({ "rules": document.rules.len(), "tests": document.tests.len() });
                record(tx, now, &actor, Action::RulesPut, cluster.name.as_str(), detail).await
            })
        });
        work.await
    }

    /// Removes a cluster's rules, which allows everything.
    pub(crate) async fn remove_rules(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                if !rules::delete(tx, cluster.id).await? {
                    return Err(ServiceError::NoRules);
                }
                record(tx, now, &actor, Action::RulesRemove, cluster.name.as_str(), json!({})).await
            })
        });
        work.await
    }

    /// Sets a node's owner and tags. A machine's own join token and its other nodes get them too, because its commands have their own keys.
    pub(crate) async fn set_attributes(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        id: NodeId,
        attributes: Attributes,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        self.require_upgraded_servers().await?;
        let work = self.store.write(move |tx| {
            Box::pin(async move {
                let node = nodes::find(&mut **tx, cluster.id, &id).await?.ok_or(ServiceError::UnknownNode)?;
                if attestations::find(&mut **tx, cluster.id, id.as_bytes()).await?.pass.is_some() {
                    return Err(ServiceError::AttributesOfPass);
                }
                check_owner(&mut **tx, cluster.id, &attributes).await?;
                let mut keys = vec![id];
                if let Some(token) = machines::own_token(tx, cluster.id, &id).await? {
                    attestations::put_token(tx, cluster.id, &token, attributes.clone()).await?;
                    keys = nodes::by_token(&mut **tx, cluster.id, &token).await?;
                }
                let detail =
                    json!({ "name": node.name.as_str(), "owner": attributes.owner, "tags": attributes.tags });
                let attestation = Attestation { attributes, pass: None };
                for key in keys {
                    attestations::put_nodes(tx, cluster.id, &[(key, &attestation)]).await?;
                    tx.mark_changed(Change::Attributes(cluster.id, key));
                }
                record(tx, now, &actor, Action::NodeSetAttributes, &format!("{}/{id}", cluster.name), detail)
                    .await
            })
        });
        work.await
    }
}
