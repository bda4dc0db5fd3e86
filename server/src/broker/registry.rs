//! The broker's requests to the registry: joins, renewals, credentials and leases. Each runs in a task of its own, and its answer
//! returns to the loop through a channel.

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

/// An answer of the registry.
pub(super) enum RegistryResponse {
    /// The outcome of a join.
    Join(Join),
    /// Absent peers, and the id of each that is registered.
    Peers(Vec<Lookup>, Result<Vec<Option<NodeId>>, ServiceError>),
    /// The refusal for a member that wants to connect to a node that is not registered.
    UnknownPeer { conn: ConnId, request: u32, refusal: Refusal },
    /// The outcome of a member's request to renew its certificate.
    Renewal(ConnId, Result<Admission, ServiceError>),
    /// The outcome of a member's next pass.
    NextPass(ConnId, Result<Admission, ServiceError>),
    /// A credential for a member of a cluster that became PUBLIC; `None`: it could not be made.
    Credential(ConnId, Option<StunCredential>),
    /// The outcome of a lease change.
    Lease(Box<LeaseChange>, Result<LeaseChanged, ServiceError>),
}

/// A join and its outcome.
pub(super) struct Join {
    conn: ConnId,
    who: (ClusterName, NodeId),
    name: NodeName,
    source: IpAddr,
    ephemeral: bool,
    has_pass: bool,
    result: Result<Admission, NotAdmitted>,
}

/// Why a node does not join.
enum NotAdmitted {
    /// Too many joins from its source have failed, and it is not registered.
    Held(Duration),
    /// The registry refused the join.
    Refused(ServiceError),
}

impl BrokerTask {
    /// Starts a task that submits a join to the registry.
    ///
    /// From a source with too many failed joins only registered nodes can join. The node has proven its key by now, so a guesser does
    /// not lock out members that share its address.
    pub(super) fn admit(&mut self, request: AdmitRequest) {
        let (conn, source, ephemeral) = (request.conn, request.source, request.ephemeral);
        let now = Instant::now();
        let has_pass = request.pass.is_some();
        // A pass can't be guessed, and an application's users share addresses with strangers.
        let held = self.limiters.failures.wait(now, Key::source(request.source)).filter(|_| !has_pass);
        if held.is_some()
            && let Verdict::Refuse { wait } = self.limiters.returns.count(now, Key::Node(request.node))
        {
            return self.broker.handle(now, Input::Held { conn, wait });
        }
        let (who, name) = ((request.cluster.clone(), request.node), request.name.clone());
        self.joining.insert((request.cluster.clone(), request.node, conn), Vec::new());
        let service = Arc::clone(&self.service);
        self.ask(async move {
            let result = join(&service, request, held).await;
            RegistryResponse::Join(Join { conn, who, name, source, ephemeral, has_pass, result })
        });
    }

