//! Joins the images of a crowd of nodes into one, in which each row has its last content.
//!
//! Applied one by one, they would write the same pages of the file again and again, and a row once more if its class is measured.

use std::collections::BTreeMap;

use super::{Apply, Image, TableImage, key_of};

/// The tables that joins and classes change, in the order in which they are written: triggers of `nodes` write to the last one. Nothing on a
/// server that does not lead reads them.
const TABLES: [&str; 3] = ["join_tokens", "nodes", "node_counts"];
/// The most rows in one image.
const MAX_ROWS: usize = 4_096;

/// Consecutive images that only add and update rows of these tables.
#[derive(Debug, Default)]
pub(crate) struct JoinedImages {
    image: Image,
    /// The index of each row in its part, by table and serialised key.
    places: BTreeMap<(&'static str, Vec<u8>), usize>,
}

impl JoinedImages {
    pub(crate) const fn image(&self) -> &Image {
        &self.image
    }

    /// Adds a later image, unless it has to be applied on its own.
    pub(crate) fn add(&mut self, apply: &Apply, later: &Image) -> bool {
        let fits = |part: &TableImage| {
            let is_alike = |known: &TableImage| known.table != part.table || known.columns == part.columns;
            let name = TABLES.into_iter().find(|name| *name == part.table)?;
            (part.gone.is_empty() && self.image.iter().all(is_alike))
                .then_some((name, apply.table(part).ok()?))
        };
        let tables = later.iter().map(fits).collect::<Option<Vec<_>>>();
        let Some(tables) = tables.filter(|_| self.places.len() < MAX_ROWS) else { return false };
        for (part, (name, table)) in later.iter().zip(tables) {
            let at = self.part_for(part);
            let rows = &mut self.image[at].rows;
            for row in &part.rows {
                let key = postcard::to_allocvec(&key_of(part, table, row)).expect("values are serialised");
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
    fn part_for(&mut self, part: &TableImage) -> usize {
        let rank = |part: &TableImage| TABLES.iter().position(|name| *name == part.table);
        self.image.binary_search_by_key(&rank(part), rank).unwrap_or_else(|at| {
            let (table, columns) = (part.table.clone(), part.columns.clone());
            self.image.insert(at, TableImage { table, columns, rows: Vec::new(), gone: Vec::new() });
            at
        })
    }
}
