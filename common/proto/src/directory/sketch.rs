//! A compact summary (sketch) of a set of blocks, used to compute the difference between two sets.
//!
//! The sketch is an invertible Bloom lookup table (Goodrich and Mitzenmacher, 2011). Each block is
//! added to three cells, and each cell stores the sum of its blocks. When one sketch is subtracted
//! from another of the same size, the blocks that are in both sets cancel out. The required size
//! therefore depends on the number of differences, not on the total number of blocks.

use super::BlockHash;

/// Cells that a block is in, each in a third of its own. With three, fewer cells are needed than with any other number.
const CELLS_PER_BLOCK: usize = 3;
/// Bytes of a cell.
const CELL_LEN: usize = 16;
/// Most cells of a sketch: 256 KiB.
pub const MAX_CELLS: usize = 3 * 5_461;
/// A table of many cells can be solved up to 0.818 differences a cell. This leaves room for the error of an estimate.
const CELLS_PER_DIFFERENCE: f64 = 1.4;
/// Cells beyond that, for the chance in small tables.
const SPARE_CELLS: usize = 36;

/// An invertible Bloom lookup table of block hashes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sketch {
    /// The cells. Their number is a multiple of three.
    cells: Vec<Cell>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Cell {
    /// The exclusive or of all hashes.
    hashes: u64,
    /// The exclusive or of the hashes' checks, which tell a single hash from several.
    checks: u32,
    /// The number of hashes.
    count: i32,
}

/// The symmetric difference of two sets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Difference {
    /// The hashes that only the first set has.
    pub first: Vec<BlockHash>,
    /// The hashes that only the second set has.
    pub second: Vec<BlockHash>,
}

/// The sketches have too few cells for their differences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooSmall {
    /// The estimated number of differences.
    pub differences: usize,
}

impl Sketch {
    /// An empty sketch, of at most [`MAX_CELLS`] cells.
    #[must_use]
    pub fn new(cells: usize) -> Self {
        let cells = cells.clamp(CELLS_PER_BLOCK, MAX_CELLS).next_multiple_of(CELLS_PER_BLOCK);
        Self { cells: vec![Cell::default(); cells] }
    }

    /// The cells that this many differences need.
    #[must_use]
    pub fn cells_for(differences: usize) -> usize {
        ((differences as f64 * CELLS_PER_DIFFERENCE) as usize).saturating_add(SPARE_CELLS)
    }

    /// The number of cells.
    #[must_use]
    pub fn cells(&self) -> usize {
        self.cells.len()
    }

    /// Adds a block, which must not be in it yet.
    pub fn add(&mut self, hash: BlockHash) {
        self.change(hash, 1);
    }

    /// Reads the differences to another one of the same size.
    ///
    /// # Errors
    /// [`TooSmall`], also if the sizes differ.
    pub fn compare(mut self, other: &Self) -> Result<Difference, TooSmall> {
        for (cell, other) in self.cells.iter_mut().zip(&other.cells) {
            cell.add(other.hashes, other.checks, other.count.wrapping_neg());
        }
        let too_small = TooSmall { differences: self.estimate() };
        let mut difference = Difference::default();
        let mut open: Vec<usize> = (0..self.cells.len()).collect();
        while let Some(at) = open.pop() {
            let Cell { hashes, checks, count } = self.cells[at];
            let hash = BlockHash(hashes);
            if count.abs() != 1 || checks != check(hash) {
                continue;
            }
            if difference.first.len() + difference.second.len() == self.cells.len() {
                return Err(too_small); // No sketch of a set has so many.
            }
            if count == 1 { &mut difference.first } else { &mut difference.second }.push(hash);
            open.extend(self.change(hash, -count));
        }
        let is_solved = self.cells.len() == other.cells.len() && self.cells.iter().all(Cell::is_empty);
        if is_solved { Ok(difference) } else { Err(too_small) }
    }

    /// Adds a block `count` times to its cells, and returns their indices.
    fn change(&mut self, hash: BlockHash, count: i32) -> [usize; CELLS_PER_BLOCK] {
        let third = self.cells.len() / CELLS_PER_BLOCK;
        let places = std::array::from_fn(|place| {
            let within = (u128::from(mix(hash, place as u64)) * third as u128) >> 64;
            place * third + within as usize
        });
        places.iter().for_each(|at| self.cells[*at].add(hash.0, check(hash), count));
        places
    }

