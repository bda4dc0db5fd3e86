//! Rebuilds the index of under-replicated blocks when the redundancy setting has changed.

use fjall::PersistMode;

use crate::error::DirectoryError;
use crate::keys::{self, BlockKey};
use crate::store::{Space, Store};
use crate::values::{Reader, Record};

/// The most changes in one write.
const MAX_BATCH_WRITES: usize = 10_000;

/// Reads all blocks if the index was built for another redundancy. After an interruption the next call starts again.
pub(crate) fn rebuild_index(store: &Store) -> Result<(), DirectoryError> {
    let (lists, index) = (store.space(Space::Lists), store.space(Space::Index));
    let redundancy = store.settings.redundancy;
    let before = lists.get(keys::REDUNDANCY)?.as_deref().map(Reader).and_then(|mut number| number.u32());
    if before == Some(redundancy) {
        return Ok(());
    }
    let mut batch = store.db.batch();
    for entry in store.space(Space::Blocks).iter() {
        let (key, value) = entry.into_inner_if(|key| BlockKey::try_from(&**key).is_ok())?;
        let (Ok(block), Some(value)) = (BlockKey::try_from(&*key), value) else { continue };
        let record = Record::decode(&value).ok_or(DirectoryError::Unreadable("block"))?;
        let key = keys::listed(record.cluster, &block);
        if record.is_under_replicated(redundancy) {
            batch.insert(index, key, []);
        } else {
            batch.remove(index, key);
        }
        if batch.len() == MAX_BATCH_WRITES {
            std::mem::replace(&mut batch, store.db.batch()).commit()?;
        }
    }
    batch.insert(lists, keys::REDUNDANCY, redundancy.to_be_bytes());
    batch.durability(Some(PersistMode::SyncData)).commit()?;
    Ok(())
}
