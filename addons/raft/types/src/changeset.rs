//! The rows that a transaction has changed: the content of a log entry.
//!
//! These types are sent and stored in postcard's format, so the order of their fields and variants must not change.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The changed rows of one transaction, by table.
pub type Changeset = Vec<TableChanges>;

/// The changed rows of one table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableChanges {
    /// The table's name.
    pub table: String,
    /// The names of the values in each of `rows`.
    pub columns: Vec<String>,
    /// The inserted and updated rows, with their new content.
    pub rows: Vec<Vec<Value>>,
    /// The primary keys of the deleted rows.
    pub gone: Vec<Vec<Value>>,
}

/// A value as SQLite stores it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Value {
    /// `NULL`.
    Null,
    /// An `INTEGER`.
    Integer(i64),
    /// A `REAL`.
    Real(f64),
    /// A `TEXT`.
    Text(String),
    /// A `BLOB`.
    Blob(Bytes),
}
