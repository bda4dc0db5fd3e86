//! The errors of channels, and the reports about messages that were not confirmed.

use std::fmt;
use std::sync::Arc;

use meetpoint_proto::wire::Refusal;
use thiserror::Error;

use super::wire::MAX_NAME_BYTES;
use super::{MAX_BROADCAST_MEMBERS, MAX_CHANNELS};
use crate::api::room::RoomMember;

/// An error from opening or using a [`Channel`](super::Channel). If sending fails with this error,
/// the message was not sent.
#[derive(Debug, Clone, Error)]
#[non_exhaustive]
pub enum MessageError {
    /// The channel name is empty or longer than 64 bytes.
    #[error("invalid channel name {0:?}: must be 1 to {MAX_NAME_BYTES} bytes long")]
    Name(String),
    /// The node has already opened 32 channels in this room.
    #[error("cannot open more than {MAX_CHANNELS} channels in one room; reuse an existing channel")]
    TooManyChannels,
    /// The message exceeds the size limit of its channel.
    #[error("the message has {len} bytes, but this channel allows {limit}; split it, or use a stream")]
    TooLarge {
        /// The size of the message in bytes.
        len: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The room has this many members, which is too many for a broadcast.
    #[error(
        "cannot broadcast in a room of {0} members (limit {MAX_BROADCAST_MEMBERS}); use smaller rooms, or \
         send to individual members"
    )]
    TooManyMembers(usize),
    /// No other member of the room has this name or ID.
    #[error("{0:?} is not another member of this room; it may have left")]
    NotMember(String),
    /// The member is known to be unable to receive the message.
    #[error("cannot send to {}: {}", .0.member.name, .0.reason)]
    Undeliverable(Missed),
    /// The server has removed this node from the room.
    #[error("{}: {}", .0.code, .0.hint)]
    Removed(Refusal),
    /// The [`Room`](crate::Room) was dropped, or the node has shut down.
    #[error("this node has left the room; keep the node and the room open while you use a channel")]
    Left,
}

impl MessageError {
    /// Returns `true` if the same call may succeed later without a change of configuration.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Undeliverable(Missed { reason: MissedReason::QueueFull, .. }))
    }
}

/// A report that a member may have missed messages from this node. They are not sent again,
/// unless the reason is [`MissedReason::Unreachable`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub struct Missed {
    /// The recipient.
    pub member: Arc<RoomMember>,
    /// The number of messages that it has not confirmed.
    pub count: u64,
    /// Why this node stopped trying.
    pub reason: MissedReason,
    /// Why this node cannot connect to the member, if that is the problem.
    pub cause: Option<String>,
}

impl fmt::Display for Missed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { member, count, reason, cause } = self;
        let plural = if *count == 1 { "" } else { "s" };

        write!(f, "{} may have missed {count} message{plural}: {reason}", member.name)?;
        cause.iter().try_for_each(|cause| write!(f, " ({cause})"))
    }
}

/// The cause of a [`Missed`] report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MissedReason {
    /// The member left the room, was removed, or restarted.
    #[error("the member left the room or restarted")]
    MemberLeft,
    /// This node left the room or was removed.
    #[error("this node left the room before the member confirmed the delivery")]
    SenderLeft,
    /// The member's queue on this channel already holds 16 MiB.
    #[error("the member has fallen too far behind; send less, or call `flush` to wait for it")]
    QueueFull,
    /// The member has not confirmed anything for two minutes.
    #[error("the member is unreachable or is not reading the channel")]
    TimedOut,
    /// The member did not open the channel within ten seconds.
    #[error("the member has not opened a channel with this name")]
    ChannelNotOpen,
    /// The access rules do not allow this node to send to the member, or the member does not trust it.
    #[error("no access rule allows `connect` from this node to the member, or the member does not trust it")]
    AccessDenied,
    /// The member uses a version of the SDK that has no channels, or has no key exchange in common
    /// with this node.
    #[error("the member's SDK does not support messages; upgrade it, or check both `post_quantum` settings")]
    Unsupported,
    /// The member is in the room, but there has been no path to it for 15 seconds. The node keeps
    /// trying, and reports [`MissedReason::TimedOut`] if it has to give up.
    #[error("there is no path to the member yet, but this node keeps trying")]
    Unreachable,
}

impl MissedReason {
    /// Returns a stable name, such as `queue_full`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::MemberLeft => "member_left",
            Self::SenderLeft => "sender_left",
            Self::QueueFull => "queue_full",
            Self::TimedOut => "timed_out",
            Self::ChannelNotOpen => "channel_not_open",
            Self::AccessDenied => "access_denied",
            Self::Unsupported => "unsupported",
            Self::Unreachable => "unreachable",
        }
    }
}
