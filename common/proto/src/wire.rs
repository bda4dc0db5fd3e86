//! The messages of the control channel between a node and its server.
//!
//! Each message is encoded as JSON and sent either in a single WebSocket text frame or via HTTP
//! long [`polling`].
//!
//! A connection starts with a handshake: the node sends `hello`, the server responds with
//! `challenge`, the node sends `proof`, and the server responds with `welcome`. After that, either
//! side can send messages at any time.
//!
//! The wire types contain unvalidated strings, which the state machines convert to domain types.

mod digest;
mod early_join;
mod handshake;
mod introduction;
mod lease;
mod offers;
mod pages;
pub mod polling;
mod relays;
mod report;
mod resumption;
mod room;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::access::Permit;
use crate::code::Code;
use crate::host_proof::HostTrust;
use crate::id::{DialBackNonce, Fingerprint, NodeId, PresenceId, Signature, TicketId};
use crate::network::{EffectiveNetwork, Evidence, NatBehavior, NetworkClass};

pub use self::digest::FrameDigest;
pub use self::early_join::{EARLY_JOIN_HEADER, EarlyJoin};
pub use self::handshake::{Challenge, Hello, Pass, Profile, ProfileError, Proof, Welcome};
pub use self::introduction::{
    Candidate, CandidateKind, Introduction, MAX_BURST_SKEW, PortWindow, burst_skew,
};
pub use self::lease::{
    DECISION_LIFE_MS, LEASE_TTL_MS, LeaseAnswer, LeaseOperation, LeaseRequest, LeaseState,
    MAX_DECISION_BYTES, MAX_DECISIONS_AT_ONCE, MAX_FORGOTTEN, MAX_LEASE_REQUESTS, MAX_LEASE_STATE_BYTES,
    QUORUM_LEASE, REMOVAL_DECISION,
};
pub use self::offers::{MAX_OFFER_USERS, MAX_OFFERS, Offer};
pub use self::pages::{
    EARLY_CHALLENGE_QUERY, MEMBER_RELAY_IP, MEMBER_RELAY_NAME, parse_relay_login, relay_login_subprotocol,
};
pub use self::relays::{MAX_RELAYS, RELAYS_PER_PAIR, RelayRtt, RelayState, relay_key};
pub use self::report::{MAX_REPORTED_NODES, MAX_REPORTED_SERVICES, MemberReport, MemberWork, ServiceWork};
pub use self::resumption::{PresenceRecord, Resumption};
pub use self::room::{
    MAX_ROOM_MEMBERS, MAX_ROOMS_PER_NODE, ROOM_RETURN_TIMEOUT, RoomMember, RoomReceipt, RoomStay, RoomUpdate,
};

/// The former name of [`LeaseOperation`].
#[deprecated = "renamed to `LeaseOperation`"]
pub type LeaseAsk = LeaseOperation;

