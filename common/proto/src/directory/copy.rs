//! Replicates block metadata and temperatures (how heavily each block is used) from the directory
//! to a client's local copy.
//!
//! Every change to a block's metadata is assigned a monotonically increasing [`Version`], and a
//! client requests all changes since the last version it saw. If the server no longer has that
//! history, the two sides compare digests of hash ranges and transfer only the ranges that differ.
//!
//! [`MetadataCopy`] and [`TemperatureCopy`] implement the client side.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use thiserror::Error;

use super::{BlockHash, BlockId, Metadata};

/// Most ranges in a question.
pub const MAX_RANGES: usize = 1_000;
/// After this many half-lives without use less than a millionth of a temperature is left, and a block is as if it had never been
/// used.
pub const HALF_LIVES: u32 = 20;
/// Digits of a hash.
const MAX_DIGITS: u8 = 16;

/// The position of a change among all changes of metadata. As text 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version(pub u64);

/// A text that has another form than the server's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("expected a value previously returned by the server")]
pub struct NotFromServer;

impl From<Version> for String {
    fn from(version: Version) -> Self {
        BlockHash(version.0).to_string()
    }
}

impl TryFrom<String> for Version {
    type Error = NotFromServer;

    fn try_from(text: String) -> Result<Self, NotFromServer> {
        text.parse().map(|BlockHash(number)| Self(number)).map_err(|_| NotFromServer)
    }
}

/// The hashes that begin with the same digits: as text 0 to 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HashPrefix {
    /// The first hash with this prefix.
    first: u64,
    digits: u8,
}

/// Not the beginning of a hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("invalid hash range: expected up to 16 hexadecimal digits")]
pub struct HashPrefixError;

impl HashPrefix {
    /// All hashes with this prefix.
    #[must_use]
    pub fn range(self) -> RangeInclusive<u64> {
        let rest = u64::MAX.checked_shr(4 * u32::from(self.digits)).unwrap_or(0);
        self.first..=self.first | rest
    }

    /// The 16 ranges with one more digit. `None` if this is a single hash.
    #[must_use]
    pub fn parts(self) -> Option<[Self; 16]> {
        let digits = self.digits + 1;
        let shift = 4 * u32::from(MAX_DIGITS.checked_sub(digits)?);
        Some(std::array::from_fn(|part| Self { first: self.first | ((part as u64) << shift), digits }))
    }
}

impl fmt::Display for HashPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BlockHash(self.first).to_string()[..usize::from(self.digits)])
    }
}

impl From<HashPrefix> for String {
    fn from(prefix: HashPrefix) -> Self {
        prefix.to_string()
    }
}

impl FromStr for HashPrefix {
    type Err = HashPrefixError;

    fn from_str(text: &str) -> Result<Self, HashPrefixError> {
        let BlockHash(first) = format!("{text:0<16}").parse().map_err(|_| HashPrefixError)?;
        let digits = u8::try_from(text.len()).map_err(|_| HashPrefixError)?;
        Ok(Self { first, digits })
    }
}

impl TryFrom<String> for HashPrefix {
    type Error = HashPrefixError;

    fn try_from(text: String) -> Result<Self, HashPrefixError> {
        text.parse()
    }
}

/// The digest of a program's copy in one range of hashes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RangeDigest {
    /// The range of hashes.
    pub range: HashPrefix,
    /// The range's [`VersionDigest`].
    pub digest: String,
}

/// The digest of a range: the first 16 hexadecimal digits of the SHA-256 of its blocks' versions, concatenated as texts in the
/// order of the blocks' hashes.
#[derive(Debug, Clone, Default)]
pub struct VersionDigest(Sha256);

impl VersionDigest {
    /// Adds the version of the next block.
    pub fn add(&mut self, version: Version) {
        self.0.update(String::from(version));
    }

    /// The digest of all versions that were added.
    #[must_use]
    pub fn finish(self) -> String {
        HEXLOWER.encode(&self.0.finalize()[..8])
    }
}

/// A program's request for metadata: the changes after a version, or the differences in ranges.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MetadataQuestion {
    /// [`MetadataAnswer::next`] of the last answer. `None`: the program has nothing yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Version>,
    /// Ranges to compare. If there are any, the answer is about these, and `after` does not count. [`MAX_RANGES`] at most, none of
    /// them within another one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<RangeDigest>,
}

