//! Runs the statements of commands, scripts and people, and prints what comes of them.

use std::io::{self, Write};
use std::time::Instant;

use server::{Diagnostic, Event, script};

use super::Database;
use super::describe::{self, Description};
use super::input::{Input, Item};
use super::table::Style;
use crate::complain;

const HELP: &str = r"\d                  list the tables, views and sequences
\d NAME             describe a table, view, sequence or index
\dt                 list the tables
\timing [on|off]    show how long each statement takes
\set ON_ERROR_STOP  end a script at its first error
\?                  show this help
\q                  leave";

pub struct Shell<W: Write> {
    pub database: Box<dyn Database>,
    pub style: Style,
    pub stops_on_error: bool,
    pub shows_time: bool,
    pub output: W,
}

impl<W: Write> Shell<W> {
    /// Runs the statements of the input one by one. Returns false if one has failed, except on a terminal.
    pub fn script(&mut self, input: &mut Input) -> anyhow::Result<bool> {
        if input.is_terminal() {
            let version = env!("CARGO_PKG_VERSION");
            writeln!(
                self.output,
                "Orrery {version}: end each statement with a semicolon; \\? shows help, and \\q leaves"
            )?;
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

    /// Runs statements, or one command of psql. Returns whether it has succeeded.
    pub fn command(&mut self, text: &str, input: &mut Input) -> anyhow::Result<bool> {
        match text.trim() {
            line if line.starts_with('\\') => self.backslash(line, input),
            _ => self.query(text.as_bytes(), input),
        }
    }

    /// Runs a command of psql. Returns whether it has succeeded.
    fn backslash(&mut self, line: &str, input: &Input) -> anyhow::Result<bool> {
        // People end these as they end statements.
        let line = line.trim_end_matches(';');
        match line.to_ascii_lowercase().split_whitespace().collect::<Vec<_>>()[..] {
            ["\\?"] => writeln!(self.output, "{HELP}")?,
            ["\\d"] => return self.describe(|database| describe::list(database, describe::RELATIONS), input),
            // To psql, \dT is another command.
            _ if line == "\\dt" => return self.describe(|database| describe::list(database, describe::TABLES), input),
            ["\\d", ..] => return self.describe(|database| describe::relation(database, line[2..].trim()), input),
            ["\\timing"] => self.show_time(!self.shows_time)?,
            ["\\timing", value @ ("on" | "off")] => self.show_time(value == "on")?,
            // Dumps use them to forbid commands that this shell does not have.
            ["\\restrict" | "\\unrestrict", _] => {}
            ["\\set", "on_error_stop"] | ["\\set", "on_error_stop", "on" | "true" | "yes" | "1"] => {
                self.stops_on_error = true;
            }
            ["\\unset", "on_error_stop"] | ["\\set", "on_error_stop", "off" | "false" | "no" | "0"] => {
                self.stops_on_error = false;
            }
            _ => {
                let hint = "HINT:  \\? lists the commands; psql has more";
                self.complain(input, &format!("ERROR:  the command {line} is not supported\n{hint}"))?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn show_time(&mut self, shows_time: bool) -> io::Result<()> {
        self.shows_time = shows_time;
        writeln!(self.output, "Timing is {}.", if shows_time { "on" } else { "off" })
    }

    fn describe(
        &mut self,
        read: impl FnOnce(&mut dyn Database) -> Result<Description, describe::Error>,
        input: &Input,
    ) -> anyhow::Result<bool> {
        match read(&mut *self.database) {
            Ok(description) => Ok(self.style.describe(&description, &mut self.output).map(|()| true)?),
            Err(describe::Error::Lost(error)) => Err(error),
            Err(error) => Ok(self.complain(input, &format!("ERROR:  {error}")).map(|()| false)?),
        }
    }

    /// Runs the statements of one text, up to the first one that fails. They are one transaction, unless they begin or
    /// end one themselves. Returns whether all have succeeded.
    fn query(&mut self, sql: &[u8], input: &mut Input) -> anyhow::Result<bool> {
        let start = Instant::now();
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
        if self.shows_time {
            writeln!(self.output, "Time: {:.3} ms", start.elapsed().as_secs_f64() * 1e3)?;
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
