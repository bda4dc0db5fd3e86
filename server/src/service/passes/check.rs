//! Evaluates a pass (JWT) like a join or a request for relay credentials, without admitting anyone.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use meetpoint_broker::{AdmitRequest, ConnId};
use meetpoint_proto::pass::derived_name;
use meetpoint_proto::wire::Profile;
use meetpoint_proto::{NodeId, NodeName, PresenceId};

use super::bad;
use crate::service::{Cluster, Service, ServiceError, joins};
use crate::store::StoreError;
use crate::store::attestations::Attestation;
use crate::util::clock::UnixMs;

/// Limits the report for a pass with a room pattern, which can match many closed rooms.
const MAX_REPORTED_BANS: usize = 64;

/// What was read from a pass before it was accepted or rejected.
#[derive(Debug, Default)]
pub(crate) struct PassReport {
    pub(crate) issuer: Option<String>,
    pub(crate) is_for_relay: bool,
    pub(crate) node: Option<NodeId>,
    pub(crate) name: Option<NodeName>,
    pub(crate) owner: Option<String>,
    pub(crate) tags: Vec<String>,
    pub(crate) rooms: Vec<String>,
    pub(crate) until_unix_s: Option<u64>,
    pub(crate) warnings: Vec<String>,
    pub(crate) rejection: Option<ServiceError>,
}

impl Service {
    /// Reports what would happen if a node presented this pass. By default, that is the node to
    /// which the pass is bound.
    pub(crate) async fn check_pass(
        &self,
        now: UnixMs,
        cluster: &Cluster,
        pass: &str,
        node: Option<NodeId>,
    ) -> Result<PassReport, ServiceError> {
        let mut report = PassReport { node, ..PassReport::default() };
        match self.fill_report(now, cluster, pass, &mut report).await {
            Err(error @ ServiceError::Store(_)) => Err(error),
            outcome => Ok(PassReport { rejection: outcome.err(), ..report }),
        }
    }

    async fn fill_report(
        &self,
        now: UnixMs,
        cluster: &Cluster,
        pass: &str,
        report: &mut PassReport,
    ) -> Result<(), ServiceError> {
        let verified = self.verify(now, Some(cluster.id), pass).await?;
        let reader = verified.reader();
        report.issuer = Some(verified.issuer.clone());
        report.until_unix_s = Some(verified.jwt.claims.until_unix_s());
        report.is_for_relay = reader.is_for_relay();
        report.node = report.node.or_else(|| reader.node());

        if report.is_for_relay && report.node.is_none() {
            report.owner = Some(self.verify_relay_pass(now, pass).await?.owner);
            return Ok(());
        }

        let node = report.node.ok_or_else(|| bad(reader.binding_error("the node's ID")))?;
        let grant = self.grant(now, &verified, node).await?;
        report.owner.clone_from(&grant.attestation.attributes.owner);
        report.tags.clone_from(&grant.attestation.attributes.tags);
        report.rooms =
            grant.attestation.pass.as_ref().map(|pass| pass.terms.rooms.clone()).unwrap_or_default();
        report.warnings.clone_from(&grant.warnings);
        report.warnings.extend(self.ban_warnings(now, cluster, node, grant.attestation.clone()).await?);

        let applicant = self.pass_applicant(now, join_request(cluster, node)?, grant).await?;
        report.name = Some(applicant.request.name.clone());
        joins::dry_run(&self.store, cluster.id, &applicant).await?;
        Ok(())
    }

    /// Returns a warning for each room that the pass cannot enter after a removal or a closure.
    async fn ban_warnings(
        &self,
        now: UnixMs,
        cluster: &Cluster,
        node: NodeId,
        attestation: Attestation,
    ) -> Result<Vec<String>, StoreError> {
        let Attestation { attributes, pass: Some(pass) } = attestation else { return Ok(Vec::new()) };
        let cluster = cluster.name.clone();

        let warnings = self.broker.query(move |broker| {
            let owner = attributes.owner.as_deref();
            let bans = broker.bans_against(now.unsigned() / 1000, &cluster, node, owner, &pass.terms);
            let mut by_room = BTreeMap::new();
            for (room, cutoff, refusal) in bans.take(MAX_REPORTED_BANS) {
                // A new pass has to be later than every ban, so report the latest one.
                if by_room.get(room).is_none_or(|(latest, _)| cutoff > *latest) {
                    by_room.insert(room, (cutoff, format!("cannot enter room {room:?}: {}", refusal.hint)));
                }
            }
            by_room.into_values().map(|(_, warning)| warning).collect()
        });
        warnings.await.map_err(|_| StoreError::Closed)
    }
}

/// Creates a join request that has no connection behind it.
fn join_request(cluster: &Cluster, node: NodeId) -> Result<AdmitRequest, ServiceError> {
    Ok(AdmitRequest {
        conn: ConnId(0),
        presence: PresenceId::from_bytes([0; 16]),
        cluster: cluster.name.clone(),
        node,
        name: derived_name(node)?,
        ephemeral: true,
        renamable: false,
        declared: None,
        class: None,
        source: Ipv4Addr::UNSPECIFIED.into(),
        version: String::new(),
        profile: Profile::default(),
        admission: None,
        pass: None,
        visitor_until_unix_s: None,
        name_holder: None,
        is_resumed: false,
    })
}
