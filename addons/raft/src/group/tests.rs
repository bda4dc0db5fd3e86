//! A server that stops while it gives up a store.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::testing::log_id;
use tokio::sync::{Notify, mpsc};

use super::*;
use crate::StoreState;
use crate::tests::beside;
use crate::types::Types;

/// A store whose first move hangs.
#[derive(Default)]
struct SlowStore {
    has_hung: AtomicBool,
    hangs: Notify,
    moves: Mutex<Vec<PathBuf>>,
}

fn unused<T>() -> BoxFuture<'static, io::Result<T>> {
    Box::pin(async { Err(failed("not called in this test")) })
}

impl Store for SlowStore {
    fn state(&self) -> BoxFuture<'_, io::Result<Option<StoreState>>> {
        Box::pin(async { Ok(Some(StoreState { position: Vec::new(), rank: vec![1] })) })
    }

    fn move_into<'a>(&'a self, folder: &'a Path) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            if !self.has_hung.swap(true, Ordering::Relaxed) {
                self.hangs.notify_one();
                return std::future::pending().await;
            }
            self.moves.lock().push(folder.to_owned());
            Ok(())
        })
    }

    fn has_room(&self) -> bool {
        true
    }

    fn admit(&self, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn apply(&self, _: Vec<u8>, _: Bytes) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        unused()
    }

    fn adopt(&self, _: Vec<u8>) -> BoxFuture<'_, io::Result<()>> {
        unused()
    }

    fn sync(&self) -> BoxFuture<'_, io::Result<()>> {
        unused()
    }

    fn export(&self, _: mpsc::Sender<Vec<u8>>) -> BoxFuture<'_, io::Result<()>> {
        unused()
    }

    fn import(&self, _: mpsc::Receiver<Vec<u8>>) -> BoxFuture<'_, io::Result<()>> {
        unused()
    }
}

#[tokio::test]
async fn a_diverged_store_is_given_up_once_despite_a_stop_in_between() {
    let (consensus, (_tasks, dir)) = beside(Arc::default()).await;
    let store = Arc::new(SlowStore::default());
    let settings = StoreSettings { name: "slow", store: store.clone(), is_at_edges: false };
    let diverged = dir.path().join("diverged");
    let group = Group::new(settings, consensus.registry.clone(), dir.path(), diverged.clone());
    let diverge = async {
        let instance = group.instance.subscribe().wait_for(Option::is_some).await.unwrap().clone().unwrap();
        instance.participant.loss.set(Loss::new(log_id::<Types>(1, 1, 7), None)).unwrap();
        store.hangs.notified().await;
    };
    tokio::select! {
        never = group.run() => match never {},
        () = diverge => {}
    }
    for _start in 0..2 {
        group.open().await.unwrap();
        let folders: Vec<_> = diverged.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
        assert_eq!(folders.len(), 1);
        assert_eq!(*store.moves.lock(), folders);
    }
}