/// This protocol. A server refuses any other with [`Code::ProtocolVersion`].
pub const PROTOCOL_VERSION: u16 = 1;
/// The protocol revision of this software. The hello carries the node's and the challenge the server's, so
/// each side knows what the other understands. Older software sends none, which means revision 0.
///
/// Since revision 1 a server ignores messages of types that it does not know, and the transcript covers hello and
/// challenge as they were sent ([`crate::join`]), so both may have members that the other side does not know. A node takes
/// the server's time also from a renewed certificate, which begins when it is made.
///
/// Since revision 2 a node takes [`ServerMessage::Resumed`].
///
/// Since revision 3 a node takes [`ServerMessage::Witness`], and ignores a dial-back from an address to which it has sent.
///
/// Since revision 4 both sides know passes, permits and rooms.
///
/// Since revision 5 a node measures the relays, and the server names the best ones for each pair.
///
/// Since revision 6 a server admits pages, and a node supports [`ServerMessage::MemberRelay`].
///
/// Since revision 7 a node assumes that an unproven mapping is endpoint-independent, and a server
/// supports [`ClientMessage::DialBackInconclusive`].
///
/// Since revision 8 a node accepts more than 256 concurrent tickets.
///
/// Since revision 9 a node supports X25519MLKEM768, and responds early to a ClientHello of two packets.
///
/// Since revision 10 a member retries if it fails a check that it has passed before, and keeps its
/// list of peers when it rejoins. A server supports [`ClientMessage::LocalNat`].
pub const REVISION: u16 = 10;
/// The first revision whose members retry after they have failed a check of their network.
pub const RETRIES_CHECKS: u16 = 10;
/// The first revision whose nodes keep their list of peers when they rejoin.
pub const KEEPS_PEER_LIST: u16 = 10;
/// The first revision that responds early to a ClientHello with a hybrid key share.
pub const TAKES_HYBRID_HELLO: u16 = 9;
/// The first revision whose limit on concurrent tickets grows with the maximum number of peers.
pub const TAKES_MANY_TICKETS: u16 = 8;
/// The first revision that supports NAT traversal and classification with one server address.
pub const TAKES_ONE_ADDRESS: u16 = 7;
/// The first revision that supports pages and the member relay.
pub const TAKES_PAGES: u16 = 6;
/// The first revision with a choice of relays for each pair.
pub const TAKES_RELAY_CHOICE: u16 = 5;
/// The first revision with passes, permits and rooms.
pub const TAKES_PERMITS: u16 = 4;
/// The first revision whose nodes can be witnesses, and can be proven reachable by one.
pub const TAKES_WITNESSES: u16 = 3;
/// The first revision whose nodes stay connected when another server becomes the leader.
pub const TAKES_RESUMPTION: u16 = 2;
/// The revision from which a node says at the start of a presence that it has peers, by [`ClientMessage::WatchPermits`].
pub const TAKES_PEER_NOTICE: u16 = 5;
/// The first revision whose servers ignore messages of types that they do not know. Types that the first release does not have
/// are sent to no older server, which would close the connection.
pub const IGNORES_NEW_TYPES: u16 = 1;
/// The first revision whose servers take [`ClientMessage::Dormant`].
pub const TAKES_DORMANCY: u16 = 5;
/// The first revision whose nodes ping by themselves.
pub const SENDS_PINGS: u16 = 5;
/// The path of the WebSocket.
pub const CONTROL_PATH: &str = "/v1/control";
/// The subprotocol of a WebSocket at [`CONTROL_PATH`] that carries TURN instead of the control channel.
pub const RELAY_SUBPROTOCOL: &str = "turn";
/// The header that asks a server to forward a TURN stream to a seed's relay. Its value is the
/// seed's name and the node's username and password for that seed, separated by spaces.
pub const SEED_RELAY_HEADER: &str = "meetpoint-seed-relay";
/// The header with which a server opens control channels while it serves alone, because none leads.
pub const LEADERLESS_HEADER: &str = "meetpoint-leaderless";
/// Largest frame either side sends or takes. An introduction is about 2 KiB.
pub const MAX_FRAME_BYTES: usize = 64 * 1024;
/// A node offers at most this many host candidates: more would make each introduction a port scan.
pub const MAX_HOST_CANDIDATES: usize = 8;
/// A node is shown at this many relayed addresses at most: two families, and an allocation that replaces another.
pub const MAX_RELAY_CANDIDATES: usize = 4;
/// Mapped addresses taken of one node: a router has one for each family.
pub const MAX_MAPPED_CANDIDATES: usize = 2;
/// Entries of [`StunAccess::others`].
pub const MAX_OTHER_SITES: usize = 16;
/// Longest free text (a node's version).
pub const MAX_TEXT_LEN: usize = 64;
/// Cluster secrets that a node can hold at once: the one in use, the next, and some that were forgotten.
pub const MAX_SECRETS: usize = 8;
/// The maximum number of capabilities that a node may declare.
pub const MAX_CAPABILITIES: usize = 16;
/// Entries of a node's metadata.
pub const MAX_METADATA: usize = 16;
/// All keys and values of a node's metadata, in bytes.
pub const MAX_METADATA_BYTES: usize = 1024;
/// Revocations in a welcome, the newest first: some 20 KiB.
pub const MAX_REVOCATIONS: usize = 100;
/// Different ports that one side of a ticket may guess.
pub const MAX_GUESSED_PORTS: u16 = 1_200;
/// Peers in one [`ServerMessage::Peers`]; such a frame stays under 32 KiB.
pub const PEERS_PER_MESSAGE: usize = 100;

