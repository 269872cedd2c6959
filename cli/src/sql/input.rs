//! Splits the lines of a script or a terminal into statements, backslash commands and the data of COPY.
//!
//! Lines stay bytes, because a script can change its encoding.

use std::io::BufRead;

use anyhow::Context;
use rustyline::DefaultEditor;
use rustyline::error::ReadlineError;
use server::script::{self, Scanner};

pub struct Input {
    source: Source,
    /// The name of a script, for errors.
    name: Option<String>,
    lines: usize,
    /// What was read of the next statements.
    pending: Vec<u8>,
    scanner: Scanner,
}

enum Source {
    Reader(Box<dyn BufRead>),
    Terminal(Box<DefaultEditor>),
}

pub enum Item {
    Statement(Vec<u8>),
    /// A line that begins with a backslash.
    Backslash(String),
}

impl Input {
    pub fn new(reader: impl BufRead + 'static, name: Option<String>) -> Self {
        Self::of(Source::Reader(Box::new(reader)), name)
    }

    /// Asks a person for statements. Ctrl-C drops the present one, and Ctrl-D ends.
    pub fn terminal() -> anyhow::Result<Self> {
        Ok(Self::of(Source::Terminal(Box::new(DefaultEditor::new()?)), None))
    }

    fn of(source: Source, name: Option<String>) -> Self {
        Self { source, name, lines: 0, pending: Vec::new(), scanner: Scanner::default() }
    }

    pub fn is_terminal(&self) -> bool {
        matches!(self.source, Source::Terminal(_))
    }

    pub fn is_script(&self) -> bool {
        self.name.is_some()
    }

    /// What stands in front of a message about the last line.
    pub fn place(&self) -> String {
        self.name.as_ref().map_or(String::new(), |name| format!("{name}:{}: ", self.lines))
    }

    /// Returns `None` at the end of the input.
    pub fn item(&mut self, in_transaction: bool) -> anyhow::Result<Option<Item>> {
        loop {
            if let Some(end) = self.scanner.end(&self.pending) {
                return Ok(Some(self.take(end)));
            }
            let begins = script::is_empty(&self.pending);
            if begins {
                self.take(self.pending.len());
            }
            let prompt = format!("orrery{}{}> ", if begins { '=' } else { '-' }, if in_transaction { "*" } else { "" });
            let Some(line) = self.line(&prompt)? else {
                // The last statement of a script needs no semicolon.
                return Ok((!begins && !self.is_terminal()).then(|| self.take(self.pending.len())));
            };
            let line = line.strip_prefix("\u{feff}".as_bytes()).filter(|_| self.lines == 1).unwrap_or(&line);
            match line.trim_ascii() {
                b"exit" | b"quit" if begins && self.is_terminal() => return Ok(None),
                line @ [b'\\', ..] if begins => return Ok(Some(Item::Backslash(String::from_utf8_lossy(line).into()))),
                _ => self.pending.extend(line),
            }
        }
    }

    fn take(&mut self, length: usize) -> Item {
        self.scanner = Scanner::default();
        Item::Statement(self.pending.drain(..length).as_slice().trim_ascii().to_vec())
    }

    /// The next line of the data of COPY. Binary data ends with the input, and other data also with `\.`.
    pub fn data(&mut self, is_binary: bool) -> anyhow::Result<Option<Vec<u8>>> {
        Ok(self.line(">> ")?.filter(|line| is_binary || !matches!(&line[..], b"\\." | b"\\.\n" | b"\\.\r\n")))
    }

    fn line(&mut self, prompt: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        match &mut self.source {
            Source::Reader(reader) => {
                let name = self.name.as_deref().unwrap_or("the input");
                if reader.read_until(b'\n', &mut line).with_context(|| format!("cannot read {name}"))? == 0 {
                    return Ok(None);
                }
            }
            Source::Terminal(editor) => match editor.readline(prompt) {
                Ok(text) => {
                    editor.add_history_entry(&text)?;
                    line = (text + "\n").into_bytes();
                }
                Err(ReadlineError::Interrupted) => _ = self.take(self.pending.len()),
                Err(ReadlineError::Eof) => return Ok(None),
                Err(error) => return Err(error.into()),
            },
        }
        self.lines += 1;
        Ok(Some(line))
    }
}
