//! Merges the changesets from a burst of joins into a single changeset that contains only the final
//! version of each row.
//!
//! Applying the changesets individually would rewrite the same database pages many times. It would
//! also write each node's row twice: once for the join, and again when its network class is
//! determined.

use std::collections::BTreeMap;

use super::{Apply, Changeset, TableChanges, key_of};

/// The tables that joins and classes change, in the order in which they are written: triggers of `nodes` write to the last one. Nothing on a
/// server that does not lead reads them.
const TABLES: [&str; 3] = ["join_tokens", "nodes", "node_counts"];
/// The most rows in one changeset.
const MAX_ROWS: usize = 4_096;

/// Consecutive changesets that only add and update rows of these tables.
#[derive(Debug, Default)]
pub(crate) struct JoinedChangesets {
    changeset: Changeset,
    /// The index of each row in its part, by table and serialised key.
    places: BTreeMap<(&'static str, Vec<u8>), usize>,
}

impl JoinedChangesets {
    pub(crate) const fn changeset(&self) -> &Changeset {
        &self.changeset
    }

    /// Adds a later changeset, unless it has to be applied on its own.
    pub(crate) fn add(&mut self, apply: &Apply, later: &Changeset) -> bool {
        let fits = |part: &TableChanges| {
            let is_alike = |known: &TableChanges| known.table != part.table || known.columns == part.columns;
            let name = TABLES.into_iter().find(|name| *name == part.table)?;
            (part.gone.is_empty() && self.changeset.iter().all(is_alike))
                .then_some((name, apply.table(part).ok()?))
        };
        let tables = later.iter().map(fits).collect::<Option<Vec<_>>>();
        let Some(tables) = tables.filter(|_| self.places.len() < MAX_ROWS) else { return false };
        for (part, (name, table)) in later.iter().zip(tables) {
            let at = self.part_for(part);
            let rows = &mut self.changeset[at].rows;
            for row in &part.rows {
                let key = postcard::to_vec(&key_of(part, table, row)).expect("values always serialize");
                let place = *self.places.entry((name, key)).or_insert(rows.len());
                match rows.get_mut(place) {
                    Some(earlier) => earlier.clone_from(row),
                    None => rows.push(row.clone()),
                }
            }
        }
        true
    }

    /// The index of the part with the same table, which is added if it is missing.
    fn part_for(&mut self, part: &TableChanges) -> usize {
        let rank = |part: &TableChanges| TABLES.iter().position(|name| *name == part.table);
        self.changeset.binary_search_by_key(&rank(part), rank).unwrap_or_else(|at| {
            let (table, columns) = (part.table.clone(), part.columns.clone());
            self.changeset.insert(at, TableChanges { table, columns, rows: Vec::new(), gone: Vec::new() });
            at
        })
    }
}
