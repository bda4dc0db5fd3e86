//! The replication format: entries of the store as bytes, and positions in the order of all entries.

use std::ops::Bound;

use fjall::{PersistMode, Readable, Slice, Snapshot};
use sha2::{Digest, Sha256};

use crate::error::DirectoryError;
use crate::keys;
use crate::store::{Space, Store};
use crate::values::Reader;

/// Flag in the first byte of an entry that is a removal.
const REMOVED: u8 = 0x80;
const UNREADABLE: DirectoryError = DirectoryError::Unreadable("message of another server");

/// A position among all entries: a keyspace and a key. The position after a keyspace's last key is the next keyspace with an empty key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) space: u8,
    pub(crate) key: Vec<u8>,
}

/// An insertion or removal of one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Write<'a> {
    pub(crate) space: Space,
    pub(crate) key: &'a [u8],
    /// `None` removes the key.
    pub(crate) value: Option<&'a [u8]>,
}

impl Space {
    pub(crate) fn of(number: u8) -> Result<Self, DirectoryError> {
        [Self::Blocks, Self::Index, Self::Lists].get(usize::from(number)).copied().ok_or(UNREADABLE)
    }
}

impl Position {
    pub(crate) const fn begin_of(space: u8) -> Self {
        Self { space, key: Vec::new() }
    }

    /// Whether this is the position after the last entry.
    pub(crate) fn is_end(&self) -> bool {
        Space::of(self.space).is_err()
    }

    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.push(self.space);
        encode_key(bytes, &self.key);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DirectoryError> {
        let [space] = reader.array().ok_or(UNREADABLE)?;
        Ok(Self { space, key: decode_key(reader)?.to_vec() })
    }
}

impl Write<'_> {
    pub(crate) fn encode(self, bytes: &mut Vec<u8>) {
        let removed = if self.value.is_none() { REMOVED } else { 0 };
        bytes.push(self.space as u8 | removed);
        encode_key(bytes, self.key);
        if let Some(value) = self.value {
            encode_bytes(bytes, value);
        }
    }
}

fn encode_key(bytes: &mut Vec<u8>, key: &[u8]) {
    // The longest key contains the name of a cluster.
    bytes.push(u8::try_from(key.len()).expect("a key is short"));
    bytes.extend(key);
}

fn decode_key<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], DirectoryError> {
    let [len] = reader.array().ok_or(UNREADABLE)?;
    reader.bytes(len.into()).ok_or(UNREADABLE)
}

pub(crate) fn encode_bytes(bytes: &mut Vec<u8>, more: &[u8]) {
    bytes.extend(u32::try_from(more.len()).expect("values are short").to_be_bytes());
    bytes.extend(more);
}

pub(crate) fn decode_bytes<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], DirectoryError> {
    let len = reader.u32().and_then(|len| usize::try_from(len).ok()).ok_or(UNREADABLE)?;
    reader.bytes(len).ok_or(UNREADABLE)
}

/// Decodes a sequence of entries written by [`Write::encode`].
pub(crate) fn decode(bytes: &[u8]) -> impl Iterator<Item = Result<Write<'_>, DirectoryError>> {
    let mut reader = Reader(bytes);
    std::iter::from_fn(move || {
        let [first] = reader.array()?;
        let mut write = || {
            let (space, key) = (Space::of(first & !REMOVED)?, decode_key(&mut reader)?);
            let value = (first & REMOVED == 0).then(|| decode_bytes(&mut reader)).transpose()?;
            Ok(Write { space, key, value })
        };
        let write = write();
        if write.is_err() {
            reader = Reader(&[]);
        }
        Some(write)
    })
}

/// The digest of a sorted sequence of entries written by [`Write::encode`].
pub(crate) fn digest(entries: &[u8]) -> [u8; 8] {
    let digest = Sha256::digest(entries);
    std::array::from_fn(|at| digest[at])
}

impl Store {
    /// The entries after one position and up to another, within one keyspace. The key that marks a store as a copy is left out.
    pub(crate) fn entries(
        &self,
        snapshot: &Snapshot,
        after: &Position,
        last: &Position,
    ) -> Result<impl Iterator<Item = Result<(Slice, Slice), DirectoryError>> + use<>, DirectoryError> {
        let last = match last.space == after.space {
            true => Bound::Included(last.key.as_slice()),
            false => Bound::Unbounded,
        };
        let space = self.space(Space::of(after.space)?);
        let entries = snapshot.range::<&[u8], _>(space, (Bound::Excluded(after.key.as_slice()), last));
        let entries = entries.map(|entry| Ok(entry.into_inner()?));
        Ok(entries.filter(|entry| !matches!(entry, Ok((key, _)) if **key == *keys::COPY)))
    }

    /// Applies writes atomically, without syncing: after a power failure the last ones may be lost.
    pub(crate) fn write(&self, writes: &[u8]) -> Result<(), DirectoryError> {
        let mut batch = self.db.batch().durability(Some(PersistMode::Buffer));
        for write in decode(writes) {
            let Write { space, key, value } = write?;
            match value {
                Some(value) => batch.insert(self.space(space), key, value),
                None => batch.remove(self.space(space), key),
            }
        }
        Ok(batch.commit()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_round_trip() {
        let writes = [
            Write { space: Space::Blocks, key: b"block", value: Some(b"") },
            Write { space: Space::Lists, key: b"old", value: None },
            Write { space: Space::Index, key: b"listed", value: Some(b"value") },
        ];
        let mut bytes = Vec::new();
        writes.iter().for_each(|write| write.encode(&mut bytes));
        assert_eq!(decode(&bytes).collect::<Result<Vec<_>, _>>().expect("writes"), writes);
        for len in 1..bytes.len() {
            let read: Vec<_> = decode(&bytes[..len]).collect();
            assert!(read.len() <= writes.len() && read.iter().filter(|write| write.is_err()).count() <= 1);
        }
        assert!(decode(&[3, 0, 0, 0, 0, 0]).next().is_some_and(|write| write.is_err()));
    }
}
