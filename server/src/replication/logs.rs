//! The consensus and the registry, as the leader of the logs uses them.

use std::io;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use meetpoint_logs::{Membership, ServerSet, Servers, Transport};
use meetpoint_raft::Consensus;
use tracing::warn;

use crate::addons::logs::store as log_holders;
use crate::store::{Store, StoreError};

pub(super) struct LogServers {
    pub(super) consensus: Consensus,
    pub(super) store: Store,
}

impl Servers for LogServers {
    fn membership(&self) -> Membership {
        let (voters, all) = self.consensus.server_ids();
        Membership { own: self.consensus.own_id(), voters, all }
    }

    fn name(&self, server: u64) -> String {
        self.consensus
            .address_of(server)
            .map_or_else(|| "a removed server".to_owned(), |address| address.name)
    }

    fn connect(&self, server: u64) -> BoxFuture<'_, io::Result<Box<dyn Transport>>> {
        async move { Ok(self.consensus.connect_logs(server).await?.into_inner() as Box<dyn Transport>) }
            .boxed()
    }

    fn holders(&self) -> BoxFuture<'_, io::Result<ServerSet>> {
        Box::pin(async {
            if !self.consensus.confirm_leadership().await {
                return Err(io::Error::other("too few other servers confirm that this one leads"));
            }
            self.store.timed(log_holders::all(self.store.reads())).await.map_err(io::Error::other)
        })
    }

    fn record(&self, holders: ServerSet) -> BoxFuture<'_, io::Result<()>> {
        let written =
            self.store.write(move |tx| Box::pin(async move { log_holders::replace(tx, &holders).await }));
        written.map(|written: Result<(), StoreError>| written.map_err(io::Error::other)).boxed()
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if self.consensus.hand_over().await {
                warn!("this server's disk can't take the logs: another server leads");
            }
        })
    }
}