    /// Estimates the number of blocks in a difference. Each adds one to the variance of the counts in each third.
    fn estimate(&self) -> usize {
        let counts = || self.cells.iter().map(|cell| f64::from(cell.count));
        let mean = counts().sum::<f64>() / self.cells.len() as f64;
        (counts().map(|count| (count - mean).powi(2)).sum::<f64>() / CELLS_PER_BLOCK as f64) as usize
    }

    /// The cells one after the other, each with its hashes, checks and count; all big-endian.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let cells = self.cells.iter().flat_map(|cell| {
            let cell = (u128::from(cell.hashes) << 64)
                | (u128::from(cell.checks) << 32)
                | u128::from(cell.count as u32);
            cell.to_be_bytes()
        });
        cells.collect()
    }

    /// The reverse of [`Sketch::encode`]. `None` if no sketch has such bytes.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (cells, rest) = bytes.as_chunks::<CELL_LEN>();
        let is_sketch = rest.is_empty()
            && (CELLS_PER_BLOCK..=MAX_CELLS).contains(&cells.len())
            && cells.len().is_multiple_of(CELLS_PER_BLOCK);
        let cell = |bytes: &[u8; CELL_LEN]| {
            let cell = u128::from_be_bytes(*bytes);
            Cell { hashes: (cell >> 64) as u64, checks: (cell >> 32) as u32, count: cell as i32 }
        };
        is_sketch.then(|| Self { cells: cells.iter().map(cell).collect() })
    }
}

impl Cell {
    fn add(&mut self, hashes: u64, checks: u32, count: i32) {
        self.hashes ^= hashes;
        self.checks ^= checks;
        self.count = self.count.wrapping_add(count);
    }

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A number from a hash, another one for each purpose: the finaliser of SplitMix64. It is not linear, so that the exclusive or of several
/// hashes does not have that of their checks.
fn mix(BlockHash(hash): BlockHash, purpose: u64) -> u64 {
    let mut mixed = hash.wrapping_add((purpose + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

fn check(hash: BlockHash) -> u32 {
    mix(hash, CELLS_PER_BLOCK as u64) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes that look random, another range of them for each seed.
    fn hashes(seed: u64, count: usize) -> impl Iterator<Item = BlockHash> {
        (0..count as u64).map(move |number| BlockHash(mix(BlockHash((seed << 32) | number), 9)))
    }

    fn sketch(cells: usize, hashes: impl Iterator<Item = BlockHash>) -> Sketch {
        let mut sketch = Sketch::new(cells);
        hashes.for_each(|hash| sketch.add(hash));
        sketch
    }

    /// The constants are right: at most one in twenty sketches of the right size fails.
    #[test]
    fn a_sketch_of_the_right_size_is_solved() {
        for (differences, attempts) in [(0, 10), (1, 500), (10, 2_000), (100, 1_000), (5_000, 20)] {
            let cells = Sketch::cells_for(differences);
            let fails = |seed: &u64| {
                let first = hashes(2 * seed, differences / 2);
                let second = hashes(2 * seed + 1, differences.div_ceil(2));
                sketch(cells, first).compare(&sketch(cells, second)).is_err()
            };
            let failures = (0..attempts).filter(fails).count();
            assert!(failures * 20 <= attempts as usize, "{differences}: {failures} of {attempts} failed");
        }
    }

    #[test]
    fn a_small_sketch_tells_how_many_differences_there_are() {
        for (first, second) in [(2_000, 2_000), (4_000, 0), (50_000, 150_000)] {
            let difference = sketch(2_048, hashes(1, first)).compare(&sketch(2_048, hashes(2, second)));
            let TooSmall { differences } = difference.expect_err("there are too many");
            let ratio = differences as f64 / (first + second) as f64;
            assert!((0.88..1.12).contains(&ratio), "{first} and {second}: {differences}");
        }
    }

    /// The sender of a sketch may have made it up.
    #[test]
    fn decoding_of_a_forged_sketch_terminates() {
        let cell = |hash: BlockHash| Cell { hashes: hash.0, checks: check(hash), count: 1 };
        let made_up = Sketch { cells: hashes(1, 300).map(cell).collect() };
        assert!(made_up.clone().compare(&Sketch::new(300)).is_err());
        assert!(made_up.compare(&Sketch::new(30)).is_err());
        for len in [0, 16, 47, 64, (MAX_CELLS + 3) * CELL_LEN] {
            assert_eq!(Sketch::decode(&vec![0; len]), None, "{len} bytes");
        }
    }
}
