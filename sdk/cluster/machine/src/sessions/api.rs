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
    /// How it is.
    pub presence: Presence,
    /// Its name, hashed.
    pub(super) name: u64,
    /// Where it is, hashed; `None`: it does not say.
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

/// How a member is that keeps sessions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The member answers.
    Here,
    /// The member answers, and hands over what it has.
    Leaving,
    /// The member does not answer.
    Away,
}

/// A request of a program about a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionRequest {
    /// Its state.
    Get,
    /// This as its new state.
    Put(Bytes),
    /// Its end.
    Remove,
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionAnswer {
    /// The state; `None`: there is no such session.
    State(Option<Bytes>),
    /// The state is stored, or removed.
    Stored {
        /// Another member has it too, so it outlives the loss of one member.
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

/// Of two states of a session the one with the greater version is newer.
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
    /// Roughly the bytes that it takes.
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum MessageKind {
    /// The sender is going to own the session, and has this version of it.
    Take { term: Term, known: Version },
    /// Answers that: the receiver takes nothing of smaller terms any more. It had this, if that is newer.
    Took { term: Term, newer: Option<(Version, Option<Bytes>)> },
    /// Refuses that, or a copy: there is a greater term.
    Outranked { promised: Term },
    /// The owner's state, for its backup.
    Copy { version: Version, state: Option<Bytes> },
    /// The backup has it, or has no room.
    Copied { version: Version, is_kept: bool },
    /// The sender has this version, and thinks that the session belongs to the receiver.
    Yours { version: Version },
    /// Answers that: the receiver owns it, and a backup has it. The sender may forget what is no newer than this.
    Forget { version: Version },
    /// The owner asks its backup whether another member has a greater term by now.
    Check { term: Term },
    /// None has, as far as the backup knows.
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
    /// Answer the wish with this number.
    Answer {
        /// As it was asked.
        number: u64,
        /// The answer.
        answer: SessionAnswer,
    },
}

/// Counters of a member's sessions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionCounters {
    /// Sessions that it owns.
    pub owned: usize,
    /// Sessions that it keeps a copy of.
    pub copies: usize,
    /// Sessions that it has taken over from other members so far.
    pub migrations: u64,
}
