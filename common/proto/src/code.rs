//! Stable error codes for rejected requests and closed connections.
//!
//! The meaning of a code never changes. Each code has a human-readable hint that explains what
//! happened, why it happened and how to fix it.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident = $text:literal, $hint:literal;)+) => {
        /// The reason why the server rejected a request or closed a connection.
        ///
        /// Each code has a stable string form, which is returned by [`as_str`](Self::as_str) and is
        /// safe to match on. Use [`hint`](Self::hint) to get a human-readable explanation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Code {
            $($(#[$doc])* #[serde(rename = $text)] $variant,)+
            /// The server sent a code that this version of Meetpoint does not recognize.
            #[serde(other)]
            Unknown,
        }

        impl Code {
            /// All known codes, excluding [`Unknown`](Self::Unknown).
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Returns the stable string form of the code, such as `"bad_token"`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ Self::Unknown => "unknown" }
            }

            /// Returns a human-readable message that explains the error and suggests a fix.
            ///
            /// The message has no initial capital letter or trailing period, so it can be embedded
            /// in other error messages.
            #[must_use]
            pub const fn hint(self) -> &'static str {
                match self {
                    $(Self::$variant => $hint,)+
                    Self::Unknown => "the server sent an unknown error code; upgrade the node",
                }
            }

            /// Returns the [`hint`](Self::hint) split into its two parts: the explanation and the
            /// suggested fix.
            #[must_use]
            pub fn reason_and_remedy(self) -> (&'static str, &'static str) {
                self.hint().split_once("; ").unwrap_or((self.hint(), ""))
            }
        }
    };
}

