//! Naming and replacement rules for machines that have their own join token.
//!
//! A machine normally joins under the name it was given by `meetpoint login`, while short-lived
//! commands use temporary names. However, users often log in with the hostname and then run
//! `meetpoint up --name home`. To allow this, a machine's first persistent node may pick any name
//! that does not belong to another machine.

use meetpoint_broker::AdmitRequest;
use meetpoint_proto::NodeId;
use meetpoint_proto::id::TokenId;
use meetpoint_proto::name::is_same_name;
use serde_json::json;

use super::audit::{Action, Actor, record};
use super::{Cluster, Service, ServiceError, revocations};
use crate::addons;
use crate::store::clusters::ClusterId;
use crate::store::nodes::{self, NodeRow};
use crate::store::tokens::{self, TokenRow};
use crate::store::{StoreError, Tx};
use crate::util::clock::UnixMs;

/// The key in a node's metadata by which a command says that it uses a machine's key only for a while. The value is the command's name.
/// Such a node is not reported as offline when it leaves.
pub const COMMAND_METADATA: &str = "meetpoint.command";

/// Whether this is the name of a command's temporary node: the command with eight random letters, or `invite` with a token's id.
#[must_use]
pub fn is_temporary_name(name: &str) -> bool {
    match name.rsplit_once('-') {
        Some(("invite", id)) => id.parse::<TokenId>().is_ok(),
        Some(("login" | "pipe" | "forward" | "proxy" | "send" | "offers" | "ping", suffix)) => {
            suffix.len() == 8 && suffix.bytes().all(|byte| byte.is_ascii_lowercase())
        }
        _ => false,
    }
}

/// Whether the machine that owns `token` may take the name of this request. `is_named`: a join that is not stored yet has named it.
pub(super) async fn may_take_name(
    tx: &mut Tx,
    cluster: ClusterId,
    token: &TokenRow,
    request: &AdmitRequest,
    is_named: bool,
) -> Result<bool, StoreError> {
    if is_same_name(&token.label, request.name.as_str()) {
        return Ok(true);
    }
    if !tokens::of_machine(tx, cluster, &request.name).await?.is_empty() {
        return Ok(false);
    }
    Ok(is_temporary_name(request.name.as_str())
        || !(request.ephemeral || is_named || has_lasting_key(tx, cluster, &token.id).await?))
}

async fn has_lasting_key(tx: &mut Tx, cluster: ClusterId, token: &TokenId) -> Result<bool, StoreError> {
    for id in nodes::by_token(&mut **tx, cluster, token).await? {
        let node = nodes::find(&mut **tx, cluster, &id).await?;
        if node.is_some_and(|node| !node.ephemeral && !is_temporary_name(node.name.as_str())) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The own token of a node's machine; `None` if the node came by a shared token or by another right.
pub(crate) async fn own_token(
    tx: &mut Tx,
    cluster: ClusterId,
    node: &NodeId,
) -> Result<Option<TokenId>, StoreError> {
    let Some(id) = nodes::find(&mut **tx, cluster, node).await?.and_then(|node| node.token) else {
        return Ok(None);
    };
    Ok(tokens::find(&mut **tx, cluster, &id).await?.and_then(|token| token.came_by).map(|_| id))
}

impl Service {
    /// Locks a node's machine out, and gives its grant to the machine that has logged in under its name since.
    pub(crate) async fn replace_machine(
        &self,
        now: UnixMs,
        actor: Actor,
        cluster: &str,
        id: NodeId,
    ) -> Result<(), ServiceError> {
        let cluster = self.cluster(cluster)?;
        self.store
            .write(move |tx| Box::pin(async move { replace(tx, now, &actor, &cluster, id).await }))
            .await
    }
}

async fn replace(
    tx: &mut Tx,
    now: UnixMs,
    actor: &Actor,
    cluster: &Cluster,
    id: NodeId,
) -> Result<(), ServiceError> {
    let node = nodes::find(&mut **tx, cluster.id, &id).await?.ok_or(ServiceError::UnknownNode)?;
    let successor = successor(tx, cluster.id, &node).await?;
    addons::machine_replaced(tx, cluster.id, &node, successor).await?;
    let mut keys = vec![id];
    if let Some(token) = own_token(tx, cluster.id, &id).await? {
        tokens::revoke(tx, cluster.id, &token, now.0).await?;
        record(
            tx,
            now,
            actor,
            Action::TokenRevoke,
            &format!("{}/{token}", cluster.name),
            json!({ "with_nodes": true }),
        )
        .await?;
        keys = nodes::by_token(&mut **tx, cluster.id, &token).await?;
    }
    revocations::remove(tx, now, actor, cluster, keys).await?;
    let detail = json!({ "name": node.name.as_str(), "join_token": successor.to_string() });
    record(tx, now, actor, Action::NodeReplace, &format!("{}/{id}", cluster.name), detail).await
}

/// The token of the latest login under a node's name, if that came after the node and has no lasting key yet.
async fn successor(tx: &mut Tx, cluster: ClusterId, node: &NodeRow) -> Result<TokenId, ServiceError> {
    if let Some(id) = tokens::of_machine(tx, cluster, &node.name).await?.first()
        && node.token != Some(*id)
        && tokens::find(&mut **tx, cluster, id)
            .await?
            .is_some_and(|token| token.created_ms >= node.first_seen_ms)
        && !has_lasting_key(tx, cluster, id).await?
    {
        return Ok(*id);
    }
    Err(ServiceError::NoSuccessor(node.name.clone()))
}