/// A message of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ClientMessage {
    /// Reports the `Origin` header of a browser. The server that accepts the connection inserts
    /// this before the node's own messages, and only the first one counts.
    Origin {
        /// The value of the header.
        origin: String,
    },
    /// Requests the challenge before `hello`. The server inserts this if the URL of the connection
    /// contains [`EARLY_CHALLENGE_QUERY`].
    EarlyChallenge {
        /// The cluster that the node is going to join.
        cluster: String,
    },
    /// Opens the dialogue.
    Hello(Box<Hello>),
    /// Answers the challenge.
    Proof(Proof),
    /// The node's own addresses, with its main socket's port. Replaces the earlier list.
    Candidates {
        /// At most [`MAX_HOST_CANDIDATES`].
        host: Vec<SocketAddr>,
        /// The node's addresses on relays, beginning with the relay for new pairs. At most [`MAX_RELAYS`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        relay: Vec<SocketAddr>,
        /// Addresses that a router claims to forward to the main socket (UPnP, NAT-PMP, PCP). The server
        /// accepts only those whose IP address it has observed. At most [`MAX_MAPPED_CANDIDATES`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        mapped: Vec<SocketAddr>,
    },
    /// The node has connected to a private address, but through a NAT, such as a container's host.
    LocalNat,
    /// A dial-back arrived.
    DialBackSeen {
        /// The dial-back's nonce.
        nonce: DialBackNonce,
    },
    /// A dial-back arrived, but it proves nothing, because the node has already sent packets to the
    /// sender's IP address.
    DialBackInconclusive {
        /// The dial-back's nonce.
        nonce: DialBackNonce,
    },
    /// The first check of a ticket arrived from an address that the node had sent nothing to for
    /// [`crate::rules::UNSOLICITED_MS`].
    Unsolicited {
        /// The ticket of the check.
        ticket: TicketId,
    },
    /// The behavior of the node's NAT.
    Behavior {
        /// A claim.
        behavior: NatBehavior,
    },
    /// Asks to be introduced.
    Connect {
        /// Comes back in the answer.
        request: u32,
        /// The peer's name or id.
        peer: String,
        /// Wait for the peer to join, rather than fail with [`Code::PeerOffline`].
        wait: bool,
        /// The sampled trace that this request is part of (W3C Trace Context).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        traceparent: Option<String>,
    },
    /// No longer interested in [`ClientMessage::Connect`].
    CancelConnect {
        /// The number of the connect request.
        request: u32,
    },
    /// How a ticket ended.
    TicketResult {
        /// The ticket.
        ticket: TicketId,
        /// The outcome.
        outcome: TicketOutcome,
        /// The round trip by the path that there is, in microseconds, if it was measured.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rtt_us: Option<u32>,
    },
    /// The node has no capacity for an introduction, or does not trust the peer. Only for servers
    /// from [`IGNORES_NEW_TYPES`] on.
    Decline {
        /// The ticket of the introduction.
        ticket: TicketId,
        /// [`Code::MaxPeers`], [`Code::TooManyIntroductions`] or [`Code::UntrustedPeer`].
        code: Code,
    },
    /// The last connection to a peer is closed, and its path given up. Only for servers from [`IGNORES_NEW_TYPES`] on.
    PathEnded {
        /// The peer.
        peer: NodeId,
    },
    /// The node's round trips to the relays. Replaces the earlier list. Only for servers from [`TAKES_RELAY_CHOICE`] on.
    RelayRtts {
        /// At most [`MAX_RELAYS`].
        rtts: Vec<RelayRtt>,
    },
    /// A path stays relayed. Once the peer has said so too, both get [`ServerMessage::RelayChoice`], and again with each change. Only for
    /// servers from [`TAKES_RELAY_CHOICE`] on.
    Relayed {
        /// The peer.
        peer: NodeId,
        /// The latest choice, or else the relay in use. Empty if the path is no longer relayed.
        relays: Vec<IpAddr>,
        /// The relays through which the peer was not reached lately.
        failed: Vec<IpAddr>,
    },
    /// A path to a peer passes checks and drops data, or none does any more. Only for servers from [`IGNORES_NEW_TYPES`] on.
    BlackHole {
        /// The peer.
        peer: NodeId,
        /// The packets that are dropped.
        drops: Option<crate::explain::BlackHole>,
    },
    /// A relay's rate limit is dropping packets to or from a peer. Only for servers from
    /// [`IGNORES_NEW_TYPES`] on.
    RateLimited {
        /// The peer.
        peer: NodeId,
        /// The limit that was exceeded.
        limit: crate::explain::RelayLimit,
    },
    /// Keeps the connection and measures it.
    Ping {
        /// Comes back in pong.
        seq: u64,
    },
    /// Answers the server's ping.
    Pong {
        /// The ping's sequence number.
        seq: u64,
    },
    /// The node stops its UDP until [`ServerMessage::Wanted`], or is awake again. Only for servers from [`TAKES_DORMANCY`] on.
    Dormant {
        /// False once the node's address was observed again.
        is_dormant: bool,
    },
    /// Asks for a fresh membership certificate, without joining anew. The home server answers
    /// [`ServerMessage::Certificate`], or nothing if it can't now.
    Renew,
    /// The report of a member of the cluster layer on the other members. Replaces the earlier one. Only for servers from
    /// [`IGNORES_NEW_TYPES`] on.
    Members(MemberReport),
    /// The services that the node offers to others, for the operator. Replaces the former ones.
    Offers {
        /// Limited by [`Offer::limit`].
        offers: Vec<Offer>,
    },
    /// Asks for something about a lease. Only for servers whose welcome offers leases.
    Lease(LeaseRequest),
    /// Answers [`ServerMessage::Resumed`]. The server ignores what the node has sent before this.
    Resumed {
        /// As in the resumption.
        session: PresenceId,
    },
    /// Replaces the node's pass. The server answers [`ServerMessage::Certificate`] or [`ServerMessage::PassRefused`].
    Pass {
        /// The next pass.
        pass: Pass,
    },
    /// Asks for permits, now and whenever they change, for peers to which the node has paths. An introduction implies this.
    WatchPermits {
        /// At most [`PEERS_PER_MESSAGE`].
        peers: Vec<NodeId>,
    },
    /// Enters a room, or changes the node's metadata in it. The server sends all other members, and then [`RoomUpdate::Entered`].
    EnterRoom {
        /// The room: a name like a node's, but case-sensitive.
        room: String,
        /// As in [`RoomMember`].
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        metadata: BTreeMap<String, String>,
        /// The stay to continue, if the node is re-entering automatically after a reconnect.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stay: Option<RoomStay>,
    },
    /// Leaves a room. The server answers [`RoomUpdate::Exited`].
    LeaveRoom {
        /// The room.
        room: String,
    },
    /// Goodbye. The server answers [`ServerMessage::Left`].
    Leave,
    /// A message of a newer node. Ignored.
    #[serde(other)]
    Unknown,
}

