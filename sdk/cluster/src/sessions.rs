//! Sessions: state that a program keeps for its users, and that outlives any one member.
//!
//! Once one member uses sessions, all members keep some, unless they have opted out. Placement and migration are decided in
//! `meetpoint_cluster_machine` (`sessions`).
//!
//! * `keeper`: the task that feeds the machine.

mod keeper;

use std::sync::Arc;
use std::time::{Duration, Instant};

use meetpoint::NodeId;
use meetpoint_cluster_machine::{SessionAnswer, SessionRequest};
use thiserror::Error;
use tokio::time::sleep;

use crate::core::Core;
use crate::details::MetadataError;
use crate::messages::{Message, NotSent, REQUEST_TIMEOUT, RequestError, SendError, from_bytes};
pub(crate) use keeper::Keeper;
use keeper::KeeperMessage;

/// The message by which members talk about sessions.
const NAME: &str = crate::access::SESSIONS;
/// The longest key, in bytes.
const MAX_KEY_LEN: usize = 255;
/// The longest state, in bytes.
pub(crate) const MAX_STATE_LEN: usize = 1 << 20;
/// Timeout for the owner's answer. Then another member is asked.
const OWNER_TIMEOUT: Duration = Duration::from_secs(2);
/// Time until a session that has just moved is asked for again.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The result of storing a session's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stored {
    /// Another member has it too, so it outlives the loss of one. False while there is no other member, or on the smaller side of a
    /// partition.
    pub has_backup: bool,
}

/// Why there is no answer about a session.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SessionError {
    /// The key is empty or too long.
    #[error("invalid session key: must be 1 to {MAX_KEY_LEN} bytes long")]
    Key,
    /// The state is too long.
    #[error("session state is too large: {0} bytes (limit {MAX_STATE_LEN})")]
    TooLong(usize),
    /// The member that the session belongs to has no room.
    #[error("the member that owns this session has reached its session limit")]
    Full,
    /// This member could not tell the others that it keeps sessions.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// This member has left.
    #[error("this member has left the cluster")]
    Left,
    /// The owner of the session has not answered within ten seconds, and no other member took its place. A write may still have
    /// taken effect.
    #[error("session request timed out after {REQUEST_TIMEOUT:?}")]
    Late,
}

impl Keeper {
    /// Asks the owner, and the next one if the session moves meanwhile. To store the same state twice does no harm.
    pub(crate) async fn ask(
        self: &Arc<Self>,
        core: &Core,
        key: &str,
        wish: SessionRequest,
    ) -> Result<SessionAnswer, SessionError> {
        if key.is_empty() || key.len() > MAX_KEY_LEN {
            return Err(SessionError::Key);
        }
        self.start(core).await?;
        let until = Instant::now() + REQUEST_TIMEOUT;
        // Members that are there and do not answer, for example because the connection to them has just failed.
        let mut silent = Vec::new();
        while Instant::now() < until {
            let owner = self.owner(key, &silent);
            let answer = tokio::select! {
                answer = self.ask_at(core, owner, key, &wish, until) => answer?,
                () = self.has_other_owner(key, &silent, owner) => Some(SessionAnswer::Moved),
                () = sleep(OWNER_TIMEOUT) => None,
            };
            match answer {
                Some(SessionAnswer::Moved) => sleep(RETRY_INTERVAL).await,
                Some(answer) => return Ok(answer),
                // The member that is asked instead becomes the owner for now.
                None => silent.push(owner),
            }
        }
        Err(SessionError::Late)
    }

    /// `None`: there was no answer.
    async fn ask_at(
        self: &Arc<Self>,
        core: &Core,
        owner: NodeId,
        key: &str,
        wish: &SessionRequest,
        until: Instant,
    ) -> Result<Option<SessionAnswer>, SessionError> {
        if owner == core.node.id() {
            return Ok(self.ask_here(key, wish.clone()).await);
        }
        let question = KeeperMessage::Wish { key: key.to_owned(), wish: wish.clone() };
        let Ok(question) = Message::encode(NAME, &question) else { return Ok(None) };
        let within = until.saturating_duration_since(Instant::now());
        match core.messenger.request(owner, question, within).await {
            Ok(answer) => Ok(from_bytes(&answer).ok()),
            Err(RequestError::Send(SendError::NotSent(NotSent::Left))) => Err(SessionError::Left),
            Err(_) if core.tasks.failure().is_some() => Err(SessionError::Left),
            Err(_) => Ok(None),
        }
    }
}
