//! The events that every Jepsen run logs in `history.txt` and `jepsen.log`, as in `0 :invoke :write 1`. The parts are
//! separated by tabs. In `jepsen.log` they follow `jepsen.util:`.
//!
//! All other lines are ignored: actions of the nemesis, other messages, and errors that continue on the next line.

use std::borrow::Cow;

use clojure_reader::edn::Edn;

use super::Events;
use crate::formats::edn::{self, Cursor};
use crate::formats::{ReadOptions, Reading};
use crate::history::HistoryError;

pub(in crate::formats) fn is_event(line: &str) -> bool {
    event_part(line).is_some()
}

/// The line from the process number on; `None` if the line is no event of a client.
fn event_part(line: &str) -> Option<&str> {
    let event = match line.split_once("jepsen.util") {
        Some((_, event)) => event.strip_prefix(':').unwrap_or(event),
        None => line,
    };
    let event = event.trim_start();
    let (process, rest) = event.split_once(|sign: char| sign.is_ascii_whitespace())?;
    let is_client = process.bytes().all(|byte| byte.is_ascii_digit());
    (is_client && rest.trim_start().starts_with(':')).then_some(event)
}

pub(in crate::formats) fn read(text: &str, options: ReadOptions) -> Result<Reading, HistoryError> {
    let mut events = Events::default();
    for (at, line) in text.lines().enumerate() {
        if let Some(part) = event_part(line) {
            let line = at + 1;
            let event = match edn::plain(part).map_err(|error| HistoryError { line, ..error })? {
                Cow::Borrowed(part) => event(part, line)?,
                Cow::Owned(part) => event(&part, line)?.into_owned(),
            };
            events.add(event, line)?;
        }
    }
    events.reading(options)
}

/// The first four parts of a line as a map. An error message may follow them and is ignored.
fn event(part: &str, line: usize) -> Result<Edn<'_>, HistoryError> {
    let mut cursor = Cursor::new(part, line);
    let fields = ["process", "type", "f", "value"].into_iter();
    fields.map(|name| Ok((Edn::key(name), cursor.form()?))).collect::<Result<_, _>>().map(Edn::Map)
}