codes! {
    /// The frame does not contain a valid control message.
    BadMessage = "bad_message",
        "the server received an invalid control message; check the error detail, and use an SDK version that \
         matches the server";
    /// The frame exceeds [`crate::wire::MAX_FRAME_BYTES`].
    FrameTooLarge = "frame_too_large", "a control message exceeds the 64 KiB limit; send a smaller message";
    /// The message is not allowed in the current state of the connection.
    OutOfOrder = "out_of_order",
        "a control message arrived out of order; send `hello`, then `proof`, and wait for `welcome` before \
         sending anything else";
    /// The node and the server use different protocol versions.
    ProtocolVersion = "protocol_version",
        "the node and the server use different protocol versions; upgrade the older one";
    /// The join handshake timed out.
    HandshakeTimeout = "handshake_timeout",
        "the join handshake timed out after 10 s; check the network between the node and the server. The \
         node will retry automatically";
    /// The connection was idle for too long, or the node did not read its messages fast enough.
    TooSlow = "too_slow",
        "the connection was idle for too long, or the node could not keep up with the server; the node \
         will reconnect automatically";
    /// The name is invalid.
    BadName = "bad_name",
        "the name is invalid; use 1 to 63 letters, digits, '.', '_' or '-', starting with a letter or digit";
    /// The cluster does not exist on this server.
    UnknownCluster = "unknown_cluster",
        "the cluster does not exist on this server; check the spelling, or run `meetpoint status` to list \
         the clusters";
    /// The name is already used by another node.
    NameTaken = "name_taken",
        "the name is already used by another node; choose a different name or use the existing node's key. \
         To replace the existing node with this machine, ask the operator to run `meetpoint nodes replace \
         NAME`";
    /// The node's signature in the handshake is invalid.
    BadSignature = "bad_signature",
        "the handshake signature does not match the public key; check the node's key. If you are writing \
         your own client, check how it builds the handshake transcript";
    /// The cluster requires credentials, but the node did not provide any.
    TokenRequired = "token_required",
        "the cluster requires credentials, but the node did not provide any; give the node a join token. You \
         can find one in the server's data directory or create one with `meetpoint tokens create`";
    /// The join token is unknown, expired, used up or revoked.
    BadToken = "bad_token",
        "the join token is unknown, expired, used up or revoked; ask the operator for a new one (`meetpoint \
         tokens create`)";
    /// The join token has the wrong scope, for example because it was issued for a seed.
    TokenScope = "token_scope",
        "the join token has the wrong scope (node, seed or invitation); ask the operator for a token with \
         the correct scope (`meetpoint tokens create`). If the token is an invitation, use it with \
         `meetpoint login` and make sure your Meetpoint version matches the server's";
    /// The join token does not allow the requested node name.
    NameNotAllowed = "name_not_allowed",
        "the join token does not allow this node name; choose an allowed name, or ask the operator for a \
         different token";
    /// The server does not accept any of the node's cluster secrets.
    BadSecret = "bad_secret",
        "the server does not accept any of the node's cluster secrets; ask the operator for the current \
         secret and put it first in the node's list of secrets";
    /// The operator revoked the node's session.
    SessionRevoked = "session_revoked",
        "the operator revoked the node's session; the node will rejoin using its join token or cluster \
         secret";
    /// The membership certificate has expired or is not yet valid.
    CertificateExpired = "certificate_expired",
        "the membership certificate has expired or is not yet valid; check the clocks on both machines, or \
         rejoin through the cluster's home server";
    /// The server cannot admit new members, because it is not the cluster's home server.
    NotHome = "not_home",
        "this server is not the cluster's home server and only accepts nodes that have a membership \
         certificate; join through the home server first";
    /// Too many attempts were made from this address.
    RateLimited = "rate_limited",
        "too many attempts were made from this address; try again after the retry delay";
    /// The server or the cluster has reached a capacity limit.
    ServerFull = "server_full",
        "the server has reached a limit, such as its `max-nodes` setting or the cluster's `max_nodes`; the \
         node will retry automatically";
    /// Too many nodes are connected from this address.
    SourceFull = "source_full",
        "too many nodes are connected from this address; disconnect some of them, or ask the operator to \
         raise the limit (`nodes-per-source`)";
    /// The server failed to save the node's registration. No changes were made.
    Storage = "storage",
        "the server failed to save the node's registration, so nothing was changed; try again, and check the \
         server log for the cause";
    /// The connection was replaced by a newer one with the same key or name.
    Replaced = "replaced",
        "this connection was replaced by a newer one with the same key or name; give each node its own key \
         and name";
    /// Another running process is already connected with this node's key.
    KeyInUse = "key_in_use",
        "another machine is already connected with this node's key, possibly because a disk was cloned; \
         each machine needs its own key. On one of the machines, move the key file aside so that a new key \
         is generated, and choose a different node name";
    /// The join token requires the operator to approve new nodes, and this node has not been
    /// approved yet.
    ApprovalPending = "approval_pending",
        "the node is waiting for the operator's approval; it will join automatically once the operator \
         runs `meetpoint nodes approve`";
    /// The operator renamed the node.
    Renamed = "renamed",
        "the operator renamed this node; the node will rejoin automatically under the new name";
    /// The operator removed the node from the cluster.
    Removed = "removed",
        "the operator removed this node from the cluster; ask the operator to lift the revocation \
         (`meetpoint revocations remove`)";
    /// The cluster's effective network changed, so the node must be admitted again.
    ClusterChanged = "cluster_changed",
        "the cluster switched between PUBLIC and PRIVATE; the node will rejoin automatically under the new \
         admission rules";
    /// The server is shutting down.
    Shutdown = "shutdown", "the server is shutting down; the node will reconnect automatically";
    /// The node connected from a public address, but the cluster is effectively PRIVATE.
    PublicNodeInPrivateCluster = "public_node_in_private_cluster",
        "the cluster is effectively PRIVATE, but the node is connecting from a public address; join from the \
         private network or, if the cluster is DYNAMIC, add a public seed";
    /// The node does not have a public address, but the cluster is PUBLIC.
    PrivateNodeInPublicCluster = "private_node_in_public_cluster",
        "the cluster is PUBLIC, but the node does not have a public address; use a DYNAMIC cluster for nodes \
         behind a NAT";
    /// The node is declared PRIVATE, but the cluster is PUBLIC.
    DeclaredPrivateInPublicCluster = "declared_private_in_public_cluster",
        "the cluster is PUBLIC, but the node is declared PRIVATE; remove the node's network type setting, or \
         join a DYNAMIC cluster";
    /// The node or seed is declared PUBLIC, but has a private address.
    DeclaredPublicButPrivate = "declared_public_but_private",
        "the node or seed is declared PUBLIC but has a private address; remove the network type setting, or \
         specify the public address";
    /// The seed is declared PRIVATE, but has a public address.
    DeclaredPrivateButPublic = "declared_private_but_public",
        "the seed is declared PRIVATE but has a public address; remove the network type setting, or use a \
         private address";
    /// The node connected from a loopback address, which is not allowed in a public cluster.
    LoopbackInPublicCluster = "loopback_in_public_cluster",
        "the node is connecting from a loopback address, which other nodes cannot reach; connect to the \
         server's public address instead. If the server is behind a reverse proxy, configure it as a trusted \
         proxy";
    /// The node received no STUN response, or its reachability could not be verified in time.
    Unreachable = "unreachable",
        "the node received no STUN response, or it failed the reachability test of a PUBLIC cluster; allow UDP \
         traffic to the server's STUN port, and in a PUBLIC cluster also inbound UDP to the node's port; \
         in other clusters, the operator can enable relaying for nodes without UDP (`\"relay\": true` on \
         the server's seed, or `admit-relayed` and `relay-ip`)";
    /// The node's configured address does not match the address that the server sees.
    NodeAddrMismatch = "node_addr_mismatch",
        "the configured node address does not match the IP address the server observes; set it to the \
         observed address or leave it unset";
    /// The cluster's network type differs from the type that the node requires.
    ClusterTypeMismatch = "cluster_type_mismatch",
        "the node is configured to require a different cluster network type; remove that setting, or join \
         a different cluster";
    /// The seed is public, but the cluster is PRIVATE.
    PublicSeedInPrivateCluster = "public_seed_in_private_cluster",
        "a PRIVATE cluster cannot have a public seed; use a DYNAMIC cluster, or remove the seed";
    /// The cluster is PUBLIC, but one of its seeds is not publicly reachable.
    BadSeedInPublicCluster = "bad_seed_in_public_cluster",
        "the cluster is PUBLIC, but one of its seeds is not publicly reachable; specify the seed's public \
         address, or use a DYNAMIC cluster";
    /// The cluster is PUBLIC, but has no seeds.
    NoSeedInPublicCluster = "no_seed_in_public_cluster",
        "a PUBLIC cluster requires a public seed; specify one as NAME@HOST:PORT";
    /// The seed's host name could not be resolved.
    SeedUnresolved = "seed_unresolved",
        "the seed's host name could not be resolved; check the name and the server's DNS resolver";
    /// The seed's address is not allowed in this cluster, so the server does not contact it.
    SeedAddressRefused = "seed_address_refused",
        "the seed's address is not allowed in this cluster; use a public address if the cluster is \
         effectively PUBLIC, or a private address if it is PRIVATE";
    /// The server could not reach the seed to verify it.
    SeedUnreachable = "seed_unreachable",
        "this server cannot reach the seed at its address; if the seed runs on another machine, start it \
         and allow inbound TCP to its HTTP port. If the address points to this server, your router may not \
         support hairpinning. In that case, verify the address by connecting a node from outside your \
         network, or set `external-ip` to that address";
    /// The server at the seed's address presented a key that differs from the pinned key.
    SeedWrongKey = "seed_wrong_key",
        "the server at the seed's address presented an unexpected key; compare the configured key with \
         `seed_key` in that server's /v1/status, and register the seed again if it has changed";
    /// The server at the seed's address does not recognize that address as its own.
    SeedNotHere = "seed_not_here",
        "the server at the seed's address is not configured to use that address; on that server, set the \
         address as the external IP or add it as a seed (`external-ip`, `seed`)";
    /// The server at the seed's address does not serve this cluster.
    SeedOtherCluster = "seed_other_cluster",
        "the server at the seed's address serves a different cluster; on that machine, run the command \
         printed by `meetpoint seeds invite`, or add this cluster as a foreign cluster (`foreign-cluster`)";
    /// The seed was invited, but has not been started yet.
    SeedInvited = "seed_invited",
        "the seed was invited but has not responded yet; run the command from the invitation on the seed's \
         machine, and allow inbound TCP to its port";
    /// The seed registered itself and has not been approved yet. Until the operator approves it,
    /// the server only contacts it at the address that it registered from.
    SeedNotApproved = "seed_not_approved",
        "the seed has not been approved, so the server will only contact it at the address it registered \
         from; approve it with `meetpoint seeds approve NAME`";
    /// The cluster has no node with the given name or ID.
    UnknownPeer = "unknown_peer",
        "the cluster has no node with this name or ID, or the access rules hide it; run `meetpoint nodes` \
         to list the nodes";
    /// The node tried to connect to itself.
    SelfConnect = "self_connect", "a node cannot connect to itself; specify the name or ID of another node";
    /// The peer is registered, but is currently offline.
    PeerOffline = "peer_offline", "the peer is offline; start it, or wait for it to join";
    /// The server has not observed a usable address for one of the two nodes.
    NoCandidates = "no_candidates",
        "the server has not observed an address for one of the two nodes; allow UDP traffic from both nodes \
         to the server's STUN port";
    /// One of the two nodes has too many connection attempts in progress.
    TooManyIntroductions = "too_many_introductions",
        "one of the two nodes has too many connection attempts in progress; try again in a few seconds \
         (attempts expire after 10 s)";
    /// The server does not support leases.
    NoLeases = "no_leases",
        "this server does not support leases because it runs an older version or is not the cluster's home \
         server; upgrade the server, or connect to the home server";
    /// The node no longer holds the lease, because it expired or was revoked.
    LeaseLost = "lease_lost",
        "the lease was lost because it was not renewed in time or the operator revoked it; stop any work \
         that depends on the lease, then reacquire it";
    /// The node or the cluster has reached its lease limit.
    TooManyLeases = "too_many_leases",
        "a lease limit was reached (64 leases or 128 pending requests per node, 4,096 leases per cluster); \
         release some leases";
    /// The cluster has reached its limit on stored decisions.
    TooManyDecisions = "too_many_decisions",
        "the cluster has reached its limit of 100,000 stored decisions (write-once values); wait for some to \
         expire (decisions are kept for one week)";
    /// The membership certificate belongs to a different node, or is not signed by the cluster key.
    BadCertificate = "bad_certificate",
        "the membership certificate belongs to a different node or is not signed by the cluster key; check \
         that both nodes are in the same cluster and that their clocks are correct";
    /// No path to the peer could be established, either directly or through a relay.
    NoPath = "no_path",
        "the peer did not respond directly or through a relay; check that it is still online. The operator \
         can run `meetpoint status` to confirm that all seeds are up and a relay is configured \
         (`\"relay\": true` on the server's seed, or `relay-ip`), and then check the relay's ports and quotas";
    /// The pass (JWT) is not valid for this node and cluster.
    BadPass = "bad_pass",
        "the pass (JWT) is not valid for this node and cluster; check its claims, and make sure that its \
         issuer and signing key are registered (`meetpoint issuers list`)";
    /// The pass (JWT) has expired. The node can rejoin with a new one.
    PassExpired = "pass_expired",
        "the pass (JWT) has expired; the node will request a new one from the application backend. If the \
         new pass is also rejected, check the clocks on the backend and the server";
    /// The operator has locked out the node's owner.
    LockedOut = "locked_out",
        "the node's owner is locked out; ask the operator to unlock the user (`meetpoint users unlock`)";
    /// The action is not allowed by the access rules or by the node's pass (JWT).
    AccessDenied = "access_denied",
        "this action is not allowed by the access rules or the node's pass (JWT); ask the operator to add a \
         rule (see `meetpoint rules show`), or request a pass that allows it";
    /// The room has reached its member limit.
    RoomFull = "room_full",
        "the room is full (limit 1,000 members); wait for a member to leave, or use another room";
    /// The node has reached the limit on the number of rooms that it can be in.
    TooManyRooms = "too_many_rooms", "the node has reached its limit of 32 rooms; leave a room first";
    /// A moderator removed the node from the room. The error detail is the moderator's reason.
    RemovedFromRoom = "removed_from_room",
        "this node was removed from the room; to enter again, use a pass (JWT) that was issued afterward";
    /// A moderator closed the room. The error detail is the moderator's reason.
    RoomClosed = "room_closed",
        "the room was closed; to enter again, use a pass (JWT) that was issued afterward";
    /// The server does not know the key that signed the pass (JWT), and cannot fetch it right now.
    KeysUnavailable = "keys_unavailable",
        "the server cannot fetch the pass issuer's keys right now; try again later, or ask the operator to \
         check `meetpoint issuers list`";
    /// The cluster does not allow web pages from this origin. The error detail is the origin.
    OriginNotAllowed = "origin_not_allowed",
        "the cluster does not allow web pages from this origin; ask the operator to allow it (`meetpoint \
         origins add ORIGIN`)";
    /// One of the two nodes has reached its maximum number of peers.
    MaxPeers = "max_peers",
        "the peer has reached its `max_peers` limit; try again later, or raise `max_peers` on the peer";
    /// One of the two nodes verifies its peers, and could not verify the other.
    UntrustedPeer = "untrusted_peer",
        "the peer does not trust this node; add this node's key to the peer's `trust_peer` setting, or \
         join with a pass (JWT) that its `trust_issuer` setting accepts. The peer's log has the reason";
}

