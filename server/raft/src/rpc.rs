//! What servers ask each other. New requests and answers follow at the end of their enum, because a message has their numbers, and
//! [`Request::since`] names the version of the messages that brought a request.

use std::io;
use std::net::{IpAddr, SocketAddr};

use meetpoint_broker::{RelayAccess, Site};
use meetpoint_proto::wire::StunServer;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::VoteOf;
use serde::{Deserialize, Serialize};

use super::log::{from_bytes, to_bytes};
use super::memory::Confirmed;
use super::types::{Address, LogId, Membership, Types};

/// A request. Each gets one answer, but for [`Request::Clients`], [`Request::Stun`] and [`Request::Blocks`].
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Append(Box<AppendEntriesRequest<Types>>),
    Vote(VoteRequest<Types>),
    /// Whether it would vote so.
    PreVote(VoteRequest<Types>),
    /// A registry of this many bytes follows.
    Snapshot {
        vote: VoteOf<Types>,
        last: Option<LogId>,
        membership: Membership,
        len: u64,
    },
    /// The leading server is going to end, and wants this one to lead.
    Lead(TransferLeaderRequest<Types>),
    /// Names the server that the next requests are for. Another server with an empty disk may have its address by now.
    For(u64),
    /// A new server.
    Join {
        id: u64,
        address: Address,
    },
    /// What follows are the connections of this server's clients. Each begins with a [`Client`].
    Clients {
        /// The number of this server.
        via: u64,
        site: SiteText,
    },
    /// What follows is what the STUN server of this server observes, and what it is asked to do.
    Stun(u64),
    /// End in order. Whatever supervises the server starts it again.
    Restart,
    /// What follows are the changes of the directory of blocks.
    Blocks,
    /// Whether it could go on with the directory of blocks.
    HasBlocks,
    /// What it says of its own process at this path.
    Process(String),
    /// What the server with this number has confirmed to it.
    Confirmed(u64),
}

impl Request {
    /// The version of the messages that brought it: servers of older releases do not know it.
    pub(super) fn since(&self) -> u32 {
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
        }
    }
}

/// Whose connection it is.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Client {
    pub(super) addr: SocketAddr,
    /// The connection begins with a TLS handshake.
    pub(super) is_tls: bool,
}

impl Client {
    /// With the address that the client has connected to. Servers of the first release neither send nor read that.
    pub(super) fn to_frame(&self, arrived_at: SocketAddr) -> io::Result<Vec<u8>> {
        to_bytes(&(self, arrived_at))
    }

    pub(super) fn from_frame(frame: &[u8]) -> io::Result<(Self, Option<SocketAddr>)> {
        match from_bytes::<(Self, SocketAddr)>(frame) {
            Ok((client, arrived_at)) => Ok((client, Some(arrived_at))),
            Err(_) => Ok((from_bytes(frame)?, None)),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum Response {
    Appended(AppendEntriesResponse<Types>),
    Voted(VoteResponse<Types>),
    Installed(VoteOf<Types>),
    Done,
    /// Another server leads.
    NotLeading(Option<Address>),
    Failed(String),
    /// This is the server that was meant. Its process was started then, in milliseconds since 1970.
    Here(i64),
    /// As its HTTP port would answer.
    Process {
        status: u16,
        media_type: String,
        body: Vec<u8>,
    },
    /// This, and the servers that all have agreed upon.
    Confirmed(Confirmed, Membership),
}

/// A [`Site`] in a message.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct SiteText {
    /// Address, second address and second port of each STUN server.
    stun: Vec<(SocketAddr, Option<IpAddr>, Option<u16>)>,
    ips: Vec<IpAddr>,
    tcp: Option<u16>,
    tls: Option<u16>,
}

impl From<&Site> for SiteText {
    fn from(Site { stun, relay }: &Site) -> Self {
        let stun = stun.iter().map(|stun| (stun.primary, stun.alternate, stun.alternate_port)).collect();
        Self { stun, ips: relay.ips.clone(), tcp: relay.tcp, tls: relay.tls }
    }
}

impl From<SiteText> for Site {
    fn from(SiteText { stun, ips, tcp, tls }: SiteText) -> Self {
        let server = |(primary, alternate, alternate_port)| StunServer { primary, alternate, alternate_port };
        Self { stun: stun.into_iter().map(server).collect(), relay: RelayAccess { ips, tcp, tls } }
    }
}
