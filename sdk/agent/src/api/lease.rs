//! The application's requests about leases, and their results.

use std::time::Duration;

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{LeaseName, NodeId};

/// What the application wants of a lease.
#[derive(Debug)]
pub enum LeaseWish {
    /// Take it, and hold it until [`LeaseWish::End`]. Under a number that is not in use.
    Take {
        /// The lease.
        name: LeaseName,
        /// Within [`meetpoint_proto::wire::LEASE_TTL_MS`].
        ttl: Duration,
        /// Wait until it is free.
        wait: bool,
    },
    /// Decide this under the name, unless something else is. Under a number that is not in use.
    Decide {
        /// The decision.
        name: LeaseName,
        /// At most [`meetpoint_proto::wire::MAX_DECISION_BYTES`].
        value: Vec<u8>,
        /// Decisions that no node needs any more.
        forget: Vec<LeaseName>,
    },
    /// Store this with it. Not before the last one has ended, unless nobody waits for that any more.
    Write(Vec<u8>),
    /// Release it, or stop waiting for it.
    End,
}

/// What has become of a lease.
#[derive(Debug, PartialEq, Eq)]
pub enum LeaseNews {
    /// The node holds it.
    Taken {
        /// The fencing token.
        token: u64,
        /// The state that the last holder has stored.
        state: Vec<u8>,
    },
    /// Another node holds it. The number is free.
    Held {
        /// Its key.
        id: NodeId,
        /// Its name.
        name: String,
    },
    /// The lease is not given to this node. The number is free.
    Refused(Refusal),
    /// How [`LeaseWish::Write`] has ended.
    Written(Result<(), Refusal>),
    /// The lease is another node's, or will soon be.
    Lost,
    /// The lease is released. The number is free.
    Ended,
    /// The value that is decided. The number is free.
    Decided(Vec<u8>),
}
