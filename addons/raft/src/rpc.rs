//! The requests and responses between servers. New variants go at the end of their enum, because postcard sends a variant's index.
//! [`Request::since`] names the version of the messages that introduced a request.

use std::io;
use std::net::{IpAddr, SocketAddr};

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};

use crate::Lag;
use crate::codec::failed;
use crate::history::History;
use crate::release::{REPORTS_LAG, STORE_GROUPS, TERMINATES_CLIENTS};
use crate::survey::Standing;
use crate::types::{Address, Checkpoint, Confirmed, Generation, LogId, Membership, Types, Vote};

/// A request. Each gets one response, except [`Request::Clients`], [`Request::Stun`] and [`Request::Control`], which take over the
/// connection.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Append(Box<AppendEntriesRequest<Types>>),
    Vote(Ballot),
    /// Asks whether the server would grant this vote.
    PreVote(Ballot),
    /// A registry of this many bytes follows.
    Snapshot {
        vote: Vote,
        last: Option<LogId>,
        membership: Membership,
        len: u64,
    },
    /// The leader transfers its leadership to the receiver.
    Lead(TransferLeaderRequest<Types>),
    /// Names the server that the next requests are for. Another server with an empty disk may have its address by now.
    For(u64),
    /// Asks the leader to add a server, or to update its entry.
    Join {
        id: u64,
        address: Address,
    },
    /// The multiplexed connections of the sender's clients follow.
    Clients {
        /// The sender's id.
        via: u64,
        site: SiteAddresses,
    },
    /// The observations of the sender's STUN server follow, and the broker's requests to it come back.
    Stun(u64),
    /// Asks the receiver to shut down, so that its supervisor starts it again.
    Restart,
    /// Sent only by earlier releases, like [`Request::Logs`].
    Blocks,
    /// Asks whether the receiver could lead all stores.
    IsFit,
    /// Asks for the receiver's HTTP response about its own process, at this path.
    Process(String),
    /// Asks for the newest confirmation of the server with this id.
    Confirmed(u64),
    Logs,
    /// The messages of the control connections that the sender holds follow.
    Control {
        /// The sender's id.
        via: u64,
        site: SiteAddresses,
    },
    /// The next requests are for a store's group.
    Group {
        store: String,
        generation: Generation,
    },
    Order {
        store: String,
        order: Order,
    },
    /// A snapshot of a store. The receiver may answer [`Response::SendStore`] first.
    Checkpoint {
        vote: Vote,
        checkpoint: Checkpoint,
    },
    ReadIndex,
    /// The answer to [`Response::ShowHistory`].
    History {
        vote: Vote,
        entry: LogId,
        history: History,
    },
    /// Asks the leader for the lag of the server with this id.
    Lag(u64),
}

/// A request of the registry's leader about a store's group.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Order {
    Survey,
    Campaign,
    Found { generation: Generation, leader: Vote },
}

/// A request for a vote, in the released format.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Ballot {
    pub(crate) vote: Vote,
    pub(crate) last: Option<LogId>,
    /// The lease of the present leader does not count.
    pub(crate) is_transfer: bool,
}

impl Ballot {
    /// The request for a server whose present vote is `own`.
    pub(crate) fn request(self, own: Vote) -> VoteRequest<Types> {
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last,
            leadership_transfer_from: self.is_transfer.then_some(own),
        }
    }
}

/// The answer to an append request, in the released format.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Appended {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl Appended {
    /// `sent` is the last entry of the request.
    pub(crate) fn of(result: &AppendResult<Types>, sent: Option<LogId>) -> Self {
        match result {
            Ok(last) if *last == sent => Self::Success,
            Ok(last) => Self::PartialSuccess(*last),
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(*vote),
        }
    }

    /// The inverse of [`of`](Self::of). The request's entries followed `prev`.
    pub(crate) fn result(self, prev: Option<LogId>, sent: Option<LogId>) -> AppendResult<Types> {
        match self {
            Self::Success => Ok(sent),
            Self::PartialSuccess(last) => Ok(last),
            Self::Conflict => {
                prev.map_or(Ok(None), |log_id| Err(AppendError::Conflict { log_id, hint: None }))
            }
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        }
    }
}

