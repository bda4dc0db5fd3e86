//! Stable reason codes. A code never changes its meaning. Its hint is for people: the fact, its cause, and the remedy.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident = $text:literal, $hint:literal;)+) => {
        /// Why something was refused or ended. The text form is part of the contract.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Code {
            $($(#[$doc])* #[serde(rename = $text)] $variant,)+
            /// A code that this version does not know.
            #[serde(other)]
            Unknown,
        }

        impl Code {
            /// Every code that this version knows.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The stable text.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ Self::Unknown => "unknown" }
            }

            /// The reason and the remedy, for people. The text begins with a small letter and has no full stop at its end.
            #[must_use]
            pub const fn hint(self) -> &'static str {
                match self {
                    $(Self::$variant => $hint,)+
                    Self::Unknown => "the server sent an unknown error code; upgrade the node",
                }
            }

            /// The hint in two parts: the reason, and the remedy.
            #[must_use]
            pub fn reason_and_remedy(self) -> (&'static str, &'static str) {
                self.hint().split_once("; ").unwrap_or((self.hint(), ""))
            }
        }
    };
}

codes! {
    /// The frame is not a message of this protocol.
    BadMessage = "bad_message",
        "the server received an invalid control message; check the error detail, and use an SDK version that \
         matches the server";
    /// The frame is larger than [`crate::wire::MAX_FRAME_BYTES`].
    FrameTooLarge = "frame_too_large", "a control message exceeds the 64 KiB limit; send a smaller message";
    /// A message that is not due in this state.
    OutOfOrder = "out_of_order",
        "a control message arrived out of order; send `hello`, then `proof`, and wait for `welcome` before \
         sending anything else";
    /// The server has another protocol version.
    ProtocolVersion = "protocol_version",
        "the node and the server use different protocol versions; upgrade the older one";
    /// The handshake took too long.
    HandshakeTimeout = "handshake_timeout",
        "the join handshake timed out after 10 s; check the network between the node and the server. The \
         node retries automatically";
    /// The connection was silent for too long, or did not read what was sent to it.
    TooSlow = "too_slow",
        "the connection was idle for too long or could not keep up with the server; the node reconnects \
         automatically";
    /// Not a valid name.
    BadName = "bad_name",
        "the name is invalid; use 1 to 63 letters, digits, '.', '_' or '-', starting with a letter or digit";
    /// No cluster of that name.
    UnknownCluster = "unknown_cluster",
        "the cluster does not exist on this server; check the spelling, or run `meetpoint status` to list \
         the clusters";
    /// Another node holds the name.
    NameTaken = "name_taken",
        "the name is already used by another node; choose a different name or use that node's key. If this \
         machine replaces that node, ask the operator to run `meetpoint nodes replace NAME`";
    /// The signature does not fit the challenge.
    BadSignature = "bad_signature",
        "the handshake signature does not match the public key; check the node's key. If you are writing \
         your own client, check how it builds the handshake transcript";
    /// The cluster is closed and no token was given.
    TokenRequired = "token_required",
        "the cluster requires credentials, but the node did not provide any; give the node a join token. You \
         can find one in the server's data directory or create one with `meetpoint tokens create`";
    /// The join token is not known, expired, used up or revoked.
    BadToken = "bad_token",
        "the join token is unknown, expired, used up or revoked; ask the operator for a new one (`meetpoint \
         tokens create`)";
    /// The join token is for something else.
    TokenScope = "token_scope",
        "the join token has the wrong scope (node, seed or invitation); ask the operator for a token with \
         the correct scope (`meetpoint tokens create`). If it is an invitation, use it with `meetpoint \
         login`, running the same Meetpoint version as the server";
    /// The join token does not allow this name.
    NameNotAllowed = "name_not_allowed",
        "the join token does not allow this node name; choose an allowed name, or ask the operator for a \
         different token";
    /// None of the node's cluster secrets is in use.
    BadSecret = "bad_secret",
        "the server does not accept any of the node's cluster secrets; ask the operator for the current \
         secret, and list it first";
    /// The operator ended the presence.
    SessionRevoked = "session_revoked",
        "the operator revoked the node's session; the node rejoins using its join token or cluster secret";
    /// The membership certificate has expired, or is not valid yet.
    CertificateExpired = "certificate_expired",
        "the membership certificate has expired or is not yet valid; check the clocks on both machines, or \
         rejoin through the cluster's home server";
    /// The server does not hold the cluster's key, so it makes no members.
    NotHome = "not_home",
        "this server is not the cluster's home server and only accepts nodes that have a membership \
         certificate; join through the home server first";
    /// Too many failed attempts from this address.
    RateLimited = "rate_limited",
        "too many attempts were made from this address; wait for the indicated retry delay, then try again";
    /// The server has as many connections as it may.
    ServerFull = "server_full",
        "the server has reached a limit, such as its `max-nodes` setting or the cluster's `max_nodes`; the \
         node retries automatically";
    /// As many members as allowed come from this address.
    SourceFull = "source_full",
        "too many nodes are connected from this address; disconnect some of them, or ask the operator to \
         raise the limit (`nodes-per-source`)";
    /// The server could not store the join; nothing was changed.
    Storage = "storage",
        "the server failed to save the node's registration, so nothing was changed; try again, and check the \
         server log for the cause";
    /// A newer connection of the same node took over.
    Replaced = "replaced",
        "this connection was replaced by a newer one with the same key or name; give each node its own key \
         and name";
    /// Another process with the node's key is connected, and answers.
    KeyInUse = "key_in_use",
        "another machine is already connected with this node's key, possibly because a disk was cloned; make \
         sure that one machine keeps the key file. On the other machine, move the key file away so that a \
         new key is generated, and choose a different node name";
    /// The join token admits a new node only with the operator's approval, which it does not have yet.
    ApprovalPending = "approval_pending",
        "the node is waiting for the operator's approval; it joins automatically once the operator runs \
         `meetpoint nodes approve`";
    /// The operator gave the node another name.
    Renamed = "renamed", "the operator renamed this node; the node rejoins automatically under the new name";
    /// The operator removed the node.
    Removed = "removed",
        "the operator removed this node from the cluster; ask the operator to lift the revocation \
         (`meetpoint revocations lift`)";
    /// The cluster's effective network changed: every member is judged again.
    ClusterChanged = "cluster_changed",
        "the cluster switched between PUBLIC and PRIVATE; the node rejoins automatically under the new \
         admission rules";
    /// The server shuts down.
    Shutdown = "shutdown", "the server is shutting down; the node reconnects automatically";
    /// Rules: a private cluster takes no public node.
    PublicNodeInPrivateCluster = "public_node_in_private_cluster",
        "the cluster is effectively PRIVATE, but the node is connecting from a public address; join from the \
         private network or, if the cluster is DYNAMIC, add a public seed";
    /// Rules: a public cluster takes no private node.
    PrivateNodeInPublicCluster = "private_node_in_public_cluster",
        "the cluster is PUBLIC, but the node does not have a public address; use a DYNAMIC cluster for nodes \
         behind a NAT";
    /// Rules: declared private, in a public cluster.
    DeclaredPrivateInPublicCluster = "declared_private_in_public_cluster",
        "the cluster is PUBLIC, but the node is declared PRIVATE; remove the node's network type setting, or \
         join a DYNAMIC cluster";
    /// Rules: declared public, but the address is private.
    DeclaredPublicButPrivate = "declared_public_but_private",
        "the node or seed is declared PUBLIC but has a private address; remove the network type setting, or \
         specify the public address";
    /// Rules: declared private, but the address is public (a seed's own check).
    DeclaredPrivateButPublic = "declared_private_but_public",
        "the seed is declared PRIVATE but has a public address; remove the network type setting, or use a \
         private address";
    /// Rules: a loopback address can't take part in a public cluster.
    LoopbackInPublicCluster = "loopback_in_public_cluster",
        "the node is connecting from a loopback address, which other nodes cannot reach; connect to the \
         server's public address instead. If the server is behind a reverse proxy, configure it as a trusted \
         proxy";
    /// Rules: no STUN answer, or no proof of reachability in time.
    Unreachable = "unreachable",
        "the node received no STUN response, or its reachability could not be verified; allow UDP traffic to \
         the server's STUN port, or ask the operator to enable relaying for nodes without UDP \
         (`admit-relayed` and `relay-ip`)";
    /// Rules: the declared address is not the one the server sees.
    NodeAddrMismatch = "node_addr_mismatch",
        "the configured node address does not match the IP address that the server sees; use the address \
         that the server sees, or leave it unset";
    /// The cluster has another type than the node insists on.
    ClusterTypeMismatch = "cluster_type_mismatch",
        "the cluster's network type differs from the one that the node requires; remove the requirement, or \
         join a different cluster";
    /// Rules: a public seed in a private cluster.
    PublicSeedInPrivateCluster = "public_seed_in_private_cluster",
        "a PRIVATE cluster cannot have a public seed; use a DYNAMIC cluster, or remove the seed";
    /// Rules: a public cluster needs public, reachable seeds only.
    BadSeedInPublicCluster = "bad_seed_in_public_cluster",
        "the cluster is PUBLIC, but one of its seeds is not publicly reachable; specify the seed's public \
         address, or use a DYNAMIC cluster";
    /// Rules: a public cluster without any seed.
    NoSeedInPublicCluster = "no_seed_in_public_cluster",
        "a PUBLIC cluster requires a public seed; specify one as NAME@HOST:PORT";
    /// A seed's host has no address.
    SeedUnresolved = "seed_unresolved",
        "the seed's host name could not be resolved; check the name and the server's DNS resolver";
    /// The server contacts no seed of this cluster at such an address.
    SeedAddressRefused = "seed_address_refused",
        "the seed's address is not allowed in this cluster; use a public address if the cluster is \
         effectively PUBLIC, or a private address if it is PRIVATE";
    /// No proof came from a seed's address.
    SeedUnreachable = "seed_unreachable",
        "this server cannot reach the seed at its address; if the seed is another machine, start it and \
         allow inbound TCP to its HTTP port. If the address points to this server and the router does not \
         support hairpinning, connect a node from outside once, or set `external-ip` to that address";
    /// A server with another key than the pinned one answered at a seed's address.
    SeedWrongKey = "seed_wrong_key",
        "the server at the seed's address presented an unexpected key; compare the configured key with \
         `seed_key` in that server's /v1/status, and update the seed if its key has changed";
    /// The server at a seed's address says that the address is not its own.
    SeedNotHere = "seed_not_here",
        "the server at the seed's address does not recognize that address as its own; configure it on that \
         server as the external address or as a seed (`external-ip`, `seed`)";
    /// The server at a seed's address does not serve the cluster.
    SeedOtherCluster = "seed_other_cluster",
        "the server at the seed's address serves a different cluster; on that machine, run the command \
         printed by `meetpoint seeds invite`, or add this cluster as a foreign cluster (`foreign-cluster`)";
    /// An invited seed has not been started yet.
    SeedInvited = "seed_invited",
        "the seed was invited but has not responded yet; run the command from the invitation on the seed's \
         machine, and allow inbound TCP to its port";
    /// Until the operator approves it, a seed that registered itself is contacted only where its message came from.
    SeedNotApproved = "seed_not_approved",
        "the seed has not been approved, so the server only contacts it at the address it registered from; \
         approve it with `meetpoint seeds approve NAME`";
    /// No such node in the cluster at the moment.
    UnknownPeer = "unknown_peer",
        "the cluster has no node with this name or ID; run `meetpoint nodes` to list the nodes";
    /// A node asked to be introduced to itself.
    SelfConnect = "self_connect", "a node cannot connect to itself; specify the name or ID of another node";
    /// The peer is registered but not connected now.
    PeerOffline = "peer_offline", "the peer is offline; start it, or wait for it to join";
    /// The server has not seen a usable address of one side.
    NoCandidates = "no_candidates",
        "the server has not observed an address for one of the two nodes; allow UDP traffic from both nodes \
         to the server's STUN port";
    /// Too many introductions at once.
    TooManyIntroductions = "too_many_introductions",
        "one of the two nodes has too many connection attempts in progress; try again in a few seconds \
         (attempts expire after 10 s)";
    /// The server keeps no leases.
    NoLeases = "no_leases",
        "this server does not support leases because it runs an older version or is not the cluster's home \
         server; upgrade it, or connect to the home server";
    /// The node no longer holds the lease.
    LeaseLost = "lease_lost",
        "the lease was lost because it was not renewed in time or the operator revoked it; stop the work \
         that it protects, then acquire it again";
    /// The node or the cluster has as many leases as it may.
    TooManyLeases = "too_many_leases",
        "a lease limit was reached (64 leases or 128 pending requests per node, 4,096 leases per cluster); \
         release some leases";
    /// The cluster has as many decisions as it may.
    TooManyDecisions = "too_many_decisions",
        "the cluster has reached its limit of 100,000 unreleased decisions; wait for some to expire \
         (decisions are kept for one week)";
    /// A certificate is not the wanted member's, or not signed by the cluster's key.
    BadCertificate = "bad_certificate",
        "the membership certificate belongs to a different node or is not signed by the cluster key; check \
         that both nodes are in the same cluster and that their clocks are correct";
    /// The ticket ended without a direct path.
    NoPath = "no_path",
        "the peer did not respond directly or through a relay; check that it is still online. The operator \
         can run `meetpoint status` to see whether a seed is down or no relay is configured (`relay-ip`). \
         Otherwise, check the relay's ports and quotas";
    /// The pass is not valid for this node and cluster.
    BadPass = "bad_pass",
        "the pass (JWT) is not valid for this node and cluster; check its claims, and make sure that its \
         issuer and signing key are registered (`meetpoint issuers list`)";
    /// The pass has ended. The node may come back with a new one.
    PassExpired = "pass_expired",
        "the pass (JWT) has expired; the node requests a new one from its backend. If the new pass is also \
         rejected, check the clocks on the backend and the server";
    /// The operator has locked out the node's owner.
    LockedOut = "locked_out",
        "the node's owner is locked out; ask the operator to unlock the user (`meetpoint users unlock`)";
    /// Neither a rule nor the node's pass allows the action.
    AccessDenied = "access_denied",
        "this action is not allowed by the access rules or the node's pass (JWT); ask the operator to add a \
         rule (see `meetpoint rules show`), or request a pass that allows it";
    /// The room has as many members as it may.
    RoomFull = "room_full",
        "the room is full (limit 1,000 members); wait for a member to leave, or use another room";
    /// The node is in as many rooms as it may.
    TooManyRooms = "too_many_rooms", "the node has reached its limit of 32 rooms; leave a room first";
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
