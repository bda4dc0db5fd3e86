//! Use cases for public addresses: the operator's grants, and the registry's memory of addresses and certificates.

use meetpoint_ingress::Address;
use meetpoint_proto::id::TokenId;
use serde_json::json;

use super::store::{self, Grant, PublicationRow, PublisherRow, Subject};
use crate::service::audit::{Action, Actor, record};
use crate::service::{Service, ServiceError, machines};
use crate::store::Tx;
use crate::store::clusters::ClusterId;
use crate::store::nodes::NodeRow;
use crate::util::clock::UnixMs;

/// The grants of all clusters.
const MAX_PUBLISHERS: usize = 1_000;

impl Service {
    /// The grants of all clusters.
    pub(crate) async fn publishers(&self) -> Result<Vec<PublisherRow>, ServiceError> {
        Ok(self.store().timed(store::publishers(self.store().reads())).await?)
    }

    /// Returns the grant of a node or join token. `word` is the node's name or ID, or `token:ID`.
    pub(crate) async fn publisher(&self, cluster: &str, word: &str) -> Result<PublisherRow, ServiceError> {
        let wanted = (self.cluster(cluster)?.id, self.grant_subject(cluster, word).await?);
        let mut rows = self.publishers().await?.into_iter();
        rows.find(|row| (row.cluster, row.subject) == wanted).ok_or(ServiceError::UnknownPublisher)
    }

    /// Lets a node publish, or all nodes of a join token. `word` is the node's name or id, or `token:ID`.
    pub(crate) async fn allow_publisher(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        word: &str,
        grant: Grant,
    ) -> Result<PublisherRow, ServiceError> {
        let subject = self.grant_subject(cluster, word).await?;
        let name = match subject {
            Subject::Node(id) => self.node(cluster, &id).await?.name.to_string(),
            Subject::Token(id) => self.token(cluster, &id).await?.label,
        };
        let (target, cluster) = (format!("{cluster}/{subject}"), self.cluster(cluster)?.id);
        let work = self.store().write(move |tx| {
            Box::pin(async move {
                let known = store::publishers(&mut **tx).await?;
                if known.iter().filter(|row| (row.cluster, row.subject) != (cluster, subject)).count()
                    >= MAX_PUBLISHERS
                {
                    return Err(ServiceError::TooManyPublishers);
                }
                store::put_publisher(tx, cluster, subject, &grant).await?;
                let detail = json!({
                    "name": name,
                    "addresses": grant.addresses,
                    "max_addresses": grant.max_addresses,
                    "max_connections": grant.max_connections,
                });
                record(tx, now, &actor, Action::PublisherPut, &target, detail).await?;
                Ok(PublisherRow { cluster, subject, name: Some(name), grant })
            })
        });
        work.await
    }

    /// Takes a grant back. For a node this includes the grant of its machine's own token.
    pub(crate) async fn deny_publisher(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        word: &str,
    ) -> Result<(), ServiceError> {
        let subject = self.grant_subject(cluster, word).await?;
        let (target, cluster) = (format!("{cluster}/{subject}"), self.cluster(cluster)?.id);
        let work = self.store().write(move |tx| {
            Box::pin(async move {
                let mut was_granted = store::delete_publisher(tx, cluster, subject).await?;
                if let Subject::Node(node) = subject
                    && let Some(token) = machines::own_token(tx, cluster, &node).await?
                {
                    was_granted |= store::delete_publisher(tx, cluster, Subject::Token(token)).await?;
                }
                if !was_granted {
                    return Err(ServiceError::UnknownPublisher);
                }
                record(tx, now, &actor, Action::PublisherRemove, &target, json!({})).await
            })
        });
        work.await
    }

    async fn grant_subject(&self, cluster: &str, word: &str) -> Result<Subject, ServiceError> {
        match word.strip_prefix(Subject::TOKEN_PREFIX) {
            Some(id) => id.parse().map(Subject::Token).map_err(|_| ServiceError::UnknownToken),
            None => Ok(Subject::Node(self.node_named(cluster, word).await?.id)),
        }
    }

    /// The published addresses of all clusters.
    pub(crate) async fn publications(&self) -> Result<Vec<PublicationRow>, ServiceError> {
        Ok(self.store().timed(store::publications(self.store().reads())).await?)
    }

    /// Stores the addresses that are new or changed, and frees others.
    pub(crate) async fn note_publications(
        &self,
        changed: Vec<PublicationRow>,
        freed: Vec<PublicationRow>,
    ) -> Result<(), ServiceError> {
        let work = self.store().write(move |tx| {
            Box::pin(async move {
                for row in &freed {
                    store::delete_publication(tx, row.machine.cluster, &row.address).await?;
                }
                for row in &changed {
                    store::put_publication(tx, row).await?;
                }
                Ok(())
            })
        });
        work.await
    }

    /// Frees an address at the operator's request.
    pub(crate) async fn release_publication(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        address: Address,
    ) -> Result<(), ServiceError> {
        let (name, cluster) = (cluster.to_owned(), self.cluster(cluster)?.id);
        let work = self.store().write(move |tx| {
            Box::pin(async move {
                if !store::delete_publication(tx, cluster, &address).await? {
                    return Err(ServiceError::UnknownPublication);
                }
                record(tx, now, &actor, Action::PublicationRelease, &name, json!({ "address": address }))
                    .await
            })
        });
        work.await
    }
}

/// Gives the grant of a replaced node to its successor's join token, because the successor's key is not known yet.
pub(crate) async fn pass_on_grant(
    tx: &mut Tx,
    cluster: ClusterId,
    node: &NodeRow,
    successor: TokenId,
) -> Result<(), ServiceError> {
    let publishers = store::publishers(&mut **tx).await?;
    let of = |subject| publishers.iter().find(|row| (row.cluster, row.subject) == (cluster, subject));
    if let Some(row) = of(Subject::Node(node.id)).or_else(|| of(Subject::Token(node.token?))) {
        store::put_publisher(tx, cluster, Subject::Token(successor), &row.grant).await?;
    }
    if let Some(token) = machines::own_token(tx, cluster, &node.id).await? {
        store::delete_publisher(tx, cluster, Subject::Token(token)).await?;
    }
    Ok(())
}