    /// Asks the registry to renew a membership certificate.
    pub(super) fn renew(&self, conn: ConnId, presence: PresenceId, cluster: ClusterName, node: NodeId) {
        let service = Arc::clone(&self.service);
        self.ask(async move {
            RegistryResponse::Renewal(conn, service.renew(UnixMs::now(), &cluster, node, presence).await)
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
        self.ask(async move {
            RegistryResponse::NextPass(
                conn,
                service.renew_pass(UnixMs::now(), &cluster, node, presence, &pass).await,
            )
        });
    }

    /// Requests a STUN credential for a member of a cluster that became PUBLIC.
    pub(super) fn mint(&self, conn: ConnId, presence: PresenceId) {
        let service = Arc::clone(&self.service);
        self.ask(async move {
            let now = UnixMs::now();
            let until_unix_s = now.unsigned() / 1000 + CERTIFICATE_LIFETIME_S;
            let credential = service.mint_for_presence(now, &presence, until_unix_s).await;
            let credential = credential
                .inspect_err(|error| warn!(session = %presence, %error, "failed to issue TURN credentials"))
                .ok();
            RegistryResponse::Credential(conn, credential)
        });
    }

    /// Changes a lease.
    pub(super) fn change_lease(&self, change: Box<LeaseChange>) {
        let service = Arc::clone(&self.service);
        self.ask(async move {
            let result = service.change_lease(&change).await;
            RegistryResponse::Lease(change, result)
        });
    }

    pub(super) fn ask(&self, question: impl Future<Output = RegistryResponse> + Send + 'static) {
        let answers = self.answer_sender.clone();
        self.tasks.spawn(async move {
            // Sending fails only if the loop has ended.
            let _ = answers.send(question.await).await;
        });
    }

    pub(super) fn answered(&mut self, answer: RegistryResponse) {
        let input = match answer {
            RegistryResponse::Join(join) => return self.joined(join),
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
            RegistryResponse::NextPass(
                conn,
                Ok(Admission { not_after_unix_s, credential, attestation, .. }),
            ) => {
                self.attest(conn, attestation);
                Input::Renewed { conn, not_after_unix_s, credential }
            }
            RegistryResponse::NextPass(conn, Err(error)) => {
                debug!(conn = conn.0, %error, "pass renewal rejected");
                let refusal = match error.code() {
                    Code::Storage => Refusal::new(Code::Storage),
                    code => Refusal::new(code).detail(error),
                };
                Input::PassRefused { conn, refusal }
            }
            RegistryResponse::Credential(conn, credential) => Input::Credential { conn, credential },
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

    fn attest(&mut self, conn: ConnId, attestation: Attestation) {
        if !attestation.is_empty() {
            let Attestation { attributes, pass } = attestation;
            self.broker.handle(
                Instant::now(),
                Input::Attested { conn, attributes, pass: pass.map(|pass| pass.terms) },
            );
        }
    }

    fn joined(&mut self, join: Join) {
        let Join { conn, who: (cluster, node), name, source, ephemeral, has_pass, result } = join;
        let mut repeated = self.joining.remove(&(cluster.clone(), node, conn)).unwrap_or_default();
        let own = result.as_ref().ok().and_then(|admission| admission.attestation.attributes.owner.as_ref());
        keep_own_lockouts(&mut repeated, own.cloned());
        let input = match result {
            Ok(Admission { not_after_unix_s, credential, session_token, given_name, attestation }) => {
                self.attest(conn, attestation);
                if (ephemeral || has_pass) && !self.connections.contains_key(&conn) {
                    // The node disconnected while its join was being stored. It has no presence whose end
                    // would remove it, so remove it here.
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
            Err(NotAdmitted::Held(wait)) => Input::Held { conn, wait },
            Err(NotAdmitted::Refused(error)) => {
                let code = error.code();
                if matches!(code, Code::BadToken | Code::BadSecret | Code::BadPass) {
                    self.right_refused(node, source, &cluster, &error);
                }
                if matches!(error, ServiceError::TooManyNodes) {
                    warn!(%cluster, %node, %name, %error, "new node rejected");
                }
                if code == Code::Storage {
                    warn!(%cluster, %node, %error, "failed to save join to the registry");
                    // Other causes may contain file names, so they are only logged.
                    let has_no_leader =
                        matches!(error, ServiceError::Store(StoreError::NotLeading | StoreError::NoLeader));
                    Input::Refused { conn, code, detail: has_no_leader.then(|| error.to_string()) }
                } else {
                    // Strangers must not learn the holder's address.
                    let is_trusted = !has_pass && self.service.rules(cluster.as_str()).is_none();
                    let holder = (code == Code::NameTaken && is_trusted)
                        .then(|| self.holder(&cluster, &name))
                        .flatten();
                    Input::Refused { conn, code, detail: Some(holder.unwrap_or_else(|| error.to_string())) }
                }
            }
        };
        for input in std::iter::once(input).chain(repeated) {
            self.broker.handle(Instant::now(), input);
        }
    }

    /// Describes the present node that has this name, for the refusal of another node that wants it.
    fn holder(&self, cluster: &ClusterName, name: &NodeName) -> Option<String> {
        let holder = self.broker.find(cluster, name.as_str())?;
        let since = holder.since.elapsed().as_secs();
        Some(format!("the name {name} is in use by a node at {} that joined {since} s ago", holder.source))
    }

    /// Forgets an ephemeral node, unless it is present again or joining.
    pub(super) fn forget(&self, cluster: &ClusterName, node: NodeId) {
        let first = (cluster.clone(), node, ConnId(0));
        let next = self.joining.range(first..).next();
        let is_joining = next.is_some_and(|((c, n, _), _)| c == cluster && *n == node);
        if !is_joining && self.broker.presence_of(cluster, &node).is_none() {
            self.service.forget(cluster, node);
        }
    }
}

async fn join(
    service: &Service,
    request: AdmitRequest,
    held: Option<Duration>,
) -> Result<Admission, NotAdmitted> {
    if let Some(wait) = held {
        match service.node(request.cluster.as_str(), &request.node).await {
            Ok(_) => {}
            Err(ServiceError::UnknownNode) => return Err(NotAdmitted::Held(wait)),
            Err(error) => return Err(NotAdmitted::Refused(error)),
        }
    }
    service.admit(UnixMs::now(), request).await.map_err(NotAdmitted::Refused)
}

/// Drops the lock-outs of other owners from the inputs that arrived during a join. One of the inputs may change the node's owner.
fn keep_own_lockouts(inputs: &mut Vec<Input>, mut own: Option<String>) {
    inputs.retain(|input| {
        if let Input::Attributes { attributes, .. } = input {
            own.clone_from(&attributes.owner);
        }
        !matches!(input, Input::LockOut { owner, .. } if Some(owner) != own.as_ref())
    });
}

#[cfg(test)]
mod tests {
    use meetpoint_proto::access::Attributes;

    use super::*;

    #[test]
    fn lockout_reaches_a_node_that_gets_its_owner_during_its_join() {
        let cluster: ClusterName = "default".parse().unwrap();
        let lock = |owner: &str| Input::LockOut { cluster: cluster.clone(), owner: owner.to_owned() };
        let attributes = Attributes::new(Some("bob".to_owned()), Vec::new()).unwrap();
        let node = NodeId::from_bytes([1; NodeId::LEN]);
        let set = Input::Attributes { cluster: cluster.clone(), node, attributes };
        let mut inputs = vec![set, lock("ann"), lock("bob")];
        keep_own_lockouts(&mut inputs, None);
        assert!(matches!(inputs.as_slice(), [_, Input::LockOut { owner, .. }] if owner == "bob"));
    }
}
