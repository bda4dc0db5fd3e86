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
                    Self::Unknown => "the server gave a reason that this node does not know; upgrade the node",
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
    BadMessage = "bad_message", "the message is not one of this protocol: the detail names what is wrong; use the SDK of the server's version";
    /// The frame is larger than [`crate::wire::MAX_FRAME_BYTES`].
    FrameTooLarge = "frame_too_large", "a control message is larger than 64 KiB; send a smaller one";
    /// A message that is not due in this state.
    OutOfOrder = "out_of_order", "the message came at the wrong time; send hello first, then proof, and anything else after the welcome";
    /// The server has another protocol version.
    ProtocolVersion = "protocol_version", "node and server have different protocol versions; upgrade the older one";
    /// The handshake took too long.
    HandshakeTimeout = "handshake_timeout", "the join took longer than 10 s; check the network between node and server. The node tries again by itself";
    /// The connection was silent for too long, or did not read what was sent to it.
    TooSlow = "too_slow", "the connection was silent for too long or did not keep up; the node reconnects by itself";
    /// Not a valid name.
    BadName = "bad_name", "the name is not allowed; use 1 to 63 letters, digits, '.', '_' or '-', starting with a letter or digit";
    /// No cluster of that name.
    UnknownCluster = "unknown_cluster", "the server has no cluster of this name; check its spelling: `meetpoint status` lists the clusters";
    /// Another node holds the name.
    NameTaken = "name_taken", "another node has this name; choose another name, use the key of the node that has it, or, if this machine takes its place, have the operator run `meetpoint nodes replace NAME`";
    /// The signature does not fit the challenge.
    BadSignature = "bad_signature", "the signature is not by the key that hello names; check the node's key, and in an SDK of your own the transcript";
    /// The cluster is closed and no token was given.
    TokenRequired = "token_required", "the cluster is closed and the node showed no right to join; give it a join token. The server's data directory has one, and `meetpoint tokens create` makes another";
    /// The join token is not known, expired, used up or revoked.
    BadToken = "bad_token", "the join token is unknown, expired, used up or revoked; ask the operator for another one (`meetpoint tokens create`)";
    /// The join token is for something else.
    TokenScope = "token_scope", "the join token is for seeds only, for nodes only, or an invitation; ask the operator for one of the other scope (`meetpoint tokens create`), or give an invitation to `meetpoint login` of the server's release";
    /// The join token does not allow this name.
    NameNotAllowed = "name_not_allowed", "the join token does not allow this name; choose a name that it allows, or ask the operator for another token";
    /// None of the node's cluster secrets is in use.
    BadSecret = "bad_secret", "none of the node's cluster secrets is in use; ask the operator for the current one, and give it first";
    /// The operator ended the presence.
    SessionRevoked = "session_revoked", "the operator ended the node's presence; the node joins anew by its join token or cluster secret";
    /// The membership certificate has expired, or is not valid yet.
    CertificateExpired = "certificate_expired", "the membership certificate has expired or is not valid yet; compare the clocks of both machines, or join at the cluster's home server again";
    /// The server does not hold the cluster's key, so it makes no members.
    NotHome = "not_home", "this server is not the cluster's home and admits only nodes with a membership certificate; join at the home server first";
    /// Too many failed attempts from this address.
    RateLimited = "rate_limited", "too many attempts came from this address; wait for the time given, then try again";
    /// The server has as many connections as it may.
    ServerFull = "server_full", "the server is at a limit, such as its `max-nodes` or the cluster's `max_nodes`; the node tries again by itself";
    /// As many members as allowed come from this address.
    SourceFull = "source_full", "as many members as allowed come from this address; disconnect some of them, or have the operator raise the limit (`nodes-per-source`)";
    /// The server could not store the join; nothing was changed.
    Storage = "storage", "the server could not store the join, and nothing was changed; try again. The server's log has the cause";
    /// A newer connection of the same node took over.
    Replaced = "replaced", "a newer connection uses the same key or name; give each node its own key and name";
    /// Another process with the node's key is connected, and answers.
    KeyInUse = "key_in_use", "another machine is connected with this node's key, as after its disk was copied; check that one of the two keeps its key file, move the key file of the other aside so that it gets a new key, and give it a name of its own";
    /// The join token admits a new node only with the operator's approval, which it does not have yet.
    ApprovalPending = "approval_pending", "the node waits for the operator's approval; it joins by itself after `meetpoint nodes approve` at the server";
    /// The operator gave the node another name.
    Renamed = "renamed", "the operator gave this node another name; the node joins again by itself, under that name";
    /// The operator removed the node.
    Removed = "removed", "the operator removed this node from the cluster; only the operator can let it in again (`meetpoint revocations lift`)";
    /// The cluster's effective network changed: every member is judged again.
    ClusterChanged = "cluster_changed", "the cluster became PUBLIC or PRIVATE; the node joins again by itself, under the new rules";
    /// The server shuts down.
    Shutdown = "shutdown", "the server is shutting down; the node reconnects by itself";
    /// Rules: a private cluster takes no public node.
    PublicNodeInPrivateCluster = "public_node_in_private_cluster", "the cluster is effectively PRIVATE and the node comes from a public address; join from the private network, or give a DYNAMIC cluster a public seed";
    /// Rules: a public cluster takes no private node.
    PrivateNodeInPublicCluster = "private_node_in_public_cluster", "the cluster is PUBLIC and the node is not on a public address; use a DYNAMIC cluster for nodes behind NATs";
    /// Rules: declared private, in a public cluster.
    DeclaredPrivateInPublicCluster = "declared_private_in_public_cluster", "the cluster is PUBLIC and the node is declared PRIVATE; do not declare a network type, or join a DYNAMIC cluster";
    /// Rules: declared public, but the address is private.
    DeclaredPublicButPrivate = "declared_public_but_private", "the node or seed is declared PUBLIC and has a private address; leave the network type out, or give the public address";
    /// Rules: declared private, but the address is public (a seed's own check).
    DeclaredPrivateButPublic = "declared_private_but_public", "the seed is declared PRIVATE and has a public address; leave the network type out, or use a private address";
    /// Rules: a loopback address can't take part in a public cluster.
    LoopbackInPublicCluster = "loopback_in_public_cluster", "the node reaches the server by a loopback address, which no other node can use; give the server's public address, or if a reverse proxy is in between, name it to the server as a trusted proxy";
    /// Rules: no STUN answer, or no proof of reachability in time.
    Unreachable = "unreachable", "no STUN answer reached the node, or nothing proved that it can be reached; let UDP pass to the server's STUN port, or have the operator relay nodes without UDP (`admit-relayed` and `relay-ip`)";
    /// Rules: the declared address is not the one the server sees.
    NodeAddrMismatch = "node_addr_mismatch", "the node's address was given with another IP than the server sees; give the IP that the server sees, or none";
    /// The cluster has another type than the node insists on.
    ClusterTypeMismatch = "cluster_type_mismatch", "the cluster has another network type than the node insists on; do not insist on one, or join another cluster";
    /// Rules: a public seed in a private cluster.
    PublicSeedInPrivateCluster = "public_seed_in_private_cluster", "a PRIVATE cluster can't have a public seed; use a DYNAMIC cluster, or leave the seed out";
    /// Rules: a public cluster needs public, reachable seeds only.
    BadSeedInPublicCluster = "bad_seed_in_public_cluster", "a seed of this PUBLIC cluster is not public and reachable; give its public address, or use a DYNAMIC cluster";
    /// Rules: a public cluster without any seed.
    NoSeedInPublicCluster = "no_seed_in_public_cluster", "a PUBLIC cluster needs a public seed; give one as NAME@HOST:PORT";
    /// A seed's host has no address.
    SeedUnresolved = "seed_unresolved", "the seed's host name has no address; check the name, and the server's DNS resolver";
    /// The server contacts no seed of this cluster at such an address.
    SeedAddressRefused = "seed_address_refused", "the server does not contact this seed's address: an effectively PUBLIC cluster has seeds at public addresses, a PRIVATE one at private ones; correct the address";
    /// No proof came from a seed's address.
    SeedUnreachable = "seed_unreachable", "this server cannot reach the seed at its address; if the seed is another machine, start it and allow inbound TCP to its HTTP port. If the address leads to this server through a router without hairpinning, connect a node from outside once, or start the server with that address as `external-ip`";
    /// A server with another key than the pinned one answered at a seed's address.
    SeedWrongKey = "seed_wrong_key", "a server with another key answered at the seed's address; compare the key with `seed_key` in that server's /v1/status, and put the seed again if its key has changed";
    /// The server at a seed's address says that the address is not its own.
    SeedNotHere = "seed_not_here", "the server at the seed's address does not know the address as its own; name it there as its external address or as a seed (`external-ip`, `seed`)";
    /// The server at a seed's address does not serve the cluster.
    SeedOtherCluster = "seed_other_cluster", "the server at the seed's address serves another cluster; run the line of `meetpoint seeds invite` there, or name this cluster there as a foreign one (`foreign-cluster`)";
    /// An invited seed has not been started yet.
    SeedInvited = "seed_invited", "the seed is invited and has not answered yet; run the invitation's line on its machine, and let TCP pass to its port";
    /// Until the operator approves it, a seed that registered itself is contacted only where its message came from.
    SeedNotApproved = "seed_not_approved", "the operator has not approved this seed, so it is contacted only at the address that it registered from; approve it";
    /// No such node in the cluster at the moment.
    UnknownPeer = "unknown_peer", "no node of the cluster has this name or id; `meetpoint nodes` lists them";
    /// A node asked to be introduced to itself.
    SelfConnect = "self_connect", "the node asked to connect to itself; give another node's name or id";
    /// The peer is registered but not connected now.
    PeerOffline = "peer_offline", "the peer is not connected to the server; start it, or wait until it has joined";
    /// The server has not seen a usable address of one side.
    NoCandidates = "no_candidates", "the server has observed no address of one of the two nodes; let UDP pass from both to the server's STUN port";
    /// Too many introductions at once.
    TooManyIntroductions = "too_many_introductions", "too many introductions are running for one of the two nodes; try again when some have ended, after ten seconds at most";
    /// The server keeps no leases.
    NoLeases = "no_leases", "this server keeps no leases: it is of an earlier release, or not the cluster's home server; upgrade it, or connect to the home server";
    /// The node no longer holds the lease.
    LeaseLost = "lease_lost", "the node no longer holds this lease: it was not renewed in time, or the operator has broken it; stop what it protects and take it anew";
    /// The node or the cluster has as many leases as it may.
    TooManyLeases = "too_many_leases", "the node has 64 leases or 128 open requests, or the cluster has 4,096 leases; release some";
    /// The cluster has as many decisions as it may.
    TooManyDecisions = "too_many_decisions", "the cluster has 100,000 decisions that no node has released; each is forgotten after a week";
    /// A certificate is not the wanted member's, or not signed by the cluster's key.
    BadCertificate = "bad_certificate", "the certificate is not the wanted member's, or not signed by the cluster's key; check that both nodes are in the same cluster, and their clocks";
    /// The ticket ended without a direct path.
    NoPath = "no_path", "the peer did not respond, neither directly nor through a relay; check that it is still online. `meetpoint status` shows the operator whether a seed is down or the server has no relay (`relay-ip`). Otherwise check the relay's ports and quotas";
    /// The pass is not valid for this node and cluster.
    BadPass = "bad_pass", "the pass is not valid for this node and cluster; check its claims, and that its issuer and key are registered (`meetpoint issuers list`)";
    /// The pass has ended. The node may come back with a new one.
    PassExpired = "pass_expired", "the pass has expired; the node asks its backend for a new one. If that is refused too, compare the clocks of backend and server";
    /// The operator has locked out the node's owner.
    LockedOut = "locked_out", "the node's owner is locked out; only the operator can let the owner in again (`meetpoint users unlock`)";
    /// Neither a rule nor the node's pass allows the action.
    AccessDenied = "access_denied", "neither an access rule nor the node's pass allows this; ask the operator for a rule (`meetpoint rules show`), or the backend for another pass";
    /// The room has as many members as it may.
    RoomFull = "room_full", "the room has 1,000 members, which is the limit; wait until one leaves, or use another room";
    /// The node is in as many rooms as it may.
    TooManyRooms = "too_many_rooms", "the node is in 32 rooms, which is the limit; leave one first";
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
