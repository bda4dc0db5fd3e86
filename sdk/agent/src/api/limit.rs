//! The limits of a node that ordinary use can reach.

/// The number of peers that a node accepts unless it is configured otherwise.
pub const DEFAULT_MAX_PEERS: usize = 16_384;

/// A limit that a node can reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Limit {
    /// The peers to which the node has a path, or is looking for one.
    Peers,
    /// The connection attempts that are waiting or in progress.
    ConnectionAttempts,
    /// The CPU time that the node needs to handle its timers on schedule.
    Cpu,
    /// The peers that the node can reach through one relay.
    RelayedPeers,
    /// The allocations that a relay grants in total, to one user, or to one IP address.
    RelayAllocations,
    /// The received data that the application has not read yet.
    ReceiveBudget,
    /// The connections of one protocol or service that wait to be accepted.
    AcceptQueue,
    /// The incoming handshakes in progress.
    Handshakes,
    /// The received connectivity checks that wait to be processed.
    CheckQueue,
    /// The messages that wait to be sent to the server.
    ControlQueue,
    /// The streams that a peer allows this node to have open on one connection.
    PeerStreams,
}

impl Limit {
    /// Returns the name of the limit in logs and in the manual.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Peers => "max_peers",
            Self::ConnectionAttempts => "connection_attempts",
            Self::Cpu => "cpu",
            Self::RelayedPeers => "relayed_peers",
            Self::RelayAllocations => "relay_allocations",
            Self::ReceiveBudget => "receive_budget",
            Self::AcceptQueue => "accept_queue",
            Self::Handshakes => "handshakes",
            Self::CheckQueue => "check_queue",
            Self::ControlQueue => "control_queue",
            Self::PeerStreams => "peer_streams",
        }
    }

    /// Returns the effect of reaching the limit, and how to avoid it.
    #[must_use]
    pub const fn advice(self) -> &'static str {
        match self {
            Self::Peers => "new peers are rejected; raise `max_peers`",
            Self::ConnectionAttempts => {
                "attempts are delayed or rejected; connect to fewer peers concurrently"
            }
            Self::Cpu => "connection attempts time out; give the process more CPU time",
            Self::RelayedPeers => {
                "the relay cannot carry more peers of this node; upgrade the server, or raise its \
                 `--relay-peers` or `--relay-allocations`"
            }
            Self::RelayAllocations => {
                "the relay has no allocation left for this node; try again later, or raise the \
                 `--relay-allocations` limit that the server's log reports"
            }
            Self::ReceiveBudget => "peers must wait; read or close unused streams, or raise `receive_budget`",
            Self::AcceptQueue => "new connections are closed; call `accept` in a loop that does not block",
            Self::Handshakes => "new connections must wait; add CPU capacity, or raise `max_peers`",
            Self::CheckQueue => "connectivity checks are dropped; add CPU capacity, or raise `max_peers`",
            Self::ControlQueue => "the server is not reading this node's messages, so the node reconnects",
            Self::PeerStreams => "new streams wait; close unused ones, or raise `max_streams` on the peer",
        }
    }
}
