//! A stub that rejects all introduction requests from peers, used when the `rendezvous` feature is
//! disabled.

use std::net::SocketAddr;

use meetpoint_proto::NodeId;
use web_time::Instant;

use super::channel;
use crate::quic::Accepted;
use crate::tasks::Tasks;

/// Never made.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) peer: NodeId,
}

/// An introducer that never has a guest.
#[derive(Debug)]
pub(crate) struct Serving;

impl Serving {
    pub(crate) const fn new() -> Self {
        Self
    }

    pub(crate) async fn next(&mut self) -> Served {
        std::future::pending().await
    }

    pub(crate) const fn has_guest(&self, _: &NodeId) -> bool {
        false
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        None
    }

    pub(crate) const fn handle_timeout(&mut self, _now: Instant) {}

    pub(crate) fn accept(
        &mut self,
        _now: Instant,
        _terms: meetpoint_agent::Serving,
        (_peer, connection): Accepted,
        _observed: SocketAddr,
        _tasks: &Tasks,
    ) {
        channel::turn_away(&connection);
    }

    pub(crate) fn handle(&mut self, _now: Instant, _served: Served, _observed: Option<SocketAddr>) {}

    pub(crate) const fn end(&mut self) {}
}
