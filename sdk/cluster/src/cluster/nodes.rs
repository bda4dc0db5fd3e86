//! Adding members, and removing them gracefully.

use std::time::{Duration, Instant};

use meetpoint::NodeId;
use meetpoint_proto::wire::REMOVAL_DECISION;
use thiserror::Error;
use tokio::time::{sleep, timeout};

use super::Cluster;
use super::restart::Ending;
use crate::access::ENDING;
use crate::member::{Member, State};
use crate::messages::{Message, NotSent, REQUEST_TIMEOUT, RequestError, SendError};
use crate::seeds;

/// Timeout for a member to leave. A member needs up to ten seconds to hand over its sessions, and as long for its messages.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a removal waits for the server to note it.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Why [`Cluster::add_node`] can't give the settings for a new member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AddError {
    /// The members share no secret, so a new member has to join in the same way as this one.
    #[error("this member has no cluster secret to share; give the new member the same kind of credential")]
    NoSecret,
    /// No member is a seed.
    #[error("the cluster has no seed member; configure the new member with the server's address instead")]
    NoSeed,
}

/// Why a member was not removed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RemoveError {
    /// The member was not asked, or its program does not wait for that.
    #[error(
        "failed to ask the member to leave: {0}; make sure the application on that member awaits \
         Cluster::ending_requested"
    )]
    Refused(RequestError),
    /// The member is still there.
    #[error("the member was asked to leave but is still in the cluster after {0:?}")]
    StillThere(Duration),
}

impl From<RequestError> for RemoveError {
    fn from(error: RequestError) -> Self {
        Self::Refused(error)
    }
}

impl Cluster {
    /// The environment variables by which another program becomes a member with this name, if it starts by
    /// [`Builder::from_env`](crate::Builder::from_env). Among them is the secret of the cluster.
    ///
    /// # Errors
    /// [`AddError`].
    pub fn add_node(&self, name: &str) -> Result<[(&'static str, String); 3], AddError> {
        let secret = self.secret().ok_or(AddError::NoSecret)?;
        let seeds: Vec<String> = self
            .alive()
            .into_iter()
            .filter_map(|mut member| member.metadata.remove(seeds::METADATA))
            .collect();
        if seeds.is_empty() {
            return Err(AddError::NoSeed);
        }
        Ok([("NODE_NAME", name.to_owned()), ("CLUSTER_SEEDS", seeds.join(",")), ("CLUSTER_SECRET", secret)])
    }

    /// Asks a member to leave permanently, and waits until it has handed over its sessions, finished its work and left. Its
    /// program has to wait for [`Cluster::ending_requested`]. A dead member is no longer counted for the majority; should it come
    /// back all the same, it is a member again.
    ///
    /// # Errors
    /// [`RemoveError`].
    pub async fn remove_node(&self, member: &str) -> Result<(), RemoveError> {
        if let Some(dead) = self.dead(member) {
            self.report_removal(member).await;
            self.core().give_up(dead).await;
            return self.has_left(dead).await;
        }
        let id = self.messenger().find(member).map_err(SendError::from).map_err(RequestError::from)?;
        let ending = Message::encode(ENDING, &Ending::Leave).map_err(RequestError::from)?;
        self.report_removal(member).await;
        match self.messenger().request(id, ending, REQUEST_TIMEOUT).await {
            // The member may be gone before it has answered.
            Ok(_)
            | Err(
                RequestError::MemberLost
                | RequestError::Send(SendError::Unknown | SendError::NotSent(NotSent::Left)),
            ) => {}
            Err(error) => return Err(error.into()),
        }
        self.has_left(id).await
    }

    /// Tells the server, for its audit log. Members can be removed without a server too, so a failure is only logged.
    async fn report_removal(&self, member: &str) {
        let report = self.core().node.decide(REMOVAL_DECISION, member.as_bytes(), &[]);
        if !matches!(timeout(REPORT_TIMEOUT, report).await, Ok(Ok(_))) {
            tracing::info!(
                member,
                "could not confirm that the member's removal was recorded in the audit log"
            );
        }
    }

    /// The dead member of this name or id.
    fn dead(&self, member: &str) -> Option<NodeId> {
        let is_it = |known: &Member| known.name == member || member.parse() == Ok(known.id);
        let dead = self.members().into_iter().filter(|known| known.state == State::Dead);
        dead.into_iter().find(is_it).map(|known| known.id)
    }

    async fn has_left(&self, id: NodeId) -> Result<(), RemoveError> {
        let begun = Instant::now();
        while self.members().iter().any(|member| member.id == id && member.state != State::Left) {
            if begun.elapsed() > LEAVE_TIMEOUT {
                return Err(RemoveError::StillThere(LEAVE_TIMEOUT));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
