//! Runs the statements of commands, scripts and people, and prints what comes of them.

use std::io::{self, Write};

use server::{Diagnostic, Event, Local, script};

use super::input::{Input, Item};
use super::table::Style;
use crate::complain;

pub struct Shell<W: Write> {
    pub database: Local,
    pub style: Style,
    pub stops_on_error: bool,
    pub output: W,
}

impl<W: Write> Shell<W> {
    /// Runs the statements of the input one by one. Returns false if one has failed, except on a terminal.
    pub fn script(&mut self, input: &mut Input) -> anyhow::Result<bool> {
        if input.is_terminal() {
            let version = env!("CARGO_PKG_VERSION");
            writeln!(self.output, "Orrery {version}: end each statement with a semicolon, and leave with \\q")?;
        }
        let mut has_failed = false;
        loop {
            self.output.flush()?;
            let succeeded = match input.item(self.database.in_transaction())? {
                Some(Item::Statement(sql)) => self.query(&sql, input)?,
                Some(Item::Backslash(line)) if line != "\\q" && line != "\\quit" => self.backslash(&line, input)?,
                _ => return Ok(!has_failed),
            };
            if !succeeded && !input.is_terminal() {
                if self.stops_on_error {
                    return Ok(false);
                }
                has_failed = true;
            }
        }
    }

    /// Runs a command of psql. Returns whether it is known.
    fn backslash(&mut self, line: &str, input: &Input) -> io::Result<bool> {
        match line.to_ascii_lowercase().split_whitespace().collect::<Vec<_>>()[..] {
            // Dumps use them to forbid commands that this shell does not have.
            ["\\restrict" | "\\unrestrict", _] => {}
            ["\\set", "on_error_stop"] | ["\\set", "on_error_stop", "on" | "true" | "yes" | "1"] => {
                self.stops_on_error = true;
            }
            ["\\unset", "on_error_stop"] | ["\\set", "on_error_stop", "off" | "false" | "no" | "0"] => {
                self.stops_on_error = false;
            }
            _ => {
                let hint = "HINT:  use psql with `orrery serve`";
                self.complain(input, &format!("ERROR:  the command {line} is not supported\n{hint}"))?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Runs the statements of one text, up to the first one that fails. They are one transaction, unless they begin or
    /// end one themselves. Returns whether all have succeeded.
    pub fn query(&mut self, sql: &[u8], input: &mut Input) -> anyhow::Result<bool> {
        self.database.query(sql)?;
        let sql = String::from_utf8_lossy(sql);
        let (mut columns, mut rows) = (None, Vec::new());
        let (mut succeeded, mut has_read, mut copies_out) = (true, false, false);
        while let Some(event) = self.database.event()? {
            succeeded &= !matches!(event, Event::Error(_));
            match event {
                Event::Columns(described) => columns = Some(described),
                Event::Row(row) => rows.push(row.into_iter().map(Option::unwrap_or_default).collect()),
                Event::Complete(tag) => {
                    if let Some(columns) = &columns {
                        self.style.print(columns, &std::mem::take(&mut rows), &mut self.output)?;
                    }
                    let has_rows = columns.take().is_some() || std::mem::take(&mut copies_out);
                    if !has_rows || ["INSERT", "UPDATE", "DELETE"].iter().any(|write| tag.starts_with(write)) {
                        writeln!(self.output, "{tag}")?;
                    }
                }
                Event::Notice(diagnostic) | Event::Error(diagnostic) => {
                    self.complain(input, &describe(&diagnostic, &sql))?;
                }
                Event::CopyIn { is_binary } => {
                    while let Some(line) = input.data(is_binary)? {
                        self.database.copy(&line)?;
                    }
                    self.database.end_copy()?;
                    has_read = true;
                }
                Event::CopyOut => copies_out = true,
                Event::Data(data) => self.output.write_all(&data)?,
            }
        }
        // The data of a COPY that was refused must not run as statements.
        if !has_read && input.is_script() && script::takes_data(&sql) {
            while input.data(false)?.is_some() {}
        }
        Ok(succeeded)
    }

    fn complain(&mut self, input: &Input, message: &str) -> io::Result<()> {
        // What came before the message stands before it, also on a terminal.
        self.output.flush()?;
        complain(&(input.place() + message));
        Ok(())
    }
}

/// An error or a notice as psql shows it, with the line of the statement that has caused it.
fn describe(Diagnostic { severity, message, hint, detail, context, character }: &Diagnostic, sql: &str) -> String {
    let mut lines = vec![format!("{severity}:  {message}")];
    if let Some(character) = character {
        let before = sql.chars().take(character.saturating_sub(1));
        let (line, column) =
            before.fold((0, 0), |(line, column), c| if c == '\n' { (line + 1, 0) } else { (line, column + 1) });
        let start = format!("LINE {}: ", line + 1);
        let indent = " ".repeat(start.len() + column);
        lines.push(start + sql.lines().nth(line).unwrap_or_default());
        lines.push(indent + "^");
    }
    for (label, text) in [("DETAIL", detail), ("HINT", hint), ("CONTEXT", context)] {
        lines.extend(text.as_ref().map(|text| format!("{label}:  {text}")));
    }
    lines.join("\n")
}
