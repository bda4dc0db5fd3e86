//! Inputs to the broker: messages from nodes, responses from the registry, and events from the I/O
//! layer.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ed25519_dalek::SigningKey;
use meetpoint_proto::access::{Attributes, PassTerms, Rules};
use meetpoint_proto::directory::Announcement;
use meetpoint_proto::id::ResumeToken;
use meetpoint_proto::secret::channel::ChannelBinding;
use meetpoint_proto::wire::{
    CertificateText, ClientMessage, DecodeError, EarlyJoin, PresenceRecord, Refusal, RelayState,
    RevocationText, StunServer,
};
use meetpoint_proto::{
    Certificate, ClusterName, ClusterNetwork, Code, EffectiveNetwork, LeaseName, NodeId, NodeName,
    PresenceId, PublicKey, SeedName,
};

#[cfg(doc)]
use super::Output;
use super::{HolderReport, LeaseChange, LeaseChanged, LeaseHolder, RoomBan, RoomBanKey, Seeds};
use crate::api::origin::OriginPattern;

/// One control connection, numbered by the I/O layer. A number is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

/// An input of the broker.
#[derive(Debug)]
pub enum Input {
    /// A control connection was accepted.
    Opened {
        /// The connection's number.
        conn: ConnId,
        /// The connection's source address, as the I/O layer sees it behind trusted proxies.
        source: SocketAddr,
    },
    /// A node has come by way of another server, whose STUN server and relay it uses. Follows
    /// [`Input::Opened`].
    Site {
        /// The connection.
        conn: ConnId,
        /// The other server's STUN servers and relay.
        site: Arc<Site>,
    },
    /// A connection is made of HTTP requests instead of a WebSocket. Follows [`Input::Opened`].
    LongPolling {
        /// The connection.
        conn: ConnId,
    },
    /// A server holds the connection beyond the end of this broker, and wants [`Output::Record`].
    /// Follows [`Input::Opened`].
    Resumable {
        /// The connection.
        conn: ConnId,
    },
    /// The connection was a member's at an earlier broker. Follows [`Input::Resumable`], and stands
    /// for the node's join.
    Resume {
        /// The connection.
        conn: ConnId,
        /// The newest record of that broker.
        record: Box<PresenceRecord>,
    },
    /// The server that holds a connection reports on it.
    Holder {
        /// The connection.
        conn: ConnId,
        /// The report.
        report: HolderReport,
    },
    /// The request that opened a connection contained the node's first messages. Follows
    /// [`Input::Opened`].
    EarlyJoin {
        /// The connection.
        conn: ConnId,
        /// The messages.
        join: Box<EarlyJoin>,
        /// The channel binding of the connection, if it uses TLS 1.3.
        binding: Option<ChannelBinding>,
    },
    /// A Binding request with a node's credential came from a source that may be spoofed.
    Claimed {
        /// The node's presence.
        presence: PresenceId,
        /// The source address of the request.
        source: SocketAddr,
    },
    /// A control message arrived.
    Message {
        /// The connection.
        conn: ConnId,
        /// The message.
        message: ClientMessage,
    },
    /// A frame arrived that is no control message.
    Malformed {
        /// The connection.
        conn: ConnId,
        /// The decoding error.
        error: DecodeError,
    },
    /// A connection has closed.
    Closed {
        /// The connection.
        conn: ConnId,
        /// What the I/O layer knows about the cause.
        cause: Disconnect,
    },
    /// Answers [`Output::Admit`]: the join is stored, durably.
    Admitted {
        /// The connection.
        conn: ConnId,
        /// When the membership certificate must end, in seconds since 1970.
        not_after_unix_s: u64,
        /// The STUN credential of this presence. `None` if the cluster needs none.
        credential: Option<StunCredential>,
        /// Lets the node come back. `None`: the resume token with which it came stays valid.
        resume_token: Option<ResumeToken>,
        /// The name that the operator has given the node, instead of the one that it has asked for.
        given_name: Option<NodeName>,
    },
    /// Answers [`Output::Admit`]: the join is refused.
    Refused {
        /// The connection.
        conn: ConnId,
        /// The reason.
        code: Code,
        /// The particulars, for the node.
        detail: Option<String>,
    },
    /// Answers [`Output::Admit`]: too many joins from this source have failed, so this one has to
    /// wait.
    Held {
        /// The connection.
        conn: ConnId,
        /// The time to wait.
        wait: Duration,
    },
    /// Answers [`Output::Mint`].
    Credential {
        /// The connection.
        conn: ConnId,
        /// The STUN credential of the presence. `None`: it could not be made, and the node has to
        /// join anew.
        credential: Option<StunCredential>,
    },
    /// Answers [`Output::Search`].
    Absent {
        /// The connection.
        conn: ConnId,
        /// The request.
        request: u32,
        /// The registered node that the request names.
        registered: Option<NodeId>,
        /// Why the member can't connect: the node is away, or there is none of this name.
        refusal: Refusal,
    },
    /// The STUN server has authenticated a Binding.
    Observed {
        /// The presence that the username names.
        presence: PresenceId,
        /// The source of the Binding: the node's observed address.
        source: SocketAddr,
    },
    /// The STUN server of a linked seed has authenticated a Binding.
    ObservedBySeed {
        /// The seed.
        seed: SeedName,
        /// The seed's cluster. Presences of other clusters are ignored.
        cluster: ClusterName,
        /// The presence that the username names.
        presence: PresenceId,
        /// The source of the Binding, as the seed says.
        source: SocketAddr,
    },
    /// The relay has granted a member an allocation, and answers the member at this moment.
    Allocated {
        /// The member's presence.
        presence: PresenceId,
        /// The relayed addresses.
        relayed: Vec<SocketAddr>,
    },
    /// Makes a connection a member's at once, where a peer introducer uses the broker: the
    /// connection itself has proven the node's key, and the I/O layer has verified its certificate.
    /// It stands for [`Input::Opened`] and the whole join. Such a member is not asked for anything,
    /// and is told about introductions only.
    Proven {
        /// The connection.
        conn: ConnId,
        /// The source address of the member's datagrams.
        source: SocketAddr,
        /// The verified certificate.
        member: Box<Certificate>,
        /// The certificate as peers get it.
        certificate: Box<CertificateText>,
    },
    /// The wall clock's time, once at the start and about every second.
    Wall {
        /// Milliseconds since 1970.
        unix_ms: u64,
    },
    /// A cluster was added or has changed. If its effective network has changed, its members are
    /// reevaluated and stay connected.
    Cluster(ClusterConfig),
    /// The present addresses of a cluster's seeds. If they have changed, members are told and stay
    /// connected.
    Seeds {
        /// The cluster.
        cluster: ClusterName,
        /// The addresses.
        seeds: Box<Seeds>,
    },
    /// Where this server relays, if it does. Comes before the first cluster.
    Relay(RelayAccess),
    /// This server's STUN servers and its relay have other addresses. Members that use them have to
    /// join anew, and learn them that way.
    Moved(Site),
    /// The sites of the service's other servers that are up.
    Servers(Vec<Arc<Site>>),
    /// The states of the servers' relays, by their keys. A relay that is not named is open.
    ServerRelayStates(BTreeMap<IpAddr, RelayState>),
    /// The servers' numbers, for the ids of their relays.
    ServerNumbers {
        /// This server's.
        own: Option<u64>,
        /// In the order of [`Input::Servers`].
        others: Vec<u64>,
    },
    /// A cluster is no longer served. Its members are refused, and so are nodes that are just
    /// joining it.
    ClusterGone {
        /// The cluster.
        cluster: ClusterName,
    },
    /// Answers [`Output::Renew`] with a new certificate.
    Renewed {
        /// The connection.
        conn: ConnId,
        /// When the certificate must end, in seconds since 1970.
        not_after_unix_s: u64,
        /// Replaces the STUN credential of the welcome.
        credential: Option<StunCredential>,
    },
    /// Answers [`Output::Renew`]: there is no new certificate.
    NotRenewed {
        /// The connection.
        conn: ConnId,
        /// The reason. [`Code::Removed`] ends the presence; after any other code the node asks
        /// again.
        code: Code,
    },
    /// The operator has removed a node, now or before this start. It is refused, and members are
    /// told, until its last certificate has ended.
    Revoke {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// When its last certificate ends, in seconds since 1970.
        until_unix_s: u64,
    },
    /// The home server of a foreign cluster has removed a node. The I/O layer has verified the
    /// cluster's signature.
    ForeignRevocation {
        /// The cluster.
        cluster: ClusterName,
        /// The signed revocation.
        text: RevocationText,
    },
    /// The operator lets a removed node come back.
    Restore {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
    },
    /// The operator has ended a node's presence: the node has to join anew.
    EndPresence {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
    },
    /// The operator has given a node another name. If it is present, it has to join anew.
    Renamed {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
    },
    /// A registered node announces itself. The I/O layer has verified its signature.
    Announced(Box<AnnouncedNode>),
    /// A node that has announced itself leaves. Its control connection, if it has one, stays open.
    Departed {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// When the node signed the message. `None`: somebody else speaks for the node.
        stamp: Option<Stamp>,
    },
    /// The holder of a lease, as the registry has it: at the start, and whenever that changes. The
    /// lease gets its whole TTL from now.
    Lease {
        /// The cluster.
        cluster: ClusterName,
        /// The lease.
        name: LeaseName,
        /// `None`: the lease is free.
        holder: Option<LeaseHolder>,
    },
    /// Answers [`Output::Lease`]. If the holder has changed, [`Input::Lease`] comes before or soon
    /// after.
    LeaseChanged {
        /// The change, as it was asked for.
        change: Box<LeaseChange>,
        /// The result.
        result: Result<LeaseChanged, Code>,
    },
    /// Directly precedes [`Input::Admitted`] if the node has attributes or a pass, and the
    /// [`Input::Renewed`] of a next pass.
    Attested {
        /// The connection.
        conn: ConnId,
        /// The node's owner and tags.
        attributes: Attributes,
        /// The terms of its pass.
        pass: Option<PassTerms>,
    },
    /// Answers [`Output::RenewPass`]: the former pass holds until its end.
    PassRefused {
        /// The connection.
        conn: ConnId,
        /// The reason.
        refusal: Refusal,
    },
    /// A cluster's access rules: directly after its first [`Input::Cluster`], and whenever they
    /// change.
    Rules {
        /// The cluster.
        cluster: ClusterName,
        /// `None`: every node may reach every other.
        rules: Option<Arc<Rules>>,
    },
    /// The nodes that may have been in a cluster's rooms at an earlier broker. Without this input,
    /// the rooms count as complete from the start.
    EarlierNodes {
        /// The cluster.
        cluster: ClusterName,
        /// `None` if they are too many to list.
        nodes: Option<Vec<NodeId>>,
    },
    /// The operator has changed a node's attributes.
    Attributes {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// The node's owner and tags.
        attributes: Attributes,
    },
    /// The nodes of an owner lose their presences and permits. The registry refuses their next
    /// joins.
    LockOut {
        /// The cluster.
        cluster: ClusterName,
        /// The owner.
        owner: String,
    },
    /// A room ban was stored or deleted. Storing a ban also removes its targets from the room.
    RoomBan {
        /// The cluster.
        cluster: ClusterName,
        /// The room and the affected nodes.
        key: RoomBanKey,
        /// The ban, or `None` if it was deleted.
        ban: Option<RoomBan>,
    },
    /// The response to [`Output::FindPasses`].
    PassesFound {
        /// The member's connection.
        conn: ConnId,
        /// Each requested peer, and the Unix time in seconds at which its access expires, if it
        /// does.
        expiries: Vec<(NodeId, Option<u64>)>,
    },
    /// Precedes [`Input::Refused`] if the name in a node's pass is taken.
    NameFromPass {
        /// The joining node's connection.
        conn: ConnId,
        /// The name, which replaces the one that the node requested.
        name: NodeName,
    },
    /// A member's owner has exhausted the daily relay quota, or may use the relay again.
    RelayQuota {
        /// The member's session.
        presence: PresenceId,
        /// Whether the quota is exhausted.
        exhausted: bool,
    },
    /// A node's pass no longer counts: the node loses its presence and its permits.
    EndPass {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
    },
    /// The server will shut down. All members are told, so that they can go to another server.
    Drain {
        /// The time of the shutdown.
        until: Instant,
    },
    /// The server shuts down now. All connections are told.
    Shutdown,
}

