//! Runs registry (database) operations on behalf of the broker: joins, renewals, credentials and
//! leases.
//!
//! Each operation runs in a separate task, so the broker loop never waits for the database. The
//! response is sent back to the loop through a channel and converted into an input for the broker.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint_broker::{AdmitRequest, ConnId, Input, LeaseChange, LeaseChanged, StunCredential};
use meetpoint_proto::wire::{Pass, Refusal};
use meetpoint_proto::{ClusterName, Code, NodeId, NodeName, PresenceId};
use tracing::{debug, info, warn};

use super::BrokerTask;
use super::lookups::Lookup;
use crate::service::{Admission, CERTIFICATE_LIFETIME_S, Service, ServiceError};
use crate::store::StoreError;
use crate::store::attestations::Attestation;
use crate::types::limits::{Key, Verdict};
use crate::util::clock::UnixMs;

/// The response to a registry request.
pub(super) enum RegistryResponse {
    /// The outcome of a join.
    Join(Join),
    /// A batch of lookups for offline peers, with the node ID of each peer that was found in the
    /// registry.
    Peers(Vec<Lookup>, Result<Vec<Option<NodeId>>, ServiceError>),
    /// The error for a member that tried to connect to an unregistered node.
    UnknownPeer { conn: ConnId, request: u32, refusal: Refusal },
    /// The outcome of a member's request to renew its certificate.
    Renewal(ConnId, Result<Admission, ServiceError>),
    /// The outcome of a member's request to replace its pass (JWT).
    PassRenewal(ConnId, Result<Admission, ServiceError>),
    /// A STUN credential for a member, issued after the cluster's effective network type changed to
    /// PUBLIC. `None` if the credential could not be issued.
    Credential(ConnId, Option<StunCredential>),
    /// When the access of a member's offline peers expires.
    Passes(ConnId, Result<Vec<(NodeId, Option<u64>)>, ServiceError>),
    /// The outcome of a lease change.
    Lease(Box<LeaseChange>, Result<LeaseChanged, ServiceError>),
}

/// A join and its outcome.
pub(super) struct Join {
    conn: ConnId,
    cluster: ClusterName,
    node: NodeId,
    name: NodeName,
    source: IpAddr,
    ephemeral: bool,
    has_pass: bool,
    result: Result<Admission, NotAdmitted>,
}

/// The reason a node was not admitted.
enum NotAdmitted {
    /// The node is not registered, and too many joins from its source address have failed. Contains
    /// the retry delay.
    RateLimited(Duration),
    /// The registry rejected the join.
    Rejected(ServiceError),
}

