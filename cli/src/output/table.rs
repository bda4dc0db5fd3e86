//! Formats tables for terminal output.

use std::fmt;
use std::iter::once;

use meetpoint_proto::shown::printable;

/// Rows below a header. Each column is as wide as its widest cell.
pub(crate) struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn new(head: &[&str]) -> Self {
        Self { rows: vec![head.iter().map(|&cell| cell.to_owned()).collect()] }
    }

    pub(crate) fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.rows.push(cells.into_iter().map(|cell| clean(&cell)).collect());
    }

    /// Adds a column to the rows so far, unless it has no value.
    pub(crate) fn optional_column(&mut self, head: &str, cells: impl Iterator<Item = Option<String>>) {
        let cells: Vec<_> = cells.collect();
        if cells.iter().all(Option::is_none) {
            return;
        }
        let mut column = once(Some(head.to_owned())).chain(cells);
        for row in &mut self.rows {
            row.push(clean(column.next().flatten().as_deref().unwrap_or("-")));
        }
    }
}

/// A list of labels and values, with the values aligned in one column.
#[derive(Default)]
pub(crate) struct LabeledList {
    rows: Vec<(&'static str, String)>,
}

impl LabeledList {
    /// Adds one line for each value. Only the first line shows the label.
    pub(crate) fn add(&mut self, label: &'static str, values: impl IntoIterator<Item = String>) {
        for (index, value) in values.into_iter().enumerate() {
            self.rows.push((if index == 0 { label } else { "" }, clean(&value)));
        }
    }
}

impl fmt::Display for LabeledList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.rows.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
        self.rows.iter().try_for_each(|(label, value)| writeln!(f, "{label:<width$}  {value}"))
    }
}

/// The cells come from a server, and could otherwise manipulate the terminal or reverse a line.
fn clean(cell: &str) -> String {
    printable(cell)
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = self.rows.first().map_or(0, Vec::len);
        let width =
            |column: usize| self.rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        let widths: Vec<usize> = (0..columns).map(width).collect();
        for row in &self.rows {
            let cells: Vec<String> =
                row.iter().zip(&widths).map(|(cell, &width)| format!("{cell:<width$}")).collect();
            writeln!(f, "{}", cells.join("  ").trim_end())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Table;

    #[test]
    fn a_cell_cannot_reverse_its_line() {
        let mut table = Table::new(&["OWNER"]);
        table.row(["a\u{202E}b".to_owned()]);
        assert_eq!(table.to_string(), "OWNER\na\u{FFFD}b\n");
    }

    #[test]
    fn columns_line_up() {
        let mut table = Table::new(&["A", "LONG"]);
        table.row(["wide cell".to_owned(), "\u{1b}x".to_owned()]);
        assert_eq!(table.to_string(), "A          LONG\nwide cell  \u{FFFD}x\n");
    }
}
