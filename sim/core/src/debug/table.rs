//! Rows of texts, and how they are printed with aligned columns.

use serde::Serialize;
use unicode_width::UnicodeWidthStr as _;

#[derive(Default, Serialize)]
pub struct Table {
    pub columns: Vec<String>,
    /// `None` is NULL.
    pub rows: Vec<Vec<Option<String>>>,
    /// The tag of a query, like `SELECT 1`.
    pub tag: String,
}

pub(super) fn text(Table { columns, rows, .. }: &Table) -> String {
    let cell = |value: &Option<String>| value.as_deref().unwrap_or("NULL").replace(char::is_control, " ");
    let mut lines: Vec<Vec<String>> = rows.iter().map(|row| row.iter().map(cell).collect()).collect();
    lines.insert(0, columns.clone());
    let widths: Vec<usize> =
        (0..columns.len()).map(|at| lines.iter().map(|line| line[at].width()).max().unwrap_or(0)).collect();
    lines.insert(1, widths.iter().map(|width| "-".repeat(*width)).collect());
    let aligned = |line: &Vec<String>| {
        let cells = line.iter().zip(&widths).map(|(cell, width)| cell.clone() + &" ".repeat(width - cell.width()));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    };
    lines.iter().map(aligned).chain(rows.is_empty().then(|| "(no rows)\n".to_owned())).collect()
}
