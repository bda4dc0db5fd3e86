//! Messages that let the broker delegate periodic work to other servers.
//!
//! With replicated servers, the broker runs on the leader, but a node's control connection may be
//! held by another server, called the *holding server*. The holding server can handle pings and
//! filter out duplicate STUN observations on the broker's behalf.

use std::net::SocketAddr;
use std::time::Duration;

use meetpoint_proto::PresenceId;

use crate::keepalive::KeepaliveTiming;

/// A report of the holding server on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HolderReport {
    /// The server takes [`HolderOrder`]s. This precedes the join or the resumption.
    TakesOrders,
    /// The smoothed round trip has changed, or was asked for.
    RoundTrip(Duration),
    /// The node has been silent for too long.
    Silent,
}

/// An order to the holding server. It ends with the connection or with this broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HolderOrder {
    /// Answer and send pings.
    KeepAlive {
        /// The intervals.
        timing: KeepaliveTiming,
        /// The round trip that the broker knows.
        rtt: Duration,
    },
    /// Drop the observations of an address that the broker knows.
    Mute {
        /// The member's presence.
        presence: PresenceId,
        /// The source of the Bindings.
        source: SocketAddr,
    },
    /// Pass all observations of the member on again.
    Unmute,
    /// Report the round trip at the member's next keep-alive, even if it is the same.
    Report,
}
