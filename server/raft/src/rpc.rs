//! The requests and responses between servers. New variants go at the end of their enum, because postcard sends a variant's index.
//! [`Request::since`] names the version of the messages that introduced a request.

use std::net::{IpAddr, SocketAddr};

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::VoteOf;
use serde::{Deserialize, Serialize};

use crate::release::TERMINATES_CLIENTS;
use crate::types::{Address, Confirmed, LogId, Membership, Types};

/// A request. Each gets one response, except [`Request::Clients`], [`Request::Stun`], [`Request::Blocks`], [`Request::Logs`]
/// and [`Request::Control`], which take over the connection.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Append(Box<AppendEntriesRequest<Types>>),
    Vote(VoteRequest<Types>),
    /// Asks whether the server would grant this vote.
    PreVote(VoteRequest<Types>),
    /// A registry of this many bytes follows.
    Snapshot {
        vote: VoteOf<Types>,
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
    /// Asks for the stream of changes of the block directory.
    Blocks,
    /// Asks whether the receiver has a complete copy of the block directory.
    HasBlocks,
    /// Asks for the receiver's HTTP response about its own process, at this path.
    Process(String),
    /// Asks for the newest confirmation of the server with this id.
    Confirmed(u64),
    /// The leader's messages about the logs follow.
    Logs,
    /// The messages of the control connections that the sender holds follow.
    Control {
        /// The sender's id.
        via: u64,
        site: SiteAddresses,
    },
}

impl Request {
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
            | Self::HasBlocks => 1,
            Self::Process(_) | Self::Confirmed(_) => 2,
            Self::Logs => 3,
            Self::Control { .. } => TERMINATES_CLIENTS,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Appended(AppendEntriesResponse<Types>),
    Voted(VoteResponse<Types>),
    Installed(VoteOf<Types>),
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
