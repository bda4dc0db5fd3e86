//! The whole store as a stream of parts, for a server that the Raft log can't bring up to date.
//!
//! A part is a sequence of entries in `postcard`: keyspace, key and value. The last part is [`END`].

use std::path::Path;

use fjall::{PersistMode, Readable};
use tokio::sync::mpsc;

use crate::Settings;
use crate::error::DirectoryError;
use crate::store::{MIN_FREE_BYTES_FOR_TIDY, Space, Store, check_free_space};

/// A part ends with the entry that reaches this length.
const PART_LEN: usize = 256 << 10;
const END: [u8; 1] = [u8::MAX];

/// Sends the entries of one moment. Blocks.
pub(crate) fn export(store: Option<&Store>, parts: &mpsc::Sender<Vec<u8>>) -> Result<(), DirectoryError> {
    let send = |part: Vec<u8>| parts.blocking_send(part).map_err(|_| DirectoryError::Interrupted);
    let mut part = Vec::new();
    if let Some(store) = store {
        let snapshot = store.db.snapshot();
        for space in [Space::Blocks, Space::Index, Space::Lists] {
            for entry in snapshot.iter(store.space(space)) {
                let (key, value) = entry.into_inner()?;
                postcard::to_extend(&(space, &*key, &*value), &mut part)?;
                if part.len() >= PART_LEN {
                    send(std::mem::take(&mut part))?;
                }
            }
        }
    }
    if !part.is_empty() {
        send(part)?;
    }
    send(END.to_vec())
}

/// Writes the entries durably into a new folder, which is not created if there are none. Blocks.
pub(crate) fn import(folder: &Path, mut parts: mpsc::Receiver<Vec<u8>>) -> Result<(), DirectoryError> {
    let mut receive = || parts.blocking_recv().ok_or(DirectoryError::Interrupted);
    let mut part = receive()?;
    if part == END {
        return Ok(());
    }
    let store = Store::open(folder, Settings::default())?;
    while part != END {
        check_free_space(folder, MIN_FREE_BYTES_FOR_TIDY)?;
        let mut batch = store.db.batch();
        let mut rest = part.as_slice();
        while !rest.is_empty() {
            let ((space, key, value), behind) = postcard::take_from_bytes::<(Space, &[u8], &[u8])>(rest)?;
            batch.insert(store.space(space), key, value);
            rest = behind;
        }
        batch.commit()?;
        part = receive()?;
    }
    Ok(store.db.persist(PersistMode::SyncAll)?)
}

/// Passes parts on until either side ends. A blocking thread at one side is released when this future is dropped.
pub(crate) async fn forward(
    mut from: mpsc::Receiver<Vec<u8>>,
    to: mpsc::Sender<Vec<u8>>,
) -> Result<(), DirectoryError> {
    while let Some(part) = from.recv().await {
        let is_last = part == END;
        to.send(part).await.map_err(|_| DirectoryError::Interrupted)?;
        if is_last {
            break;
        }
    }
    Ok(())
}
