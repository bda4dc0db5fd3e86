//! Locations: each node's last report of whether it has a block. The first few are in the block's record, the rest have their own keys.

use crate::error::DirectoryError;
use crate::keys::{self, BlockKey};
use crate::store::Space;
use crate::values::{Location, MAX_NEAR, Reader, Record};
use crate::write_batch::WriteBatch;

impl Record {
    fn near(&self, node: u32) -> Option<Location> {
        self.near.iter().find(|(of, _)| *of == node).map(|(_, location)| *location)
    }

    fn set_near(&mut self, node: u32, location: Option<Location>) {
        self.near.retain(|(of, _)| *of != node);
        self.near.extend(location.map(|location| (node, location)));
    }
}

pub(crate) fn decode(value: &[u8]) -> Result<Location, DirectoryError> {
    Location::decode(&mut Reader(value)).ok_or(DirectoryError::Unreadable("location"))
}

impl WriteBatch<'_> {
    pub(crate) fn location(
        &mut self,
        block: &BlockKey,
        node: u32,
    ) -> Result<Option<Location>, DirectoryError> {
        let Some(record) = self.record(block)? else { return Ok(None) };
        let near = record.near(node);
        if near.is_some() || record.far == 0 {
            return Ok(near);
        }
        self.get(Space::Blocks, &keys::location(block, node))?.map(|value| decode(&value)).transpose()
    }

    /// Replaces a node's location of a block that has a record. `None` removes it.
    pub(crate) fn set_location(
        &mut self,
        block: &BlockKey,
        node: u32,
        location: Option<Location>,
    ) -> Result<(), DirectoryError> {
        let key = keys::location(block, node);
        let Some(record) = self.record(block)? else { return Ok(()) };
        let is_near = record.near(node).is_some();
        let has_key = !is_near && record.far > 0 && self.get(Space::Blocks, &key)?.is_some();
        // The record was read above, so it is in memory.
        let Some(record) = self.record(block)? else { return Ok(()) };
        if !has_key && (is_near || location.is_none() || record.near.len() < MAX_NEAR) {
            record.set_near(node, location);
            return Ok(());
        }
        match location {
            Some(location) => {
                record.far += u32::from(!has_key);
                let mut value = Vec::new();
                location.encode(&mut value);
                self.put(Space::Blocks, &key, &value);
            }
            None => {
                record.far -= 1;
                self.remove(Space::Blocks, &key);
            }
        }
        Ok(())
    }
}
