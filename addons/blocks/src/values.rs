//! The values of the store and their encoding.

use std::sync::Arc;

use meetpoint_proto::directory::BlockId;

use crate::decay::Heat;
use crate::error::DirectoryError;
use crate::keys;

/// The most locations stored inside a block's record. One read and one write then suffice for most blocks: those with three copies.
pub(crate) const MAX_NEAR: usize = 4;

// Flags for the optional parts of an encoded record. Cluster, holders, near locations and id are always there.
const HAS_REDUNDANCY: u8 = 1;
const HAS_LEFT_TIME: u8 = 2;
const HAS_HEAT: u8 = 4;
const HAS_FAR_LOCATIONS: u8 = 8;

// Marker bytes of an encoded location: a tombstone, held since the timestamp, or held since another time.
const MARK: u8 = 0;
const SINCE_STAMP: u8 = 1;
const SINCE: u8 = 2;

/// The stored record of a block: its counts, temperature and first locations.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Record {
    /// The number of the cluster.
    pub(crate) cluster: u32,
    /// The number of nodes that have the block.
    pub(crate) holders: u32,
    /// The number of nodes that should have the block, if its metadata sets one.
    pub(crate) redundancy: Option<u32>,
    /// When the last holder left. Meaningful, and stored, only while there is no holder.
    pub(crate) left_ms: u64,
    pub(crate) heat: Heat,
    /// Locations with the numbers of their nodes, [`MAX_NEAR`] at most.
    pub(crate) near: Vec<(u32, Location)>,
    /// How many more locations have a key of their own.
    pub(crate) far: u32,
    pub(crate) id: Arc<str>,
}

/// A node's last report of whether it has a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Location {
    /// The timestamp of the batch that reported it.
    pub(crate) stamp_ms: u64,
    /// Since when the node has the block. `None` makes this a tombstone, which keeps older batches from undoing the removal.
    pub(crate) since_ms: Option<u64>,
}

/// A block's metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoredMetadata<'a> {
    /// The timestamp of the batch that reported it.
    pub(crate) stamp_ms: u64,
    /// When the block expires; [`keys::MAX_TIME_MS`] if never.
    pub(crate) expires_ms: u64,
    pub(crate) json: &'a [u8],
}

/// The last change of a block's metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Versioned {
    pub(crate) version: u64,
    /// The metadata was removed.
    pub(crate) is_forgotten: bool,
}

/// Decodes numbers and times from the front of a byte slice.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*first)
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_be_bytes)
    }

    pub(crate) fn time(&mut self) -> Option<u64> {
        let [a, b, c, d, e, f] = self.array()?;
        Some(u64::from_be_bytes([0, 0, a, b, c, d, e, f]))
    }

    fn rest(self) -> &'a [u8] {
        self.0
    }
}

impl Record {
    /// Most blocks have only a cluster, near holders and an id. The first byte has a flag for each optional part.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let has_left = self.holders == 0;
        let is_warm = self.heat != Heat::default();
        let parts = [
            (HAS_REDUNDANCY, self.redundancy.is_some()),
            (HAS_LEFT_TIME, has_left),
            (HAS_HEAT, is_warm),
            (HAS_FAR_LOCATIONS, self.far > 0),
        ];
        let parts = parts.iter().filter(|(_, is_there)| *is_there).fold(0, |parts, (part, _)| parts | part);
        let mut bytes = Vec::with_capacity(40 + 17 * self.near.len() + self.id.len());
        bytes.push(parts);
        bytes.extend(self.cluster.to_be_bytes());
        bytes.extend(self.holders.to_be_bytes());
        bytes.extend(self.redundancy.iter().flat_map(|redundancy| redundancy.to_be_bytes()));
        if has_left {
            bytes.extend(keys::time(self.left_ms));
        }
        if is_warm {
            bytes.extend(self.heat.value.to_be_bytes());
            bytes.extend(keys::time(self.heat.at_ms));
        }
        if self.far > 0 {
            bytes.extend(self.far.to_be_bytes());
        }
        bytes.push(self.near.len() as u8);
        for (node, location) in &self.near {
            bytes.extend(node.to_be_bytes());
            location.encode(&mut bytes);
        }
        bytes.extend(self.id.as_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let [parts] = reader.array()?;
        Some(Self {
            cluster: reader.u32()?,
            holders: reader.u32()?,
            redundancy: if parts & HAS_REDUNDANCY == 0 { None } else { Some(reader.u32()?) },
            left_ms: if parts & HAS_LEFT_TIME == 0 { 0 } else { reader.time()? },
            heat: if parts & HAS_HEAT == 0 {
                Heat::default()
            } else {
                Heat { value: reader.array().map(f64::from_be_bytes)?, at_ms: reader.time()? }
            },
            far: if parts & HAS_FAR_LOCATIONS == 0 { 0 } else { reader.u32()? },
            near: {
                let [count] = reader.array()?;
                let near = (0..count).map(|_| Some((reader.u32()?, Location::decode(&mut reader)?)));
                near.collect::<Option<_>>()?
            },
            id: std::str::from_utf8(reader.rest()).ok()?.into(),
        })
    }

