//! What an operator sees of the servers, and changes about them. The leading server knows it.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, ReadPolicy};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::log::failed;
use super::peer::Network;
use super::rpc::Request;
use super::types::{Metrics, Raft, Types, state};
use crate::clock::UnixMs;
use crate::http::process::ProcessResponse;
use crate::http::raft_group::{RemoveError, ServerState, Servers};

/// For other servers to confirm who leads.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// For the answer to leave before the server ends.
const RESTART_DELAY: Duration = Duration::from_millis(200);

/// What this server needs for it.
pub(super) struct Operator {
    pub(super) raft: Raft,
    pub(super) network: Network,
    pub(super) restart: Restart,
}

/// Whether this process is to end and be started again, and when it was started. Clones are the same.
#[derive(Debug, Clone)]
pub(super) struct Restart {
    pub(super) started_ms: i64,
    pub(super) wanted: CancellationToken,
}

impl Restart {
    pub(super) fn new() -> Self {
        Self { started_ms: UnixMs::now().0, wanted: CancellationToken::new() }
    }

    /// After the answer to whoever wants it.
    pub(super) fn begin(&self) {
        let wanted = self.wanted.clone();
        tokio::spawn(async move {
            sleep(RESTART_DELAY).await;
            wanted.cancel();
        });
    }
}

impl Servers for Operator {
    fn list(&self) -> Vec<ServerState> {
        let now = state(&self.raft);
        let voters: BTreeSet<u64> = now.membership_config.voter_ids().collect();
        let last = now.last_log_index.unwrap_or(0);
        let followers = &self.network.followers;
        // Only the leading server answers clients, and each one while none leads.
        let leads = followers.has_leader_lease(&now);
        let server = |(id, address): (&u64, &super::Address)| {
            let has = now.replication.as_ref().filter(|_| followers.answers(*id));
            let has = has.and_then(|all| all.get(id)?.map(|place| place.index));
            ServerState {
                name: address.name.clone(),
                raft: address.raft.clone(),
                role: match (leads && *id == now.id, voters.contains(id)) {
                    (true, _) => "leader",
                    (false, true) => "follower",
                    (false, false) if address.is_edge => "edge",
                    (false, false) => "learner",
                },
                behind: match *id == now.id {
                    true => Some(0),
                    false => has.map(|has| last.saturating_sub(has)).filter(|_| followers.answers(*id)),
                },
                started_ms: match *id == now.id {
                    true => Some(self.restart.started_ms),
                    false => followers.started_ms(*id),
                },
            }
        };
        now.membership_config.nodes().map(server).collect()
    }

    fn confirm(&self) -> BoxFuture<'_, bool> {
        let confirmed = timeout(ANSWER_TIMEOUT, self.raft.ensure_linearizable(ReadPolicy::ReadIndex));
        confirmed.map(|confirmed| matches!(confirmed, Ok(Ok(_)))).boxed()
    }

    fn ask_process(&self, server: u64, path: &'static str) -> BoxFuture<'_, io::Result<ProcessResponse>> {
        let asked = async move {
            let now = state(&self.raft);
            let address = now.membership_config.get_node(&server).ok_or_else(|| failed("it is removed"))?;
            let asked = self.network.ask_process(server, address, path);
            timeout(ANSWER_TIMEOUT, asked).await?
        };
        asked.boxed()
    }

    fn remove<'a>(&'a self, server: &'a str) -> BoxFuture<'a, Result<(), RemoveError>> {
        remove(&self.raft, server).boxed()
    }

    fn restart<'a>(&'a self, server: &'a str) -> BoxFuture<'a, Result<(), RemoveError>> {
        let restarted = async move {
            let now = state(&self.raft);
            let (id, address) = find(&now, server)?;
            if id == now.id {
                self.restart.begin();
                return Ok(());
            }
            let asked = timeout(ANSWER_TIMEOUT, self.network.request(id, &address, &Request::Restart)).await;
            asked.map_err(io::Error::from).flatten().map_err(|error| RemoveError::Refused(error.to_string()))
        };
        restarted.boxed()
    }
}

/// The server with this name or address.
fn find(now: &Metrics, server: &str) -> Result<(u64, super::Address), RemoveError> {
    let is_meant = |address: &super::Address| address.name == server || address.raft == server;
    let mut known = now.membership_config.nodes();
    let found = known.find(|(_, address)| is_meant(address)).ok_or(RemoveError::Unknown)?;
    Ok((*found.0, found.1.clone()))
}

async fn remove(raft: &Raft, server: &str) -> Result<(), RemoveError> {
    let now = state(raft);
    let (id, _) = find(&now, server)?;
    if now.current_leader == Some(id) {
        return Err(RemoveError::Leads);
    }
    take_out(raft, &now, id).await
}

/// Takes in a new server: first it gets all changes, and then it votes, unless it is an edge server. One that is known may have
/// another address now, or may vote from now on, or no longer.
pub(super) async fn take_in(raft: &Raft, id: u64, address: super::Address) -> Result<(), RemoveError> {
    let now = state(raft);
    // A server that has lost its disk comes back as a new one at the same address.
    let is_former = |(known, at): &(&u64, &super::Address)| **known != id && at.raft == address.raft;
    if let Some((former, _)) = now.membership_config.nodes().find(is_former) {
        take_out(raft, &now, *former).await?;
    }
    let is_edge = address.is_edge;
    match now.membership_config.get_node(&id) {
        None => drop(raft.add_learner(id, address, true).await.map_err(|error| refused(&error))?),
        Some(known) if *known == address => {}
        Some(_) => {
            let changed = ChangeMembers::SetNodes([(id, address)].into());
            raft.change_membership(changed, true).await.map_err(|error| refused(&error))?;
        }
    }
    let votes = now.membership_config.voter_ids().any(|voter| voter == id);
    let change = match (votes, is_edge) {
        (false, false) => ChangeMembers::AddVoterIds([id].into()),
        (true, true) => ChangeMembers::RemoveVoters([id].into()),
        _ => return Ok(()),
    };
    raft.change_membership(change, true).await.map(drop).map_err(|error| refused(&error))
}

pub(super) async fn take_out(raft: &Raft, now: &Metrics, id: u64) -> Result<(), RemoveError> {
    let gone = if now.membership_config.voter_ids().any(|voter| voter == id) {
        ChangeMembers::RemoveVoters([id].into())
    } else {
        ChangeMembers::RemoveNodes([id].into())
    };
    let changed = raft.change_membership(gone, false).await;
    changed.map(drop).map_err(|error| refused(&error))
}

/// Why there can't be other servers now, for the operator.
fn refused(error: &RaftError<Types, ClientWriteError<Types>>) -> RemoveError {
    use ChangeMembershipError::InProgress;
    RemoveError::Refused(match error.api_error() {
        Some(ClientWriteError::ForwardToLeader(_)) => "no server leads at the moment".to_owned(),
        Some(
            ClientWriteError::ChangeMembershipError(InProgress(_)) | ClientWriteError::PreconditionFailed(_),
        ) => "another server joins or leaves at the moment".to_owned(),
        _ => error.to_string(),
    })
}