impl Code {
    /// Returns `true` if the admission rules produce this code. They check a node's network against
    /// that of its cluster, and either can change at any time.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_network_check(self) -> bool {
        matches!(
            self,
            Self::DeclaredPrivateButPublic
                | Self::DeclaredPrivateInPublicCluster
                | Self::DeclaredPublicButPrivate
                | Self::LoopbackInPublicCluster
                | Self::NodeAddrMismatch
                | Self::PrivateNodeInPublicCluster
                | Self::PublicNodeInPrivateCluster
                | Self::Unreachable
        )
    }

    /// Returns `true` if the same request may succeed later without a change of configuration.
    #[must_use]
    pub const fn is_transient(self) -> bool {
        matches!(
            self,
            Self::ApprovalPending
                | Self::ClusterChanged
                | Self::HandshakeTimeout
                | Self::KeysUnavailable
                | Self::MaxPeers
                | Self::NoCandidates
                | Self::NoPath
                | Self::PassExpired
                | Self::PeerOffline
                | Self::RateLimited
                | Self::Renamed
                | Self::RoomFull
                | Self::SeedInvited
                | Self::SeedUnreachable
                | Self::SeedUnresolved
                | Self::ServerFull
                | Self::SessionRevoked
                | Self::Shutdown
                | Self::SourceFull
                | Self::Storage
                | Self::TooManyIntroductions
                | Self::TooSlow
                // With access rules, the server reports an offline peer as unknown.
                | Self::UnknownPeer
        )
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_unique_and_read_back() {
        let mut seen = std::collections::BTreeSet::new();
        for &code in Code::ALL {
            assert!(seen.insert(code.as_str()), "{code} twice");
            let json = serde_json::to_string(&code).unwrap();
            assert_eq!(serde_json::from_str::<Code>(&json).unwrap(), code);
            let (reason, remedy) = code.reason_and_remedy();
            assert!(!reason.is_empty() && !remedy.is_empty(), "{code}");
            // Programs without a command line show the hint too.
            assert!(!code.hint().contains("--"), "{code}");
        }
        assert_eq!(serde_json::from_str::<Code>("\"of_the_future\"").unwrap(), Code::Unknown);
    }
}