/// A node that announces itself.
#[derive(Debug)]
pub struct AnnouncedNode {
    /// The node's cluster.
    pub cluster: ClusterName,
    /// The node.
    pub node: NodeId,
    /// The node's registered name.
    pub name: NodeName,
    /// The presence that this begins, unless the node is present already.
    pub presence: PresenceId,
    /// The message's source address.
    pub source: IpAddr,
    /// When the node signed the message: an earlier message has no effect after it. `None`:
    /// somebody else speaks for the node, by another clock.
    pub stamp: Option<Stamp>,
    /// The node's description of itself, within its bounds.
    pub said: Announcement,
}

/// A long-term STUN credential.
#[derive(Clone, PartialEq, Eq)]
pub struct StunCredential {
    /// Contains the id of the presence.
    pub username: String,
    /// Secret.
    pub password: String,
    /// A nonce for the first request over a stream, which is then not challenged.
    pub stream_nonce: Option<String>,
}

impl std::fmt::Debug for StunCredential {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StunCredential").field("username", &self.username).finish_non_exhaustive()
    }
}

/// A cluster as the broker needs it.
#[derive(Clone)]
pub struct ClusterConfig {
    /// The cluster's name.
    pub name: ClusterName,
    /// The cluster's type.
    pub kind: ClusterNetwork,
    /// The cluster's effective network.
    pub effective: EffectiveNetwork,
    /// Signs certificates and welcomes; welcomes only, if `home` is given.
    pub key: SigningKey,
    /// The cluster's public key, if this is a foreign server. Then nodes are admitted by the
    /// certificates that they show, and nothing about them is stored.
    pub home: Option<PublicKey>,
    /// Nodes may join without a token or secret.
    pub open_join: bool,
    /// Admits nodes that can only be relayed.
    pub admit_relayed: bool,
    /// The origins from which web pages may join.
    pub origins: Vec<OriginPattern>,
    /// The STUN servers that observe the nodes' addresses; one entry for each address family.
    pub stun: Vec<StunServer>,
}

