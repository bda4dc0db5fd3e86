//! The server's limits that a node can reach in ordinary use.

/// A limit that is reported to the operator when a node reaches it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// The pending connect requests of a node.
    ConnectRequests,
    /// The connection attempts that a node or a pair of nodes has in progress.
    ConnectionAttempts,
    /// The connection attempts that a node starts at the same time. Further requests are queued.
    IntroductionPace,
    /// The connect requests of a node per time window.
    IntroductionRate,
    /// The messages of a node per second. Further messages are read later.
    MessageRate,
    /// The nodes that are connected from one address.
    NodesPerSource,
    /// The stored reports about paths and relays.
    PathReports,
    /// The peers for which a node holds a permit.
    Permits,
    /// The messages that are waiting to be sent to a node.
    SendQueue,
}

impl Limit {
    /// All limits.
    pub const ALL: [Self; 9] = [
        Self::ConnectRequests,
        Self::ConnectionAttempts,
        Self::IntroductionPace,
        Self::IntroductionRate,
        Self::MessageRate,
        Self::NodesPerSource,
        Self::PathReports,
        Self::Permits,
        Self::SendQueue,
    ];

    /// Returns the name that is used in errors, logs and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ConnectRequests => "connect_requests",
            Self::ConnectionAttempts => "connection_attempts",
            Self::IntroductionPace => "introduction_pace",
            Self::IntroductionRate => "introduction_rate",
            Self::MessageRate => "message_rate",
            Self::NodesPerSource => "nodes_per_source",
            Self::PathReports => "path_reports",
            Self::Permits => "permits",
            Self::SendQueue => "send_queue",
        }
    }
}
