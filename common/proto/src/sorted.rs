//! An ordered map and set that compile to much less code than those of the standard library.
//!
//! Each `BTreeMap` with new key or value types adds about 13 KiB to a binary, and a node has dozens
//! of tables. These types iterate in the same order, and their methods behave like those of
//! `BTreeMap` and `BTreeSet`. Public interfaces and messages should use the standard types.

mod map;
mod set;

pub use self::map::SortedMap;
pub use self::set::SortedSet;
