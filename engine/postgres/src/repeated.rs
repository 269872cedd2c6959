//! Remembers what a session has to know of the statements that its client sends again and again.
//!
//! Many drivers prepare nothing by name, and send the same few texts all day. The node keeps their trees and plans. With this, the
//! session need not parse them either. Parsing is a pure function of the text, so nothing here can become stale.

use std::ops::Range;
use std::sync::Arc;

use engine::sql::{ClockCache, Doorkeeper, redact_passwords};

use crate::client::Statement;
use crate::command::Command;
use crate::parsing::is_long;

knob! {
    /// The bytes that a connection may use for this.
    KEPT = "postgres.kept_statements", 64 << 10, at least 0
}

/// The message that a text has come in. Only a query is split at its semicolons.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SentIn {
    Query,
    Parse,
}

pub struct Repeated {
    doorkeeper: Doorkeeper,
    /// Each statement with its place in the text.
    kept: ClockCache<(SentIn, Arc<str>), (Statement, Range<usize>)>,
}

impl Repeated {
    pub fn new() -> Self {
        Self { doorkeeper: Doorkeeper::new(KEPT.get() / size_of::<Statement>()), kept: ClockCache::default() }
    }

    pub fn get(&mut self, sent_in: SentIn, text: &str) -> Option<(Command, Range<usize>)> {
        if is_long(text) {
            return None;
        }
        let (statement, place) = self.kept.get(&(sent_in, text.into()))?.clone();
        Some((Command::Statement(statement), place))
    }

    /// Offers the only command of a text.
    pub fn offer(&mut self, sent_in: SentIn, text: &str, command: &Command, place: Range<usize>) {
        // A password must not stay in memory.
        if let Command::Statement(statement) = command
            && !is_long(text)
            && self.doorkeeper.admits(text)
            && redact_passwords(text) == text
        {
            let (statement, bytes) =
                (Statement { parsed: None, ..statement.clone() }, size_of::<Statement>() + 2 * text.len());
            self.kept.insert((sent_in, text.into()), (statement, place), bytes, KEPT.get());
        }
    }
}