impl BrokerTask {
    /// Spawns a task that submits a join to the registry.
    ///
    /// After too many failed joins, a source address is blocked for all but registered nodes. The
    /// node's key has already been verified at this point, so registered nodes can safely be
    /// exempted. This stops an attacker who is guessing tokens from locking out members behind the
    /// same address.
    pub(super) fn admit(&mut self, request: AdmitRequest) {
        let AdmitRequest { conn, node, source, ephemeral, .. } = request;
        let now = Instant::now();
        let has_pass = request.pass.is_some();

        // Nodes with a pass are exempt. A pass cannot be guessed, and application users often share
        // a public IP address with unrelated clients.
        let penalty = if has_pass { None } else { self.limiters.failures.wait(now, Key::source(source)) };
        if penalty.is_some()
            && let Verdict::Refuse { wait } = self.limiters.returns.count(now, Key::Node(node))
        {
            return self.broker.handle(now, Input::Held { conn, wait });
        }

        let cluster = request.cluster.clone();
        let name = request.name.clone();
        self.joining.insert((cluster.clone(), node, conn), Vec::new());

        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            let result = join(&service, request, penalty).await;
            RegistryResponse::Join(Join { conn, cluster, node, name, source, ephemeral, has_pass, result })
        });
    }

    /// Asks the registry to renew a membership certificate.
    pub(super) fn renew(&self, conn: ConnId, presence: PresenceId, cluster: ClusterName, node: NodeId) {
        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            let result = service.renew(UnixMs::now(), &cluster, node, presence).await;
            RegistryResponse::Renewal(conn, result)
        });
    }

    /// Asks the registry to replace a member's pass.
    pub(super) fn renew_pass(
        &self,
        conn: ConnId,
        presence: PresenceId,
        cluster: ClusterName,
        node: NodeId,
        pass: Pass,
    ) {
        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            let result = service.renew_pass(UnixMs::now(), &cluster, node, presence, &pass).await;
            RegistryResponse::PassRenewal(conn, result)
        });
    }

    /// Requests a STUN credential for a member after the cluster's effective network type changes
    /// to PUBLIC.
    pub(super) fn mint(&self, conn: ConnId, presence: PresenceId) {
        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            let now = UnixMs::now();
            let until_unix_s = now.unsigned() / 1000 + CERTIFICATE_LIFETIME_S;
            let credential = service.mint_for_presence(now, &presence, until_unix_s).await;
            let credential = credential
                .inspect_err(|error| warn!(session = %presence, %error, "failed to issue TURN credentials"))
                .ok();
            RegistryResponse::Credential(conn, credential)
        });
    }

    /// Looks up the passes of a member's offline peers.
    pub(super) fn find_passes(&self, conn: ConnId, cluster: ClusterName, peers: Vec<NodeId>) {
        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            RegistryResponse::Passes(conn, service.access_expiries(cluster.as_str(), peers).await)
        });
    }

    /// Asks the registry to apply a change to a lease.
    pub(super) fn change_lease(&self, change: Box<LeaseChange>) {
        let service = Arc::clone(&self.service);
        self.spawn_request(async move {
            let result = service.change_lease(&change).await;
            RegistryResponse::Lease(change, result)
        });
    }

    /// Runs a registry request in a new task and sends its response to the broker loop.
    pub(super) fn spawn_request(&self, request: impl Future<Output = RegistryResponse> + Send + 'static) {
        let responses = self.response_sender.clone();
        self.tasks.spawn(async move {
            // This only fails if the broker loop has stopped.
            let _ = responses.send(request.await).await;
        });
    }

    /// Converts a registry response into an input for the broker.
    pub(super) fn handle_registry_response(&mut self, response: RegistryResponse) {
        let input = match response {
            RegistryResponse::Join(join) => return self.finish_join(join),
            RegistryResponse::Peers(batch, found) => return self.looked_up(batch, found),
            RegistryResponse::UnknownPeer { conn, request, refusal } => {
                Input::Absent { conn, request, registered: None, refusal }
            }
            RegistryResponse::Renewal(conn, Ok(Admission { not_after_unix_s, credential, .. })) => {
                Input::Renewed { conn, not_after_unix_s, credential }
            }
            RegistryResponse::Renewal(conn, Err(error)) => {
                info!(conn = conn.0, %error, "failed to renew membership certificate");
                Input::NotRenewed { conn, code: error.code() }
            }
            RegistryResponse::PassRenewal(
                conn,
                Ok(Admission { not_after_unix_s, credential, attestation, .. }),
            ) => {
                self.send_attestation(conn, attestation);
                Input::Renewed { conn, not_after_unix_s, credential }
            }
            RegistryResponse::PassRenewal(conn, Err(error)) => {
                debug!(conn = conn.0, %error, "pass renewal rejected");
                let refusal = match error.code() {
                    Code::Storage => Refusal::new(Code::Storage),
                    code => Refusal::new(code).detail(error),
                };
                Input::PassRefused { conn, refusal }
            }
            RegistryResponse::Credential(conn, credential) => Input::Credential { conn, credential },
            RegistryResponse::Passes(conn, Ok(expiries)) => Input::PassesFound { conn, expiries },
            RegistryResponse::Passes(conn, Err(error)) => {
                return warn!(conn = conn.0, %error, "failed to look up the passes of offline peers; retrying");
            }
            RegistryResponse::Lease(change, result) => {
                let result = result.map_err(|error| {
                    let LeaseChange { cluster, name, .. } = &*change;
                    debug!(%cluster, lease = %name, %error, "failed to update lease");
                    error.code()
                });
                Input::LeaseChanged { change, result }
            }
        };

        self.broker.handle(Instant::now(), input);
    }

    /// Gives the broker the node's attributes and the terms of its pass, if any.
    fn send_attestation(&mut self, conn: ConnId, attestation: Attestation) {
        if !attestation.is_empty() {
            let Attestation { attributes, pass } = attestation;
            self.broker.handle(
                Instant::now(),
                Input::Attested { conn, attributes, pass: pass.map(|pass| pass.terms) },
            );
        }
    }

    /// Reports the outcome of a join to the broker, then replays any inputs that arrived in the
    /// meantime.
    fn finish_join(&mut self, join: Join) {
        let Join { conn, cluster, node, name, source, ephemeral, has_pass, result } = join;

        let mut pending = self.joining.remove(&(cluster.clone(), node, conn)).unwrap_or_default();
        let owner = result.as_ref().ok().and_then(|admission| admission.attestation.attributes.owner.clone());
        remove_unrelated_lockouts(&mut pending, owner);

        let input = match result {
            Ok(Admission { not_after_unix_s, credential, session_token, given_name, attestation }) => {
                self.send_attestation(conn, attestation);
                if (ephemeral || has_pass) && !self.connections.contains_key(&conn) {
                    // Ephemeral nodes and nodes with a pass are normally deleted when their session
                    // ends. This node disconnected before its session started, so delete it now.
                    self.forget(&cluster, node);
                }
                Input::Admitted {
                    conn,
                    not_after_unix_s,
                    credential,
                    resume_token: session_token,
                    given_name,
                }
            }
            Err(NotAdmitted::RateLimited(wait)) => Input::Held { conn, wait },
            Err(NotAdmitted::Rejected(error)) => {
                let code = error.code();
                if matches!(code, Code::BadToken | Code::BadSecret | Code::BadPass) {
                    self.right_refused(node, source, &cluster, &error);
                }
                if has_pass && let ServiceError::NameTaken(name) = &error {
                    self.broker.handle(Instant::now(), Input::NameFromPass { conn, name: name.clone() });
                }
                if matches!(error, ServiceError::TooManyNodes) {
                    warn!(%cluster, %node, %name, %error, "new node rejected");
                }

                if code == Code::Storage {
                    warn!(%cluster, %node, %error, "failed to save join to the registry");
                    // Other storage errors may contain file names, so their details are not sent to
                    // the node.
                    let has_no_leader =
                        matches!(error, ServiceError::Store(StoreError::NotLeading | StoreError::NoLeader));
                    Input::Refused { conn, code, detail: has_no_leader.then(|| error.to_string()) }
                } else {
                    // An untrusted node must not learn the address of the name's current holder.
                    let is_trusted = !has_pass && self.service.rules(cluster.as_str()).is_none();
                    let holder = if code == Code::NameTaken && is_trusted {
                        self.describe_name_holder(&cluster, &name)
                    } else {
                        None
                    };
                    Input::Refused { conn, code, detail: Some(holder.unwrap_or_else(|| error.to_string())) }
                }
            }
        };

        self.broker.handle(Instant::now(), input);
        for input in pending {
            self.broker.handle(Instant::now(), input);
        }
    }

    /// Describes the online node that is using a name, for inclusion in a `name_taken` error.
    fn describe_name_holder(&self, cluster: &ClusterName, name: &NodeName) -> Option<String> {
        let holder = self.broker.find(cluster, name.as_str())?;
        let since = holder.since.elapsed().as_secs();
        Some(format!("the name {name} is in use by a node at {} (joined {since} s ago)", holder.source))
    }

    /// Deletes an ephemeral node from the registry. Does nothing if the node is back online or
    /// currently joining.
    pub(super) fn forget(&self, cluster: &ClusterName, node: NodeId) {
        let first_key = (cluster.clone(), node, ConnId(0));
        let first_join = self.joining.range(first_key..).next();
        let is_joining = first_join.is_some_and(|((joining_cluster, joining_node, _), _)| {
            joining_cluster == cluster && *joining_node == node
        });

        if !is_joining && self.broker.presence_of(cluster, &node).is_none() {
            self.service.forget(cluster, node);
        }
    }
}