/// How a ticket ended, for statistics and explanations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum TicketOutcome {
    /// A direct path works.
    Direct {
        /// From the introduction to the first verified packet, in milliseconds.
        elapsed_ms: u32,
    },
    /// The ticket ran out, and the peer is reached by a relay. Told to servers that have one.
    Relayed,
    /// The ticket ran out.
    Failed,
}

/// A message of a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ServerMessage {
    /// Answers hello.
    Challenge(Challenge),
    /// The node is a member.
    Welcome(Box<Welcome>),
    /// Another server has become the leader, and a new presence begins on this connection. The node answers with
    /// [`ClientMessage::Resumed`], and then acts as after a welcome. Only for nodes from [`TAKES_RESUMPTION`] on.
    Resumed(Box<Resumption>),
    /// The node is not, or no longer, a member. The connection closes.
    Rejected(Refusal),
    /// The node's class, each time it is judged.
    Classified {
        /// The node's class.
        class: NetworkClass,
        /// The evidence for the class.
        evidence: Evidence,
        /// The mapping the server observed.
        observed: Option<SocketAddr>,
        /// Whether the node is a member that can only be relayed.
        #[serde(default)]
        relayed: bool,
        /// Whether the node still has to satisfy the admission rules.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        probation: bool,
    },
    /// The cluster's effective network type or its STUN servers have changed. The session goes on, and the server checks the node
    /// again.
    Cluster {
        /// The effective network type now.
        effective: EffectiveNetwork,
        /// Where to have the mapping observed from now on. Absent if the cluster became PRIVATE, and for
        /// a node that a PUBLIC one does not check.
        #[serde(default)]
        stun: Option<StunAccess>,
    },
    /// The cluster's seeds, in place of those of the welcome. Precedes each [`ServerMessage::Cluster`].
    Seeds {
        /// As in [`Welcome::seeds`].
        seeds: Vec<String>,
        /// As in [`Welcome::trust`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        trust: Option<HostTrust>,
    },
    /// Precedes the rejection of a node that has connected over loopback.
    Redirect {
        /// The addresses that a node on the server's machine can use instead, as `name@host:port`.
        seeds: Vec<String>,
    },
    /// Asks a publicly reachable node to send another node a dial-back. Only for nodes from [`TAKES_WITNESSES`] on.
    Witness {
        /// An address at which the server has observed the other node.
        to: SocketAddr,
        /// The dial-back's nonce.
        nonce: DialBackNonce,
    },
    /// Members that are present, in pages after welcome and one by one as they come or change.
    Peers {
        /// At most [`PEERS_PER_MESSAGE`].
        peers: Vec<PeerInfo>,
    },
    /// A member went away.
    PeerLeft {
        /// The peer.
        id: NodeId,
        /// Nothing was heard of the peer any more, so it may only be asleep, or without a network.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        silent: bool,
    },
    /// A peer asks for this node, which has no candidate yet: it should get a relayed address. The introduction follows.
    Wanted,
    /// Meet this peer, now.
    Introduction(Box<Introduction>),
    /// More candidates of the peer of a running ticket.
    Candidates {
        /// The ticket.
        ticket: TicketId,
        /// The additional candidates.
        candidates: Vec<Candidate>,
    },
    /// Adds to the relays of the STUN access. Replaces the earlier message. Only for nodes from [`TAKES_RELAY_CHOICE`] on.
    Relays {
        /// The service's other servers. They have no credential here, and take that of the server that the node has reached.
        servers: Vec<StunAccess>,
        /// The relays that take no new pairs.
        closed: Vec<IpAddr>,
    },
    /// Provides a credential for the [member relay](MEMBER_RELAY_IP), and requests an allocation
    /// there. Only for nodes from [`TAKES_PAGES`] on.
    MemberRelay(Box<StunAccess>),
    /// The best relays for a pair.
    RelayChoice {
        /// The peer.
        peer: NodeId,
        /// At most [`RELAYS_PER_PAIR`], the better one first. Empty if any relay may be used.
        relays: Vec<IpAddr>,
    },
    /// A peer has sent [`ClientMessage::RateLimited`] about its path to this node.
    RateLimited {
        /// The peer.
        peer: NodeId,
        /// The limit that was exceeded.
        limit: crate::explain::RelayLimit,
    },
    /// The node's owner has exhausted the daily relay quota, or may use the relay again. A session
    /// that has just started or resumed counts as not exhausted.
    RelayQuota {
        /// Whether the relays reject this node.
        exhausted: bool,
    },
    /// A connect request ended without introduction.
    ConnectFailed {
        /// The number of the connect request.
        request: u32,
        /// The reason.
        refusal: Refusal,
    },
    /// Answers [`ClientMessage::Lease`].
    Lease {
        /// As in the request.
        request: u32,
        /// The result.
        answer: LeaseAnswer,
    },
    /// The node no longer holds this lease: it has ended, or the operator has broken it.
    LeaseEnded {
        /// The lease.
        name: String,
        /// The token of the grant that has ended.
        token: u64,
    },
    /// Keeps the connection and measures it.
    Ping {
        /// Comes back in pong.
        seq: u64,
    },
    /// Answers the node's ping.
    Pong {
        /// The ping's sequence number.
        seq: u64,
    },
    /// A fresh membership certificate.
    Certificate(Box<Renewal>),
    /// This member was removed: paths to it end, introductions to it are refused.
    Revoked(RevocationText),
    /// The next pass is refused. The former one holds until its end.
    PassRefused(Refusal),
    /// The cluster has got access rules, or has none any more. Replaces [`Welcome::has_rules`].
    Rules {
        /// Whether it has rules now.
        has_rules: bool,
    },
    /// Replaces the permit for a peer.
    Permit {
        /// The peer.
        peer: NodeId,
        /// The new permit.
        permit: Box<Permit>,
        /// Set if the permit denies everything only because a pass has expired or the peer has been
        /// offline for too long.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        lapsed: bool,
    },
    /// News about a room.
    Room {
        /// The room.
        room: String,
        /// The news.
        update: RoomUpdate,
        /// Accompanies [`RoomUpdate::Entered`]. Older servers omit it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        receipt: Option<Box<RoomReceipt>>,
        /// Accompanies [`RoomUpdate::Left`] if the member will not return by reconnecting.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_final: bool,
    },
    /// Answers leave. The connection closes.
    Left,
    /// The server will shut down, and admits no new nodes. A node that knows another server goes there.
    Draining {
        /// Milliseconds until the server closes this connection.
        in_ms: u64,
    },
    /// The connection closes; the node may come back.
    Closing(Refusal),
    /// A message of a newer server. Ignored.
    #[serde(other)]
    Unknown,
}

