//! Reconciles the set of blocks that a node actually stores with the set recorded in the directory.
//!
//! The node sends a [`Question`] containing a sketch (a compact summary) of its blocks within a
//! hash range, and the server responds with the differences. If the sketch is too small for the
//! differences to be decoded, the server estimates how many there are instead. The node then
//! retries with a larger sketch or splits the range.
//!
//! [`Comparison`] implements the node's side, and [`Question::compare`] implements the server's
//! side.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::sketch::{Difference, MAX_CELLS, Sketch, TooSmall};
use super::{BlockHash, BlockId};

/// Longest question, in bytes.
pub const MAX_QUESTION_LEN: usize = RANGE_LEN + 16 * MAX_CELLS;
const RANGE_LEN: usize = 16;
/// Blocks that a range has at most, so that the server reads them in about a second.
const MAX_BLOCKS: usize = 1_000_000;
/// Differences of a question, so that its sketch has not more than [`MAX_CELLS`].
const MAX_DIFFERENCES: usize = 11_000;
/// Cells of the first question about a range: one for this many blocks, which suffices if 2 % differ...
const BLOCKS_PER_CELL: usize = 32;
/// ...but not more than an estimate needs to be right within some percent.
const ESTIMATE_CELLS: usize = 2_048;
/// Questions of a comparison: enough for twenty million differences.
const MAX_QUESTIONS: usize = 4_096;

/// A sketch of a node's blocks in a range of hashes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The range of hashes.
    pub range: RangeInclusive<u64>,
    /// The node's blocks among them.
    pub sketch: Sketch,
}

impl Question {
    /// The range's first and last hash, and the sketch.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let (first, last) = (self.range.start().to_be_bytes(), self.range.end().to_be_bytes());
        [first.as_slice(), &last, &self.sketch.encode()].concat()
    }

    /// The reverse of [`Question::encode`]. `None` if no question has such bytes.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (first, rest) = bytes.split_first_chunk()?;
        let (last, sketch) = rest.split_first_chunk()?;
        let range = u64::from_be_bytes(*first)..=u64::from_be_bytes(*last);
        (!range.is_empty()).then_some(Self { range, sketch: Sketch::decode(sketch)? })
    }

    /// Compares the node's blocks with those that the directory lists. `first` of the difference has the blocks that only the node
    /// has.
    ///
    /// # Errors
    /// [`TooSmall`] if the sketch has no room for the differences.
    pub fn compare(self, known: impl Iterator<Item = BlockHash>) -> Result<Difference, TooSmall> {
        let mut sketch = Sketch::new(self.sketch.cells());
        known.filter(|hash| self.range.contains(&hash.0)).for_each(|hash| sketch.add(hash));
        self.sketch.compare(&sketch)
    }
}

/// The server's answer to a [`Question`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SyncResponse {
    /// How many blocks the directory knows of the node in the range. If none, all are to be announced.
    pub known: usize,
    /// The estimated number of differences, if the sketch has no room for them. The lists are empty then.
    pub too_many: Option<usize>,
    /// Blocks that the directory does not know of the node.
    pub announce: Vec<BlockHash>,
    /// Blocks that the node no longer has.
    pub withdraw: Vec<BlockId>,
}

/// The server's answers lead to no end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("synchronization with the server did not finish after {MAX_QUESTIONS} requests")]
pub struct Endless;

/// The node's side: ask [`Comparison::question`] and give the answer, until there is none.
#[derive(Debug)]
pub struct Comparison {
    /// The node's blocks, in order.
    hashes: Vec<BlockHash>,
    /// The ranges that are still to be compared, each with its number of cells.
    open: Vec<(RangeInclusive<u64>, usize)>,
    questions: usize,
    /// The blocks to announce that were found so far.
    announce: Vec<BlockHash>,
    withdraw: Vec<BlockId>,
}

impl Comparison {
    /// Begins with all blocks that the node has.
    #[must_use]
    pub fn new(mut hashes: Vec<BlockHash>) -> Self {
        hashes.sort_unstable();
        hashes.dedup();
        let parts = hashes.len() / MAX_BLOCKS + 1;
        let cells = (hashes.len() / parts / BLOCKS_PER_CELL).clamp(Sketch::cells_for(0), ESTIMATE_CELLS);
        let open = split(&(0..=u64::MAX), parts).map(|range| (range, cells)).collect();
        Self { hashes, open, questions: 0, announce: Vec::new(), withdraw: Vec::new() }
    }

    /// The next question. `None` if all is known.
    #[must_use]
    pub fn question(&self) -> Option<Question> {
        let (range, cells) = self.open.last()?;
        let mut sketch = Sketch::new(*cells);
        self.within(range).iter().for_each(|hash| sketch.add(*hash));
        Some(Question { range: range.clone(), sketch })
    }

    /// The node's blocks in a range.
    fn within(&self, range: &RangeInclusive<u64>) -> &[BlockHash] {
        let first = self.hashes.partition_point(|hash| hash.0 < *range.start());
        let behind = self.hashes.partition_point(|hash| hash.0 <= *range.end());
        &self.hashes[first..behind]
    }

    /// Takes the answer to the question.
    ///
    /// # Errors
    /// [`Endless`]. Then the comparison is over.
    pub fn answer(&mut self, answer: SyncResponse) -> Result<(), Endless> {
        let Some((range, cells)) = self.open.pop() else { return Ok(()) };
        self.questions += 1;
        if self.questions > MAX_QUESTIONS {
            self.open.clear();
            return Err(Endless);
        }
        let SyncResponse { known, too_many, announce, withdraw } = answer;
        if known == 0 {
            let unknown = self.within(&range).to_vec();
            self.announce.extend(unknown);
            return Ok(());
        }
        let Some(differences) = too_many else {
            self.announce.extend(announce);
            self.withdraw.extend(withdraw);
            return Ok(());
        };
        // The same size again could fail again.
        let wanted = Sketch::cells_for(differences).max(cells + cells / 2);
        let parts =
            if wanted <= MAX_CELLS { 1 } else { (differences / MAX_DIFFERENCES + 2).min(MAX_QUESTIONS) };
        let cells = if parts == 1 { wanted } else { Sketch::cells_for(differences / parts) };
        self.open.extend(split(&range, parts).map(|range| (range, cells)));
        Ok(())
    }

    /// The blocks to announce, in order, and the blocks to withdraw.
    #[must_use]
    pub fn found(mut self) -> (Vec<BlockHash>, Vec<BlockId>) {
        self.announce.sort_unstable();
        (self.announce, self.withdraw)
    }
}

/// Divides a range into equal parts.
fn split(range: &RangeInclusive<u64>, parts: usize) -> impl Iterator<Item = RangeInclusive<u64>> {
    let (first, len) = (u128::from(*range.start()), u128::from(range.end() - range.start()) + 1);
    let parts = (parts as u128).min(len);
    let at = move |part: u128| first + len * part / parts;
    (0..parts).map(move |part| at(part) as u64..=(at(part + 1) - 1) as u64)
}

#[cfg(test)]
mod tests;
