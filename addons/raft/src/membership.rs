//! The set of servers: listing, adding, removing and restarting them. Only the leader has the full view.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, ReadPolicy};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::codec::failed;
use crate::consensus::Consensus;
use crate::handle::{Raft, state};
use crate::rpc::{Request, Response};
use crate::types::{Address, Metrics, Types};
use crate::{ProcessResponse, RemoveError, ServerState};

/// How long an operator's request waits for other servers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

impl Consensus {
    /// The token that is cancelled when an operator has requested a restart of this server.
    #[must_use]
    pub fn restart_requested(&self) -> CancellationToken {
        self.restart.wanted.clone()
    }

    /// The name of each other server, and the newest migration that it knows; `None` if it has not answered since this process started.
    #[must_use]
    pub fn schemas_of_others(&self) -> Vec<(String, Option<i64>)> {
        let now = state(&self.raft);
        let others = now.membership_config.nodes().filter(|(id, _)| **id != now.id);
        others
            .map(|(id, address)| {
                (address.name.clone(), self.network.release(*id).map(|release| release.schema))
            })
            .collect()
    }

    /// The ids of the servers that vote, and those of all servers.
    #[must_use]
    pub fn server_ids(&self) -> (BTreeSet<u64>, BTreeSet<u64>) {
        let members = state(&self.raft).membership_config;
        (members.voter_ids().collect(), members.nodes().map(|(id, _)| *id).collect())
    }

    /// Lists all servers. Only the leader knows the lag of the others.
    #[must_use]
    pub fn servers(&self) -> Vec<ServerState> {
        let now = state(&self.raft);
        let votes = |id: &u64| !self.groups.iter().any(|group| group.lacks_voter(*id));
        let voters: BTreeSet<u64> = now.membership_config.voter_ids().filter(votes).collect();
        let followers = &self.network.followers;
        // Only the leading server answers clients, and each one while none leads.
        let leads = followers.has_leader_lease(&now);
        let server = |(id, address): (&u64, &Address)| ServerState {
            id: *id,
            name: address.name.clone(),
            raft: address.raft.clone(),
            role: match (leads && *id == now.id, voters.contains(id)) {
                (true, _) => "leader",
                (false, true) => "follower",
                (false, false) if address.is_edge => "edge",
                (false, false) => "learner",
            },
            lag: self.lag_of(*id, address),
            started_ms: match *id == now.id {
                true => Some(self.restart.started_ms),
                false => followers.started_ms(*id),
            },
        };
        now.membership_config.nodes().map(server).collect()
    }

    /// Whether a majority confirms that this server leads. If so, its registry has every acknowledged change.
    pub async fn confirm_leadership(&self) -> bool {
        let confirmed = timeout(ANSWER_TIMEOUT, self.raft.ensure_linearizable(ReadPolicy::ReadIndex));
        matches!(confirmed.await, Ok(Ok(_)))
    }

    /// Asks another server about its own process, at this HTTP path.
    ///
    /// # Errors
    /// The server was removed, or does not respond within `limit`.
    pub async fn ask_process(&self, server: u64, path: &str, limit: Duration) -> io::Result<ProcessResponse> {
        let now = state(&self.raft);
        let address =
            now.membership_config.get_node(&server).ok_or_else(|| failed("the server has been removed"))?;
        match timeout(limit, self.network.ask(server, address, &Request::Process(path.to_owned()))).await?? {
            Response::Process { status, media_type, body } => {
                Ok(ProcessResponse { status, media_type, body })
            }
            answer => Err(answer.refusal()),
        }
    }

    /// Removes a server for good, by its name or its address.
    ///
    /// # Errors
    /// [`RemoveError`]
    pub async fn remove(&self, server: &str) -> Result<(), RemoveError> {
        let now = state(&self.raft);
        let (id, _) = find(&now, server)?;
        if now.current_leader == Some(id) {
            return Err(RemoveError::Leads);
        }
        // The server may have the only copy of a store. A group that is not founded may be waiting for this removal.
        for group in &self.groups {
            if let Err(error) = group.leading().await
                && error.kind() != io::ErrorKind::Unsupported
            {
                let name = group.settings.name;
                return Err(RemoveError::Refused(format!(
                    "the other servers may not have replicated all {name} yet: {error}"
                )));
            }
        }
        remove_member(&self.raft, &now, id).await
    }

    /// Asks a server, by its name or its address, to shut down so that its supervisor starts it again.
    ///
    /// # Errors
    /// [`RemoveError`]
    pub async fn restart(&self, server: &str) -> Result<(), RemoveError> {
        let now = state(&self.raft);
        let (id, address) = find(&now, server)?;
        if id == now.id {
            self.restart.begin();
            return Ok(());
        }
        let asked = timeout(ANSWER_TIMEOUT, self.network.ask(id, &address, &Request::Restart)).await;
        asked
            .map_err(io::Error::from)
            .flatten()
            .map(drop)
            .map_err(|error| RemoveError::Refused(error.to_string()))
    }
}

/// The server with this name or address.
fn find(now: &Metrics, server: &str) -> Result<(u64, Address), RemoveError> {
    let is_meant = |address: &Address| address.name == server || address.raft == server;
    let mut known = now.membership_config.nodes();
    let found = known.find(|(_, address)| is_meant(address)).ok_or(RemoveError::Unknown)?;
    Ok((*found.0, found.1.clone()))
}

/// Adds a server: first as a learner that receives all entries, then as a voter unless it is an edge server. For a known server, updates
/// its address and whether it votes.
pub(crate) async fn add_or_update(raft: &Raft, id: u64, address: Address) -> Result<(), RemoveError> {
    let now = state(raft);
    // A server that has lost its disk comes back as a new one at the same address.
    let is_former = |(known, at): &(&u64, &Address)| **known != id && at.raft == address.raft;
    if let Some((former, _)) = now.membership_config.nodes().find(is_former) {
        remove_member(raft, &now, *former).await?;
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

async fn remove_member(raft: &Raft, now: &Metrics, id: u64) -> Result<(), RemoveError> {
    let gone = if now.membership_config.voter_ids().any(|voter| voter == id) {
        ChangeMembers::RemoveVoters([id].into())
    } else {
        ChangeMembers::RemoveNodes([id].into())
    };
    let changed = raft.change_membership(gone, false).await;
    changed.map(drop).map_err(|error| refused(&error))
}

/// Describes a refused change of the membership for the operator.
fn refused(error: &RaftError<Types, ClientWriteError<Types>>) -> RemoveError {
    use ChangeMembershipError::InProgress;
    RemoveError::Refused(match error.api_error() {
        Some(ClientWriteError::ForwardToLeader(_)) => "no leader is currently elected".to_owned(),
        Some(
            ClientWriteError::ChangeMembershipError(InProgress(_)) | ClientWriteError::PreconditionFailed(_),
        ) => "another server is currently joining or leaving".to_owned(),
        _ => error.to_string(),
    })
}
