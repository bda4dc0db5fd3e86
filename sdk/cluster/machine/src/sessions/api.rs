//! Inputs and outputs of the machine, and the messages between members.

use bytes::Bytes;
use meetpoint_proto::NodeId;
use serde::{Deserialize, Serialize};

use crate::rank::hash;

/// A member that keeps sessions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host {
    /// The member.
    pub id: NodeId,
    /// The member's availability.
    pub presence: Presence,
    /// The hash of the member's name.
    pub(super) name: u64,
    /// The hash of the member's site; `None` if it names none.
    pub(super) site: Option<u64>,
}

impl Host {
    /// `site`: a text that members have in common if they may fail together, such as a rack.
    #[must_use]
    pub fn new(id: NodeId, name: &str, site: Option<&str>, presence: Presence) -> Self {
        let site = site.map(|site| hash(site.as_bytes()));
        Self { id, presence, name: hash(name.as_bytes()), site }
    }
}

/// The availability of a member that keeps sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The member answers.
    Here,
    /// The member answers, and is handing over its sessions.
    Leaving,
    /// The member does not answer.
    Away,
}

/// A program's request about a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionRequest {
    /// Read the state.
    Get,
    /// Store this state.
    Put(Bytes),
    /// Remove the session.
    Remove,
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionAnswer {
    /// The state; `None`: there is no such session.
    State(Option<Bytes>),
    /// The state is stored, or removed.
    Stored {
        /// The backup has the state too, so it survives the loss of one member.
        has_backup: bool,
    },
    /// Another member owns the session now. Ask that one.
    Moved,
    /// This member has no room for more. Nothing has changed.
    Full,
}

/// The time in which one member owns a session. A greater term ends all smaller ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Term {
    pub(super) number: u64,
    pub(super) owner: NodeId,
}

/// The version of a session's state. The greater version is newer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Version {
    /// `None`: nothing was ever stored.
    pub(super) term: Option<Term>,
    pub(super) count: u64,
}

/// A message between members that keep sessions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionMessage {
    pub(super) key: String,
    pub(super) about: MessageKind,
}

impl SessionMessage {
    /// The approximate size of the message in bytes.
    #[must_use]
    pub fn cost(&self) -> usize {
        let state = match &self.about {
            MessageKind::Took { newer: Some((_, state)), .. } | MessageKind::Copy { state, .. } => {
                state.as_ref()
            }
            _ => None,
        };
        200 + self.key.len() + state.map_or(0, Bytes::len)
    }
}

/// The content of a [`SessionMessage`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum MessageKind {
    /// The sender is going to own the session, and has this version of it.
    Take { term: Term, known: Version },
    /// Answers `Take`: the sender accepts no smaller terms any more. Includes its state, if that is newer.
    Took { term: Term, newer: Option<(Version, Option<Bytes>)> },
    /// Refuses a `Take` or a `Copy`: there is a greater term.
    Outranked { promised: Term },
    /// The owner's state, for its backup.
    Copy { version: Version, state: Option<Bytes> },
    /// Answers `Copy`: the backup has stored the state, or has no room.
    Copied { version: Version, is_kept: bool },
    /// The sender has this version, and thinks that the session belongs to the receiver.
    Yours { version: Version },
    /// Answers `Yours`: the sender owns the session, and a backup has it. The receiver may forget its copy unless that is newer.
    Forget { version: Version },
    /// The owner asks its backup whether another member has a greater term by now.
    Check { term: Term },
    /// Answers `Check`: the backup knows no greater term.
    Checked { term: Term },
}

/// An effect that the shell has to carry out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionOutput {
    /// Send this to a member. It may get lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: SessionMessage,
    },
    /// Answer the request with this number.
    Answer {
        /// The number that was given with the request.
        number: u64,
        /// The answer.
        answer: SessionAnswer,
    },
}

/// Counters of a member's sessions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionCounters {
    /// Sessions that the member owns.
    pub owned: usize,
    /// Sessions of which the member keeps a copy.
    pub copies: usize,
    /// Sessions that the member has taken over from others so far.
    pub migrations: u64,
}