/// An error response from the server, with an error code and a suggested fix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The stable, machine-readable error code.
    pub code: Code,
    /// A human-readable message that explains the error and suggests a fix.
    pub hint: String,
    /// Additional details about this particular error, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// How long to wait before retrying, in milliseconds, if the server specified a delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
}

impl Refusal {
    /// Creates an error with the given code and its default [hint](Code::hint).
    #[must_use]
    pub fn new(code: Code) -> Self {
        Self { code, hint: code.hint().to_owned(), detail: None, retry_after_ms: None }
    }

    /// Sets the error details.
    ///
    /// Because the text is shown to users, it is truncated to 256 characters, and control
    /// characters are replaced with U+FFFD.
    #[must_use]
    pub fn detail(mut self, detail: impl std::fmt::Display) -> Self {
        let clean = |c: char| if crate::shown::is_unprintable(c) { '\u{FFFD}' } else { c };
        self.detail = Some(detail.to_string().chars().take(256).map(clean).collect());
        self
    }

    /// Sets how long the client should wait before retrying, in milliseconds.
    #[must_use]
    pub fn retry_after_ms(mut self, ms: u64) -> Self {
        self.retry_after_ms = Some(ms);
        self
    }
}

/// A renewed membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The fresh certificate.
    pub certificate: CertificateText,
    /// Replaces the welcome's STUN access. Absent in effectively PRIVATE clusters.
    #[serde(default)]
    pub stun: Option<StunAccess>,
}

