//! The logs as the state of a Raft group.

use std::io;
use std::path::Path;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use meetpoint_raft_types::{Store, StoreState};
use tokio::sync::mpsc;

use crate::batch::{Batch, encode};
use crate::error::{Error, Result};
use crate::replica::Replica;
use crate::store::copy;

fn boxed<'a, T>(work: impl Future<Output = Result<T>> + Send + 'a) -> BoxFuture<'a, io::Result<T>> {
    Box::pin(async { work.await.map_err(io::Error::other) })
}

impl Store for Replica {
    fn state(&self) -> BoxFuture<'_, io::Result<Option<StoreState>>> {
        boxed(async {
            if self.exists() { self.write(|store| store.state().map(Some)).await } else { Ok(None) }
        })
    }

    fn has_room(&self) -> bool {
        self.disk().has_room()
    }

    fn admit(&self, command: &[u8]) -> io::Result<()> {
        let is_refused = Batch::has_payloads(command) && self.disk().is_exhausted();
        if is_refused { Err(io::Error::other(Error::NoRoom)) } else { Ok(()) }
    }

    fn apply(&self, position: Vec<u8>, command: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        boxed(async move { Ok(encode(&self.apply_batch(position, Batch::from_command(&command)?).await?)) })
    }

    fn adopt(&self, position: Vec<u8>) -> BoxFuture<'_, io::Result<()>> {
        boxed(self.write(move |store| store.adopt(&position)))
    }

    fn sync(&self) -> BoxFuture<'_, io::Result<()>> {
        boxed(self.write(|store| store.sync()))
    }

    fn export(&self, parts: mpsc::Sender<Vec<u8>>) -> BoxFuture<'_, io::Result<()>> {
        boxed(self.read_long(move |db| copy::export(db, |part| parts.blocking_send(encode(&part)).is_ok())))
    }

    fn import(&self, mut parts: mpsc::Receiver<Vec<u8>>) -> BoxFuture<'_, io::Result<()>> {
        boxed(async {
            self.write(move |store| store.import(|| parts.blocking_recv())).await.map(|()| self.wake_all())
        })
    }

    fn move_into<'a>(&'a self, folder: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let _closed = self.lock_closed().await;
            let name = self.folder().file_name().unwrap_or_default();
            if self.exists() { std::fs::rename(self.folder(), folder.join(name)) } else { Ok(()) }
        })
    }
}