/// The answer to a [`MetadataQuestion`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MetadataAnswer {
    /// Metadata that is new, has changed or is forgotten.
    pub items: Vec<VersionedMetadata>,
    /// Ask for the changes after this one next.
    pub next: Version,
    /// There are more changes now.
    pub more: bool,
    /// The server can't tell the changes any more: compare ranges, beginning with that of all hashes, and then go on with `next`.
    pub stale: bool,
    /// Ranges that differ, of which `items` has all blocks. Others that the program has there are forgotten.
    pub whole: Vec<HashPrefix>,
    /// Ranges that differ and have more blocks: ask for their 16 parts.
    pub split: Vec<HashPrefix>,
}

/// The metadata of a block.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VersionedMetadata {
    /// The hash of the block.
    pub hash: BlockHash,
    /// The version of the block's metadata.
    pub version: Version,
    /// The block's id. `None`: the directory has forgotten the block.
    pub block_id: Option<BlockId>,
    /// The metadata. `None`: the directory has forgotten the block.
    pub metadata: Option<Metadata>,
}

/// A program's request for temperatures.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TemperatureQuestion {
    /// [`TemperatureAnswer::next`] of the last answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<HeatPlace>,
    /// Without `after`: only blocks that were used since then, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
}

/// The answer to a [`TemperatureQuestion`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TemperatureAnswer {
    /// Blocks that were used. All others only cool.
    pub items: Vec<BlockHeat>,
    /// The cursor for the next request.
    pub next: HeatPlace,
    /// There is more now.
    pub more: bool,
    /// After this many milliseconds without use a block is half as hot.
    pub half_life_ms: u64,
}

/// A block's temperature at its last use.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BlockHeat {
    /// The block.
    pub block_id: BlockId,
    /// Uses, of which older ones count less.
    pub temperature: f64,
    /// The time of this temperature, in milliseconds since 1970.
    pub at: u64,
}

/// A cursor in the list of blocks by the minute of their last use. As text 40 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HeatPlace {
    /// Minutes since 1970.
    pub minute: u32,
    /// The [key](super::block_key) of the last block.
    pub block: [u8; 16],
}

impl From<HeatPlace> for String {
    fn from(place: HeatPlace) -> Self {
        HEXLOWER.encode(&place.minute.to_be_bytes()) + &HEXLOWER.encode(&place.block)
    }
}

impl TryFrom<String> for HeatPlace {
    type Error = NotFromServer;

    fn try_from(text: String) -> Result<Self, NotFromServer> {
        let bytes = HEXLOWER.decode(text.as_bytes()).map_err(|_| NotFromServer)?;
        let (minute, block) = bytes.split_first_chunk().ok_or(NotFromServer)?;
        let block = block.try_into().map_err(|_| NotFromServer)?;
        Ok(Self { minute: u32::from_be_bytes(*minute), block })
    }
}

/// A local copy of the metadata of all blocks in a cluster.
///
/// Start with an empty copy from [`Default`], and update it with `Directory::sync_metadata` in the
/// SDK. The copy can be serialized, so you can save it and fetch only the changes after a restart.
///
/// To run the protocol yourself, send the request from [`question`](Self::question) to the server
/// and pass the response to [`answer`](Self::answer). Repeat this until `answer` returns `false`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MetadataCopy {
    blocks: BTreeMap<BlockHash, (Version, BlockId, Metadata)>,
    next: Option<Version>,
    /// The hash ranges that still have to be compared with the server.
    open: Vec<HashPrefix>,
}

impl MetadataCopy {
    /// Returns an iterator over all blocks in the copy and their metadata, ordered by block hash.
    pub fn blocks(&self) -> impl Iterator<Item = (&BlockId, &Metadata)> {
        self.blocks.values().map(|(_, id, metadata)| (id, metadata))
    }

    /// Returns the next request to send to the server.
    #[must_use]
    pub fn question(&self) -> MetadataQuestion {
        let ranges = self.open.iter().rev().take(MAX_RANGES);
        let ranges = ranges.map(|range| RangeDigest { range: *range, digest: self.digest(*range) }).collect();
        MetadataQuestion { after: self.next, ranges }
    }

    fn digest(&self, range: HashPrefix) -> String {
        let mut digest = VersionDigest::default();
        self.within(range).for_each(|(_, (version, ..))| digest.add(*version));
        digest.finish()
    }

    fn within(&self, range: HashPrefix) -> impl Iterator<Item = (&BlockHash, &(Version, BlockId, Metadata))> {
        let (first, last) = range.range().into_inner();
        self.blocks.range(BlockHash(first)..=BlockHash(last))
    }

