//! Pagination for list queries.

/// The largest page: about 200 KB of JSON.
pub(crate) const MAX_LIMIT: u32 = 500;

/// A page of a list.
#[derive(Debug, Clone)]
pub(crate) struct Page<T> {
    pub(crate) items: Vec<T>,
    /// The cursor after which the next page begins; `None` on the last one.
    pub(crate) next: Option<String>,
}

impl<T> Page<T> {
    /// The first `limit` of `rows`, which hold one more than that if there is another page.
    pub(crate) fn of(mut rows: Vec<T>, limit: u32, cursor: impl Fn(&T) -> String) -> Self {
        let has_more = rows.len() > limit as usize;
        rows.truncate(limit as usize);
        let next = rows.last().filter(|_| has_more).map(cursor);
        Self { items: rows, next }
    }
}
