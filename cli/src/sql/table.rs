//! Prints results as psql does.

use std::io::{self, Write};

use engine::sql::types::{Column, DataType};
use unicode_width::UnicodeWidthStr;

use super::describe::Description;

#[derive(Clone, Copy)]
pub struct Style {
    pub aligned: bool,
    /// Without the names of columns and the number of rows.
    pub rows_only: bool,
}

impl Style {
    pub fn print(self, columns: &[Column], rows: &[Vec<String>], output: &mut impl Write) -> io::Result<()> {
        self.print_between(None, columns, rows, None, output)
    }

    pub fn describe(self, description: &Description, output: &mut impl Write) -> io::Result<()> {
        let Description { title, columns, rows, footer } = description;
        let columns: Vec<_> = columns.iter().map(|&name| Column { name: name.into(), datatype: None }).collect();
        self.print_between(Some(title), &columns, rows, footer.as_deref(), output)
    }

    fn print_between(
        self,
        title: Option<&str>,
        columns: &[Column],
        rows: &[Vec<String>],
        footer: Option<&[String]>,
        output: &mut impl Write,
    ) -> io::Result<()> {
        let names: Vec<String> = columns.iter().map(|column| column.name.clone()).collect();
        let title = title.filter(|_| !self.rows_only);
        if self.aligned {
            self.print_aligned(title, &names, columns, rows, output)?;
        } else {
            if let Some(title) = title {
                writeln!(output, "{title}")?;
            }
            let names = (!self.rows_only).then_some(&names);
            for row in names.into_iter().chain(rows) {
                writeln!(output, "{}", row.join("|"))?;
            }
        }
        match footer {
            _ if self.rows_only => {}
            Some(lines) => lines.iter().try_for_each(|line| writeln!(output, "{line}"))?,
            None => writeln!(output, "({} row{})", rows.len(), if rows.len() == 1 { "" } else { "s" })?,
        }
        if self.aligned { writeln!(output) } else { Ok(()) }
    }

    fn print_aligned(
        self,
        title: Option<&str>,
        names: &[String],
        columns: &[Column],
        rows: &[Vec<String>],
        output: &mut impl Write,
    ) -> io::Result<()> {
        // The names count even if they are not shown.
        let mut widths: Vec<usize> = names.iter().map(|name| width(name)).collect();
        for row in rows {
            for (width, value) in widths.iter_mut().zip(row) {
                *width = value.split('\n').map(self::width).fold(*width, usize::max);
            }
        }
        if let Some(title) = title {
            let all = widths.iter().map(|width| width + 3).sum::<usize>();
            writeln!(output, "{}{title}", " ".repeat(all.saturating_sub(1 + width(title)) / 2))?;
        }
        if !self.rows_only {
            let centered = names.iter().zip(&widths).map(|(name, all)| {
                let free = all - width(name);
                format!(" {}{name}{} ", " ".repeat(free / 2), " ".repeat(free.div_ceil(2)))
            });
            writeln!(output, "{}", centered.collect::<Vec<_>>().join("|"))?;
            let lines: Vec<String> = widths.iter().map(|width| "-".repeat(width + 2)).collect();
            writeln!(output, "{}", lines.join("+"))?;
        }
        for row in rows {
            print_row(row, columns, &widths, output)?;
        }
        Ok(())
    }
}

/// Prints a row, which has several lines if a value has. A plus sign stands where a value continues.
fn print_row(row: &[String], columns: &[Column], widths: &[usize], output: &mut impl Write) -> io::Result<()> {
    let mut cells: Vec<_> = row.iter().map(|value| value.split('\n').peekable()).collect();
    let last = cells.len().saturating_sub(1);
    loop {
        for (position, cell) in cells.iter_mut().enumerate() {
            let (line, continues, last) = (cell.next(), cell.peek().is_some(), position == last);
            let is_number = columns[position].datatype.is_some_and(DataType::is_number);
            let space = " ".repeat(widths[position] - line.map_or(0, width));
            match line {
                // Nothing follows, so there is nothing to align.
                None if last => write!(output, " ")?,
                Some(line) if last && !continues && !is_number => write!(output, " {line}")?,
                Some(line) if is_number => write!(output, " {space}{line}")?,
                line => write!(output, " {}{space}", line.unwrap_or_default())?,
            }
            write!(
                output,
                "{}{}",
                if continues {
                    "+"
                } else if last {
                    ""
                } else {
                    " "
                },
                if last { "" } else { "|" }
            )?;
        }
        writeln!(output)?;
        if cells.iter_mut().all(|cell| cell.peek().is_none()) {
            return Ok(());
        }
    }
}

fn width(text: &str) -> usize {
    UnicodeWidthStr::width(text)
}
