//! What the leader of the logs needs from the consensus and the registry.

use std::io;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use crate::link::Transport;
use crate::quorum::{Membership, ServerSet};

/// The servers of a service, as its leader sees them.
pub trait Servers: Send + Sync {
    /// The present servers.
    fn membership(&self) -> Membership;

    /// The name by which the operator knows a server.
    fn name(&self, server: u64) -> String;

    /// Connects to another server, which passes the connection to [`Replica::follow`](crate::Replica::follow).
    fn connect(&self, server: u64) -> BoxFuture<'_, io::Result<Box<dyn Transport>>>;

    /// The servers that were last recorded; none if the logs were never used. Fails unless a majority confirms that this server leads.
    fn holders(&self) -> BoxFuture<'_, io::Result<ServerSet>>;

    /// Records in the registry that a majority of these servers has all chosen batches.
    fn record(&self, holders: ServerSet) -> BoxFuture<'_, io::Result<()>>;

    /// Asks another server to lead, because this one's disk is unfit.
    fn hand_over(&self) -> BoxFuture<'_, ()>;
}

/// A server that is the only one.
pub struct Single;

impl Servers for Single {
    fn membership(&self) -> Membership {
        Membership { own: 0, voters: [0].into(), all: [0].into() }
    }

    fn name(&self, _: u64) -> String {
        "this server".to_owned()
    }

    fn connect(&self, _: u64) -> BoxFuture<'_, io::Result<Box<dyn Transport>>> {
        async { Err(io::ErrorKind::NotFound.into()) }.boxed()
    }

    fn holders(&self) -> BoxFuture<'_, io::Result<ServerSet>> {
        async { Ok(ServerSet::new()) }.boxed()
    }

    fn record(&self, _: ServerSet) -> BoxFuture<'_, io::Result<()>> {
        async { Ok(()) }.boxed()
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }
}
