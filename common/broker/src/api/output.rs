//! Outputs of the broker: actions for the I/O layer to perform.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use meetpoint_proto::id::{DialBackNonce, Mac, ResumeToken, SecretId, TokenId};
use meetpoint_proto::join::Transcript;
use meetpoint_proto::wire::{Pass, PresenceRecord, Profile, ServerMessage};
use meetpoint_proto::{
    ClusterName, Evidence, NetworkClass, NetworkType, NodeId, NodeName, PresenceId, SeedName, Signature,
};

#[cfg(doc)]
use super::Input;
use super::{ConnId, Event, HolderOrder, LeaseChange};

/// An output of the broker.
#[derive(Debug)]
pub enum Output {
    /// Send a control message.
    Send {
        /// The connection.
        conn: ConnId,
        /// The message.
        message: ServerMessage,
    },
    /// Send a control message that many members get, and that was encoded once for all of them.
    SendFrame {
        /// The connection.
        conn: ConnId,
        /// As [`meetpoint_proto::wire::encode`] has written it.
        frame: Arc<str>,
    },
    /// Keep this with a resumable connection, in place of the record before, for [`Input::Resume`].
    Record {
        /// The connection.
        conn: ConnId,
        /// The facts about its member.
        record: Box<PresenceRecord>,
    },
    /// Pass an order to the server that holds a connection, in sequence with the messages.
    Holder {
        /// The connection.
        conn: ConnId,
        /// The order.
        order: HolderOrder,
    },
    /// Close the connection after everything before has been sent.
    Close {
        /// The connection.
        conn: ConnId,
    },
    /// The node has proven its key. Check its right to join, store the join, and answer with [`Input::Admitted`],
    /// [`Input::Refused`] or [`Input::Held`].
    Admit(Box<AdmitRequest>),
    /// A member asks for a new certificate. Check that it still is a member, and answer with [`Input::Renewed`] or
    /// [`Input::NotRenewed`].
    Renew {
        /// The connection.
        conn: ConnId,
        /// The member's presence.
        presence: PresenceId,
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
    },
    /// Verify a member's next pass, and answer with [`Input::Attested`] and [`Input::Renewed`], or with [`Input::PassRefused`].
    RenewPass {
        /// The connection.
        conn: ConnId,
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
        /// The member's presence.
        presence: PresenceId,
        /// The next pass.
        pass: Pass,
    },
    /// Have all relays stop passing packets between two members. This may be repeated.
    Unpair {
        /// The cluster.
        cluster: ClusterName,
        /// The members' presences.
        presences: [PresenceId; 2],
    },
    /// A node is about to be rejected for connecting over loopback. Send it a
    /// [`ServerMessage::Redirect`] if the server has another address.
    Redirect {
        /// The connection.
        conn: ConnId,
        /// The cluster that the node wants to join.
        cluster: ClusterName,
    },
    /// Have all relays end the allocations of a node that has lost its right to be a member.
    EndAllocations {
        /// The cluster.
        cluster: ClusterName,
        /// The node's present or last presence.
        presence: PresenceId,
    },
    /// A member is connected to peers that this broker has never seen. Respond with
    /// [`Input::PassesFound`], or the request is repeated.
    FindPasses {
        /// The member's connection.
        conn: ConnId,
        /// The member's cluster.
        cluster: ClusterName,
        /// The peers to look up in the registry.
        peers: Vec<NodeId>,
    },
    /// The cluster has become effectively PUBLIC or has other seeds, and this member needs a STUN credential: answer with
    /// [`Input::Credential`].
    Mint {
        /// The connection.
        conn: ConnId,
        /// The presence that the credential names.
        presence: PresenceId,
    },
    /// Issue a credential for the member relay, and send it in [`ServerMessage::MemberRelay`].
    MemberRelay {
        /// The member's connection.
        conn: ConnId,
        /// The member's session.
        presence: PresenceId,
        /// When the credential expires, as a Unix timestamp in seconds.
        until_unix_s: u64,
    },
    /// Have the STUN server send a dial-back.
    DialBack {
        /// The node's connection. The STUN server that this node uses sends the dial-back.
        conn: ConnId,
        /// An observed or mapped address of a node.
        to: SocketAddr,
        /// The nonce to send.
        nonce: DialBackNonce,
    },
    /// Have one of the replicated servers send a dial-back.
    DialBackByServer {
        /// The server's number, or `None` for this server.
        server: Option<u64>,
        /// An observed or mapped address of a node.
        to: SocketAddr,
        /// The nonce to send.
        nonce: DialBackNonce,
    },
    /// Have a linked seed send a dial-back.
    DialBackBySeed {
        /// The cluster.
        cluster: ClusterName,
        /// The seed.
        seed: SeedName,
        /// An observed or mapped address of a node.
        to: SocketAddr,
        /// The nonce to send.
        nonce: DialBackNonce,
    },
    /// The registry may delete this ephemeral node: it has left, or has not come back.
    Forget {
        /// The cluster.
        cluster: ClusterName,
        /// The node.
        node: NodeId,
    },
    /// Change a lease in the registry, and answer with [`Input::LeaseChanged`].
    Lease(Box<LeaseChange>),
    /// A member wants to connect to a node that is not present. Find out whether there is one of this name, and answer with
    /// [`Input::Absent`].
    Search {
        /// The connection of the member.
        conn: ConnId,
        /// The member's number for its request.
        request: u32,
        /// The cluster.
        cluster: ClusterName,
        /// The name or id, as the member has written it.
        peer: String,
    },
    /// A request waits for a node that is not back yet. A server that holds its connection should have it resumed first.
    Awaited {
        /// The node.
        node: NodeId,
    },
    /// An event for the log, the registry and the event stream.
    Event(Event),
}