impl Request {
    /// The sender's vote, if the receiver may ask for its history first. A snapshot of the registry always follows such a request.
    pub(crate) fn leader(&self) -> Option<Vote> {
        match self {
            Self::Append(rpc) => Some(rpc.vote),
            Self::Checkpoint { vote, .. } => Some(*vote),
            _ => None,
        }
    }

    /// The id of the server that sent the request, if the request contains it.
    pub(crate) fn sender(&self) -> Option<u64> {
        let vote = match self {
            Self::Append(rpc) => &rpc.vote,
            Self::Vote(ballot) | Self::PreVote(ballot) => &ballot.vote,
            Self::Lead(rpc) => rpc.from_leader(),
            Self::Snapshot { vote, .. }
            | Self::Checkpoint { vote, .. }
            | Self::History { vote, .. }
            | Self::Order { order: Order::Found { leader: vote, .. }, .. } => vote,
            Self::Join { id, .. }
            | Self::Clients { via: id, .. }
            | Self::Control { via: id, .. }
            | Self::Stun(id)
            | Self::Lag(id)
            | Self::Confirmed(id) => return Some(*id),
            _ => return None,
        };
        Some(vote.leader_id.node_id)
    }

    /// The version of the messages that introduced this request. Servers of older releases do not know it.
    pub(crate) fn since(&self) -> u32 {
        match self {
            Self::Append(_)
            | Self::Vote(_)
            | Self::PreVote(_)
            | Self::Snapshot { .. }
            | Self::Lead(_)
            | Self::For(_)
            | Self::Join { .. }
            | Self::Clients { .. }
            | Self::Stun(_)
            | Self::Restart
            | Self::Blocks
            | Self::IsFit => 1,
            Self::Process(_) | Self::Confirmed(_) => 2,
            Self::Logs => 3,
            Self::Control { .. } => TERMINATES_CLIENTS,
            Self::Group { .. }
            | Self::Order { .. }
            | Self::Checkpoint { .. }
            | Self::ReadIndex
            | Self::History { .. } => STORE_GROUPS,
            Self::Lag(_) => REPORTS_LAG,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Appended(Appended),
    Voted(VoteResponse<Types>),
    Installed(Vote),
    Done,
    /// Another server leads.
    NotLeading(Option<Address>),
    Failed(String),
    /// The receiver has the id that was named. The value is the start of its process, in milliseconds since 1970.
    Here(i64),
    /// The response that the receiver's HTTP port would give.
    Process {
        status: u16,
        media_type: String,
        body: Vec<u8>,
    },
    /// The confirmation that was asked for, and the agreed membership.
    Confirmed(Confirmed, Membership),
    Standing(Box<Standing>),
    /// Asks for the parts of the store, and an empty frame.
    SendStore,
    ReadIndex(u64),
    /// The leader has to send its history for this entry, and then repeat the request.
    ShowHistory(LogId),
    Lag(Lag),
}

impl Response {
    /// The error for an answer that is a failure, or does not fit the request.
    pub(crate) fn refusal(self) -> io::Error {
        match self {
            Self::Failed(why) => failed(why),
            _ => failed("unexpected response from the server"),
        }
    }
}

/// The addresses of one server's STUN server and relay, which the leader gives to the nodes that connect through that server.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SiteAddresses {
    /// The primary address, the alternate address and the alternate port of each STUN server.
    pub stun: Vec<(SocketAddr, Option<IpAddr>, Option<u16>)>,
    /// The relay's addresses.
    pub ips: Vec<IpAddr>,
    /// The relay's port for TURN over TCP.
    pub tcp: Option<u16>,
    /// The relay's port for TURN over TLS.
    pub tls: Option<u16>,
}
