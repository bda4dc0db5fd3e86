//! Types for the application's lease requests and their results.

use std::time::Duration;

use meetpoint_proto::wire::Refusal;
use meetpoint_proto::{LeaseName, NodeId};

/// A request of the application about a lease or a decision.
#[derive(Debug)]
pub enum LeaseWish {
    /// Take the lease, and hold it until [`LeaseWish::End`]. Needs a number that is not in use.
    Take {
        /// The lease.
        name: LeaseName,
        /// Within [`meetpoint_proto::wire::LEASE_TTL_MS`].
        ttl: Duration,
        /// Wait until the lease is free.
        wait: bool,
    },
    /// Decide this value under the name, unless another one is decided already. Needs a number that is not in use.
    Decide {
        /// The decision.
        name: LeaseName,
        /// At most [`meetpoint_proto::wire::MAX_DECISION_BYTES`].
        value: Vec<u8>,
        /// Decisions that no node needs any more.
        forget: Vec<LeaseName>,
    },
    /// Store this state with the lease. Send it only after the previous write has ended, unless nobody waits for that one any more.
    Write(Vec<u8>),
    /// Release the lease, or stop waiting for it.
    End,
}

/// A change of a lease, or the result of a request about it.
#[derive(Debug, PartialEq, Eq)]
pub enum LeaseNews {
    /// The node holds the lease.
    Taken {
        /// The fencing token.
        token: u64,
        /// The state that the last holder has stored.
        state: Vec<u8>,
    },
    /// Another node holds the lease. The number is free.
    Held {
        /// The holder's id.
        id: NodeId,
        /// The holder's name.
        name: String,
    },
    /// The lease is not given to this node. The number is free.
    Refused(Refusal),
    /// The result of [`LeaseWish::Write`].
    Written(Result<(), Refusal>),
    /// The lease is another node's, or will soon be.
    Lost,
    /// The lease is released. The number is free.
    Ended,
    /// The value that is decided. The number is free.
    Decided(Vec<u8>),
}
