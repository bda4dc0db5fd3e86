//! A survey: the present state of everything that notifications are about.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use meetpoint_broker::{Broker, RefusedView};
use meetpoint_proto::{ClusterName, Code, NodeId, NodeName};

use crate::net::identity::overdue::{CertificateSource, OverdueCertificate};
use crate::service::broker_channel::BrokerHandle;
use crate::service::{COMMAND_METADATA, Service, ServiceError};
use crate::store::StoreError;
use crate::store::nodes::NodeRow;
use crate::store::pending::Candidate;
use crate::telemetry::metrics::process::free_bytes;
use crate::types::warning::{Trouble, Troubles};
use crate::util::clock::UnixMs;

/// Nodes in one query of the registry and of the broker, whose loop waits meanwhile.
const NODES_PER_QUERY: u32 = 500;
/// Refusals in one survey: as many as the broker keeps for a cluster.
const MAX_REFUSALS: usize = 1024;

/// The parts of the server that a survey asks.
pub(crate) struct Sources {
    pub(crate) broker: BrokerHandle,
    /// The data directory.
    pub(crate) data: PathBuf,
    pub(crate) troubles: Arc<Troubles>,
    pub(crate) certificates: Vec<CertificateSource>,
    /// Whether the server sends its nodes away, so that their absence means nothing.
    pub(crate) is_draining: Box<dyn Fn() -> bool + Send + Sync>,
}

/// A registered node that is not ephemeral.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) cluster: ClusterName,
    pub(super) id: NodeId,
    pub(super) name: NodeName,
    pub(super) is_present: bool,
    /// Whether the node's last join was that of a command: see [`COMMAND_METADATA`].
    pub(super) is_command: bool,
    pub(super) first_seen: UnixMs,
    /// Changes with each join and leave, so it shows those between two surveys. Otherwise it changes once an hour at most.
    pub(super) last_seen: UnixMs,
    /// Why the node was refused, if it has been since it was last present.
    pub(super) refused: Option<Code>,
}

/// A node that was refused and has not joined since. It may not have proven its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) cluster: ClusterName,
    pub(super) id: NodeId,
    pub(super) name: NodeName,
    pub(super) code: Code,
    pub(super) source: IpAddr,
}

/// The state at one time.
#[derive(Debug, Clone, Default)]
pub(super) struct Survey {
    pub(super) nodes: Vec<Node>,
    /// The machines that wait for approval.
    pub(super) pending: Vec<(ClusterName, Candidate)>,
    pub(super) refusals: Vec<Refusal>,
    pub(super) certificates: Vec<OverdueCertificate>,
    /// `None` if the system does not say.
    pub(super) free_bytes: Option<u64>,
    /// The troubles of several servers, each with the server's name.
    pub(super) troubles: Vec<(String, Trouble)>,
}

impl Sources {
    /// Takes a survey of the clusters whose home is this server.
    pub(super) async fn survey(&self, service: &Service, now: UnixMs) -> Result<Survey, ServiceError> {
        let data = self.data.clone();
        let mut survey = Survey {
            certificates: self.certificates.iter().flat_map(|source| source(now)).collect(),
            // The disk may be slow.
            free_bytes: tokio::task::spawn_blocking(move || free_bytes(&data)).await.ok().flatten(),
            troubles: self.troubles.of_all.lock().clone(),
            ..Survey::default()
        };
        let clusters: Vec<ClusterName> = service.cache().clusters().keys().cloned().collect();
        for cluster in clusters {
            let mut after = None;
            loop {
                let page = service.nodes(cluster.as_str(), after, NODES_PER_QUERY).await?;
                let of = cluster.clone();
                survey.nodes.extend(self.ask(move |broker| nodes(broker, &of, page.items)).await?);
                after = page.next.and_then(|id| id.parse().ok());
                if after.is_none() {
                    break;
                }
            }
            let waiting = service.pending(now, cluster.as_str(), None, NODES_PER_QUERY).await?.items;
            survey
                .pending
                .extend(waiting.into_iter().map(|waiting| (cluster.clone(), waiting.row.candidate)));
            let room = MAX_REFUSALS - survey.refusals.len();
            survey.refusals.extend(self.ask(move |broker| refusals(broker, &cluster, room)).await?);
        }
        Ok(survey)
    }

    async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&Broker) -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        self.broker.query(question).await.map_err(|_| StoreError::Closed)
    }
}

fn nodes(broker: &Broker, cluster: &ClusterName, rows: Vec<NodeRow>) -> Vec<Node> {
    let node = |row: NodeRow| Node {
        cluster: cluster.clone(),
        id: row.id,
        is_present: broker.peer(cluster, &row.id).is_some(),
        is_command: row.profile.metadata.contains_key(COMMAND_METADATA),
        first_seen: UnixMs(row.first_seen_ms),
        last_seen: UnixMs(row.last_seen_ms),
        refused: broker
            .refused(cluster, &row.id)
            .filter(|refused| matters(refused))
            .map(|refused| refused.code),
        name: row.name,
    };
    rows.into_iter().filter(|row| !row.ephemeral).map(node).collect()
}

fn refusals(broker: &Broker, cluster: &ClusterName, limit: usize) -> Vec<Refusal> {
    let refusal = |refused: &RefusedView| Refusal {
        cluster: cluster.clone(),
        id: refused.node,
        name: refused.name.clone(),
        code: refused.code,
        source: refused.source,
    };
    broker.refused_after(cluster, None).filter(|refused| matters(refused)).take(limit).map(refusal).collect()
}

/// Whether a refusal needs the operator's attention. It does not if the node recovers by itself, or if the
/// operator caused it.
fn matters(refused: &RefusedView) -> bool {
    use Code::{
        ClusterChanged, HandshakeTimeout, RateLimited, Renamed, Replaced, SessionRevoked, Shutdown, TooSlow,
    };
    let passes = matches!(
        refused.code,
        ClusterChanged
            | HandshakeTimeout
            | RateLimited
            | Renamed
            | Replaced
            | SessionRevoked
            | Shutdown
            | TooSlow
    );
    !passes && !refused.ephemeral
}
