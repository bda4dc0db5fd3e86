//! Handles registry rows that cannot be parsed.
//!
//! Such a row can result from a manual edit of the database, a disk fault, or a value written by a
//! newer Meetpoint version. Operations that need the row fail, list queries skip it, and everything
//! else keeps working. Each occurrence is logged with the affected row and instructions for the
//! operator.

use std::fmt;

use data_encoding::HEXLOWER;
use tracing::error;

use super::StoreError;
use crate::config::data_dir::files::REGISTRY;
use crate::util::page::Page;

/// A column, as `table.column`, whose value does not parse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unparsed(pub(crate) &'static str);

/// A row that does not parse.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Damaged {
    column: &'static str,
    /// The condition that finds the row.
    row: String,
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { column, row } = self;
        let table = column.split('.').next().unwrap_or_default();
        write!(
            f,
            "invalid value in {column} where {row}; restore a backup, or stop the server, copy its data \
             directory to a safe place, and fix or delete this row in {table} (sqlite3 {REGISTRY} \"DELETE \
             FROM {table} WHERE {row}\")"
        )
    }
}

impl Unparsed {
    /// Makes the error for the row that the SQL condition `row` finds.
    pub(super) fn in_row(self, row: String) -> StoreError {
        StoreError::Damaged(Damaged { column: self.0, row })
    }
}

/// The condition on a column of bytes.
pub(super) fn with_id(column: &str, id: &[u8]) -> String {
    format!("{column} = x'{}'", HEXLOWER.encode(id))
}

/// The condition on a column of text.
pub(super) fn with_name(column: &str, name: &str) -> String {
    format!("{column} = '{}'", name.replace('\'', "''"))
}

/// The rows that parse. The others are named in the log and left out.
pub(super) fn parse_rows<R, T>(rows: Vec<R>, condition: impl Fn(&R) -> String) -> Vec<T>
where
    T: TryFrom<R, Error = Unparsed>,
{
    let parse = |row: R| {
        let found = condition(&row);
        let parsed = T::try_from(row).map_err(|unparsed| unparsed.in_row(found));
        parsed.inspect_err(|error| error!(%error, "skipping corrupt row in the registry")).ok()
    };
    rows.into_iter().filter_map(parse).collect()
}

/// The rows of a page that parse; the others are logged.
pub(super) fn parse_page<R, T>(page: Page<R>, condition: impl Fn(&R) -> String) -> Page<T>
where
    T: TryFrom<R, Error = Unparsed>,
{
    Page { items: parse_rows(page.items, condition), next: page.next }
}