    /// Applies the server's response to the request from [`question`](Self::question).
    ///
    /// Returns `true` if another request is needed to bring the copy up to date.
    pub fn answer(&mut self, answer: MetadataAnswer) -> bool {
        let MetadataAnswer { items, next, more, stale, whole, split } = answer;
        let was_comparing = !self.open.is_empty();
        self.open.truncate(self.open.len().saturating_sub(MAX_RANGES));
        for range in whole {
            let gone: Vec<BlockHash> = self.within(range).map(|(hash, _)| *hash).collect();
            gone.iter().for_each(|hash| drop(self.blocks.remove(hash)));
        }
        for VersionedMetadata { hash, version, block_id, metadata } in items {
            match block_id.zip(metadata) {
                Some((id, metadata)) => drop(self.blocks.insert(hash, (version, id, metadata))),
                None => drop(self.blocks.remove(&hash)),
            }
        }
        self.open.extend(split.into_iter().filter_map(HashPrefix::parts).flatten());
        // Changes during a comparison are sent again after it.
        if !was_comparing {
            self.next = Some(next);
        }
        if stale {
            self.open = vec![HashPrefix::default()];
        }
        more || was_comparing || !self.open.is_empty()
    }
}

/// A local copy of the temperatures of the blocks in a cluster.
///
/// A block's temperature measures how heavily it is used, and decays exponentially over time.
///
/// Start with an empty copy from [`Default`], and update it with `Directory::sync_temperatures` in
/// the SDK. The copy can be serialized, so you can save it and fetch only the changes after a
/// restart.
///
/// To run the protocol yourself, send the request from [`question`](Self::question) to the server
/// and pass the response to [`answer`](Self::answer). Repeat this until `answer` returns `false`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct TemperatureCopy {
    /// The temperature of each block, and the time at which it had that temperature.
    blocks: BTreeMap<BlockId, (f64, u64)>,
    half_life_ms: u64,
    next: Option<HeatPlace>,
}

impl TemperatureCopy {
    /// Returns the next request to send to the server.
    #[must_use]
    pub fn question(&self) -> TemperatureQuestion {
        TemperatureQuestion { after: self.next, since: None }
    }

    /// Applies the server's response to the request from [`question`](Self::question).
    ///
    /// Returns `true` if another request is needed to bring the copy up to date.
    pub fn answer(&mut self, answer: TemperatureAnswer) -> bool {
        let TemperatureAnswer { items, next, more, half_life_ms } = answer;
        self.blocks.extend(items.into_iter().map(|item| (item.block_id, (item.temperature, item.at))));
        let cold_ms = u64::from(next.minute) * 60_000;
        let cold_ms = cold_ms.saturating_sub(half_life_ms.saturating_mul(HALF_LIVES.into()));
        self.blocks.retain(|_, (_, at_ms)| *at_ms >= cold_ms);
        self.half_life_ms = half_life_ms;
        self.next = Some(next);
        more
    }

    /// Returns the temperature of a block at the time `now_ms`, in milliseconds since the Unix
    /// epoch.
    ///
    /// Returns 0 if the block is unknown or has not been used for a long time.
    #[must_use]
    pub fn temperature(&self, id: &BlockId, now_ms: u64) -> f64 {
        let cooled = |(temperature, at_ms): &(f64, u64)| {
            let half_lives = now_ms.saturating_sub(*at_ms) as f64 / self.half_life_ms.max(1) as f64;
            temperature * (-half_lives).exp2()
        };
        self.blocks.get(id).map_or(0.0, cooled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_a_range() {
        let all: HashPrefix = "".parse().expect("all");
        assert_eq!((all, all.range()), (HashPrefix::default(), 0..=u64::MAX));
        let part = all.parts().expect("parts")[15].parts().expect("parts")[3];
        assert_eq!((part.to_string().as_str(), part.range()), ("f3", 0xf3 << 56..=(0xf4 << 56) - 1));
        let single: HashPrefix = "00000000000000ff".parse().expect("a hash");
        assert_eq!((single.range(), single.parts()), (0xff..=0xff, None));
        for wrong in ["g", "00000000000000000", "é"] {
            assert_eq!(wrong.parse::<HashPrefix>(), Err(HashPrefixError), "{wrong:?}");
        }
    }

    #[test]
    fn cursors_round_trip_as_text() {
        let place = HeatPlace { minute: 30_000_000, block: [7; 16] };
        assert_eq!(HeatPlace::try_from(String::from(place)), Ok(place));
        assert_eq!(HeatPlace::try_from("00".to_owned()), Err(NotFromServer));
        assert_eq!(Version::try_from(String::from(Version(7))), Ok(Version(7)));
    }
}