/// A join that waits for the registry.
#[derive(Debug)]
pub struct AdmitRequest {
    /// The connection.
    pub conn: ConnId,
    /// The presence that the join begins.
    pub presence: PresenceId,
    /// The cluster.
    pub cluster: ClusterName,
    /// The node.
    pub node: NodeId,
    /// The node's name.
    pub name: NodeName,
    /// The registry deletes the node when its presence has ended.
    pub ephemeral: bool,
    /// The node takes another name if the operator has given it one.
    pub renamable: bool,
    /// The network type that the node declares.
    pub declared: Option<NetworkType>,
    /// The node's class, if the rules give it without a measurement. Storing it with the join saves a second write.
    pub class: Option<(NetworkClass, Evidence)>,
    /// The source address of the control connection.
    pub source: IpAddr,
    /// The node's software version.
    pub version: String,
    /// The rest of the node's description of itself; within its bounds.
    pub profile: Profile,
    /// `None`: the cluster is open, or this is a foreign server.
    pub admission: Option<AdmissionProof>,
    /// The node's pass, which is not verified yet.
    pub pass: Option<Pass>,
    /// Set at a foreign server: until when the node is a member, in seconds since 1970. Nothing is to be stored.
    pub visitor_until_unix_s: Option<u64>,
    /// The present holder of the name, if that is another node.
    pub name_holder: Option<NodeId>,
    /// The node's connection is resumed: only check that it is still registered under this name. Nothing is to be stored, and
    /// `declared`, `class`, `version` and `profile` mean nothing.
    pub is_resumed: bool,
}

/// The rights that a node shows. One valid one is enough.
#[derive(Debug, Clone)]
pub struct AdmissionProof {
    /// The transcript that the proofs cover.
    pub transcript: Transcript,
    /// A resume token. It counts for this node only.
    pub resume: Option<ResumeToken>,
    /// The proof of a join token.
    pub token: Option<TokenProof>,
    /// The proofs of cluster secrets.
    pub secrets: Vec<SecretProof>,
}

/// Proves that a node has a join token. To be checked with the token's public key.
#[derive(Debug, Clone)]
pub struct TokenProof {
    /// The token's id.
    pub token: TokenId,
    /// Verify by [`Transcript::verify`] with [`meetpoint_proto::join::Domain::Admission`].
    pub signature: Signature,
}

/// Proves that a node has a cluster secret.
#[derive(Debug, Clone)]
pub struct SecretProof {
    /// The secret's id.
    pub secret: SecretId,
    /// Verify by [`Transcript::verify_mac`].
    pub mac: Mac,
}