/// A revocation in transit; see [`crate::Revocation`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevocationText {
    /// The former member's key.
    pub id: NodeId,
    /// When the node's last certificate has expired, in seconds since 1970.
    pub until_unix_s: u64,
    /// The signature by the cluster's key.
    pub signature: Signature,
}

/// A certificate in transit; see [`crate::Certificate`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateText {
    /// The cluster.
    pub cluster: String,
    /// The member's key.
    pub node_id: NodeId,
    /// The member's name.
    pub name: String,
    /// Seconds since 1970.
    pub not_before_unix_s: u64,
    /// Seconds since 1970.
    pub not_after_unix_s: u64,
    /// The member's capabilities, as it reports them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub capabilities: Vec<String>,
    /// The signature by the cluster's key.
    pub signature: Signature,
}

/// The STUN servers, and the credential for Bindings and allocations.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StunAccess {
    /// One entry an address family.
    pub servers: Vec<StunServer>,
    /// Long-term credential, bound to the session.
    pub username: String,
    /// The credential's password.
    pub password: String,
    /// The addresses at which these servers relay, under the same credential. Empty if they don't relay.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub relay: Vec<IpAddr>,
    /// The relay's port for TCP, at the address by which the node reached the control channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tcp: Option<u16>,
    /// The relay's port for TLS, under the identity of the control channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<u16>,
    /// `HOST:PORT` of the relay's HTTP port, if the relay is on a seed or on another server. A
    /// server that lists it for a seed also accepts [`SEED_RELAY_HEADER`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// The nonce for the first allocation over TCP or TLS, valid for a few minutes. A request with it, in the realm
    /// [`crate::stun::REALM`] and under [`crate::stun::PASSWORD_ALGORITHMS`], is not challenged first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream_nonce: Option<String>,
    /// The seed's name, if these servers are on a seed's own machine. TCP and TLS then go to their addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<String>,
    /// That seed's TLS identity, in place of the control channel's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<Fingerprint>,
    /// The other addresses of the cluster's seeds, the preferred one first. At most [`MAX_OTHER_SITES`], which have no `others`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<StunAccess>,
}

impl std::fmt::Debug for StunAccess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StunAccess").field("servers", &self.servers).finish_non_exhaustive()
    }
}