/// Submits a join to the registry. If the source address is rate limited (`penalty`), the node must
/// already be registered.
async fn join(
    service: &Service,
    request: AdmitRequest,
    penalty: Option<Duration>,
) -> Result<Admission, NotAdmitted> {
    if let Some(wait) = penalty {
        match service.node(request.cluster.as_str(), &request.node).await {
            Ok(_) => {}
            Err(ServiceError::UnknownNode) => return Err(NotAdmitted::RateLimited(wait)),
            Err(error) => return Err(NotAdmitted::Rejected(error)),
        }
    }

    service.admit(UnixMs::now(), request).await.map_err(NotAdmitted::Rejected)
}

/// Filters the inputs that arrived during a join, dropping lockouts that do not apply to the node's
/// owner. Order matters because an earlier input may change the owner.
fn remove_unrelated_lockouts(inputs: &mut Vec<Input>, mut current_owner: Option<String>) {
    inputs.retain(|input| {
        if let Input::Attributes { attributes, .. } = input {
            current_owner.clone_from(&attributes.owner);
        }
        !matches!(input, Input::LockOut { owner, .. } if Some(owner) != current_owner.as_ref())
    });
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::access::Attributes;

    use super::*;

    #[test]
    fn lockout_applies_to_owner_assigned_during_join() {
        let cluster: ClusterName = "default".parse().unwrap();
        let lock = |owner: &str| Input::LockOut { cluster: cluster.clone(), owner: owner.to_owned() };
        let attributes = Attributes::new(Some("bob".to_owned()), Vec::new()).unwrap();
        let node = NodeId::from_bytes([1; NodeId::LEN]);
        let set = Input::Attributes { cluster: cluster.clone(), node, attributes };

        let mut inputs = vec![set, lock("ann"), lock("bob")];
        remove_unrelated_lockouts(&mut inputs, None);

        assert!(matches!(inputs.as_slice(), [_, Input::LockOut { owner, .. }] if owner == "bob"));
    }
}