    pub(crate) fn block_id(&self) -> Result<BlockId, DirectoryError> {
        self.id.parse().map_err(|_| DirectoryError::Unreadable("block ID"))
    }

    /// The number of nodes that should have the block.
    pub(crate) fn wanted(&self, redundancy: u32) -> u32 {
        self.redundancy.unwrap_or(redundancy)
    }

    /// Whether some nodes have the block, but too few. A block without holders can't be copied, so it does not count.
    pub(crate) fn is_under_replicated(&self, redundancy: u32) -> bool {
        (1..self.wanted(redundancy)).contains(&self.holders)
    }
}

impl Location {
    /// Writes a marker byte, the timestamp and, if it differs, the time since which the node has the block.
    pub(crate) fn encode(self, bytes: &mut Vec<u8>) {
        bytes.push(match self.since_ms {
            None => MARK,
            Some(since_ms) if since_ms == self.stamp_ms => SINCE_STAMP,
            Some(_) => SINCE,
        });
        bytes.extend(keys::time(self.stamp_ms));
        bytes.extend(
            self.since_ms.filter(|since_ms| *since_ms != self.stamp_ms).iter().flat_map(|at| keys::time(*at)),
        );
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let ([has], stamp_ms) = (reader.array()?, reader.time()?);
        let since_ms = match has {
            MARK => None,
            SINCE_STAMP => Some(stamp_ms),
            _ => Some(reader.time()?),
        };
        Some(Self { stamp_ms, since_ms })
    }
}

impl<'a> StoredMetadata<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        [keys::time(self.stamp_ms).as_slice(), &keys::time(self.expires_ms), self.json].concat()
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        Some(Self { stamp_ms: reader.time()?, expires_ms: reader.time()?, json: reader.rest() })
    }
}

impl Versioned {
    pub(crate) fn encode(self) -> [u8; 9] {
        let mut bytes = [u8::from(self.is_forgotten); 9];
        bytes[..8].copy_from_slice(&self.version.to_be_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        Some(Self { version: reader.u64()?, is_forgotten: reader.array()? != [0] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_round_trip() {
        let stamp_ms = 1_700_000_000_000;
        let locations = [None, Some(0), Some(stamp_ms), Some(keys::MAX_TIME_MS)]
            .map(|since_ms| Location { stamp_ms, since_ms });
        let near: Vec<_> = (0..).zip(locations).collect();
        for redundancy in [None, Some(0), Some(u32::MAX)] {
            for heat in [Heat::default(), Heat { value: 2.5, at_ms: stamp_ms }] {
                for (holders, left_ms, far, near) in [(0, 3, 0, Vec::new()), (2, 0, 1, near.clone())] {
                    let id = "films/1".into();
                    let record = Record { cluster: 1, holders, redundancy, left_ms, heat, near, far, id };
                    assert_eq!(Record::decode(&record.encode()), Some(record));
                }
            }
        }
        let known = StoredMetadata { stamp_ms: 1, expires_ms: keys::MAX_TIME_MS, json: b"{}" };
        assert_eq!(StoredMetadata::decode(&known.encode()), Some(known));
        let versioned = Versioned { version: 1 << 40, is_forgotten: true };
        assert_eq!(Versioned::decode(&versioned.encode()), Some(versioned));
        assert_eq!(Record::decode(b"short"), None);
        assert_eq!(Location::decode(&mut Reader(b"12345678")), None);
    }
}