impl std::fmt::Debug for ClusterConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterConfig")
            .field("name", &self.name)
            .field("kind", &self.kind)
            .field("effective", &self.effective)
            .finish_non_exhaustive()
    }
}

/// How nodes use this server's relay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RelayAccess {
    /// The IPs of relayed addresses; none if the server does not relay. No other address is shown
    /// to peers as a relayed one.
    pub ips: Vec<IpAddr>,
    /// The port for TCP.
    pub tcp: Option<u16>,
    /// The port for TLS.
    pub tls: Option<u16>,
}

/// A server's STUN servers and relay: where nodes have their addresses observed, and are relayed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Site {
    /// One entry for each address family.
    pub stun: Vec<StunServer>,
    /// The relay.
    pub relay: RelayAccess,
}

/// When a message was signed and when it arrived, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    /// The time of signing, by the node's clock.
    pub signed_ms: u64,
    /// The time of arrival, by the clock of the server that has verified the signature.
    pub arrived_ms: u64,
}

impl Stamp {
    pub(crate) fn counted_ms(self) -> u64 {
        self.signed_ms.min(self.arrived_ms)
    }
}

/// Why a control connection closed without a `leave` message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disconnect {
    /// The node's operating system closed the socket, which means that the process has exited.
    Exited,
    /// A seed, server or proxy that carried the connection has failed or is draining.
    CutOff,
    /// The node may still be running.
    Unknown,
}