/// The addresses of a STUN server.
///
/// The alternate address and port are used for NAT behavior discovery (RFC 5780, section 4.1). An
/// unspecified IP address (`0.0.0.0` or `::`) means that the node should use the address of the
/// server that its control channel is connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StunServer {
    /// The primary IP address and port.
    pub primary: SocketAddr,
    /// The alternate IP address, if the server has one.
    #[serde(default)]
    pub alternate: Option<IpAddr>,
    /// The alternate port, if the server has one. It is available on each of the IP addresses.
    #[serde(default)]
    pub alternate_port: Option<u16>,
}

/// A present member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerInfo {
    /// The member's key.
    pub id: NodeId,
    /// The member's name.
    pub name: String,
    /// The member's class. Absent while it is being determined.
    #[serde(default)]
    pub class: Option<NetworkClass>,
    /// Whether the peer can only be relayed.
    #[serde(default)]
    pub relayed: bool,
    /// Identifies the member's process. If the number changes, the node has been started anew, and has none of its former
    /// connections. Absent for nodes of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<u32>,
    /// The member's pass, if it is marked for verification by peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pass: Option<Pass>,
}

/// Why a frame is not a message.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// Larger than [`MAX_FRAME_BYTES`].
    #[error("frame is too large: {len} bytes (limit {MAX_FRAME_BYTES})")]
    TooLarge {
        /// The frame's size in bytes.
        len: usize,
    },
    /// Not JSON, or not a message.
    #[error("invalid control message: {0}")]
    Malformed(String),
}

impl DecodeError {
    /// The refusal to send to the other side.
    #[must_use]
    pub fn refusal(&self) -> Refusal {
        match self {
            Self::TooLarge { .. } => Refusal::new(Code::FrameTooLarge).detail(self),
            Self::Malformed(_) => Refusal::new(Code::BadMessage).detail(self),
        }
    }
}

/// Reads a node's frame.
///
/// # Errors
/// [`DecodeError`]; the session is to be closed with its refusal.
pub fn decode_client(frame: &str) -> Result<ClientMessage, DecodeError> {
    let mut message = decode(frame)?;
    if let ClientMessage::Hello(hello) = &mut message {
        hello.digest = FrameDigest::of(frame);
    }
    Ok(message)
}

/// Reads a server's frame.
///
/// # Errors
/// [`DecodeError`]; the connection is to be closed.
pub fn decode_server(frame: &str) -> Result<ServerMessage, DecodeError> {
    if let Some(peers) = decode_peers(frame) {
        return Ok(ServerMessage::Peers { peers });
    }
    let mut message = decode(frame)?;
    if let ServerMessage::Challenge(challenge) = &mut message {
        challenge.digest = FrameDigest::of(frame);
    }
    Ok(message)
}

/// Reads a page of the directory as [`encode`] writes it. These pages are most of what a joining node receives, and serde would first
/// copy each into a tree, to find its type.
fn decode_peers(frame: &str) -> Option<Vec<PeerInfo>> {
    #[derive(Deserialize)]
    struct Page {
        #[serde(rename = "type")]
        _type: IgnoredAny,
        peers: Vec<PeerInfo>,
    }
    let page = frame.starts_with(r#"{"type":"peers","#).then(|| decode::<Page>(frame).ok())??;
    Some(page.peers)
}

fn decode<'a, T: Deserialize<'a>>(frame: &'a str) -> Result<T, DecodeError> {
    if frame.len() > MAX_FRAME_BYTES {
        return Err(DecodeError::TooLarge { len: frame.len() });
    }
    // serde_json bounds nesting at 128 levels by itself.
    serde_json::from_str(frame).map_err(|error| DecodeError::Malformed(error.to_string()))
}

/// Writes a message as a frame. Both sides send hello and challenge as this writes them: the transcript covers that text.
#[must_use]
pub fn encode<T: Serialize>(message: &T) -> String {
    #[allow(clippy::expect_used, reason = "serializing these types cannot fail")]
    serde_json::to_string(message).expect("control messages always serialize")
}

/// Like [`encode`], for a node's message.
///
/// This function is not generic, so the calling crate does not get its own copy of the serializer.
#[must_use]
pub fn encode_client(message: &ClientMessage) -> String {
    encode(message)
}
