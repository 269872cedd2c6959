//! Parses long texts apart from the node.
//!
//! A server runs its connections on the thread of its node, and a megabyte of SQL would hold up all of them. So a connection
//! leaves a [`Parsing`] for its host, and waits at [`Effect::Await`] until the host has run that on another thread. A cancellation
//! ends the parsing there.

use std::sync::Arc;

use engine::sql::memory::{Reservation, TREE_RATIO, size_of_tree};
use engine::sql::{length_of_code, parse_until};
use engine_base::latch::Latch;

use crate::cancel::Canceller;
use crate::client::MAX_PARSED_BYTES;
use crate::connection::Effect;
use crate::failure::Failure;
use crate::port::Port;

knob! {
    /// The longest text that a connection parses itself, in bytes. That takes a few milliseconds.
    PARSED_AT_ONCE = "postgres.parsed_at_once", 32 << 10, at least 0
}

pub(crate) fn is_long(text: &str) -> bool {
    text.len() > PARSED_AT_ONCE.get()
}

/// The parsing of a long text, which any thread can run.
pub struct Parsing(Box<dyn FnOnce() + Send + Sync>);

impl Parsing {
    /// Parses the text, and leaves the result for the connection.
    pub fn run(self) {
        (self.0)();
    }
}

impl Port {
    /// Whether the host takes the parsing of this text.
    pub fn parses_apart(&self, text: &str) -> bool {
        is_long(text) && self.mailbox().parses_apart
    }

    /// The memory for the tree of a long text. Short texts always have room.
    pub fn reserve_tree(&self, text: &str) -> Result<Reservation, Failure> {
        if text.len() <= MAX_PARSED_BYTES {
            return Ok(Reservation::default());
        }
        // The quick estimate takes comments and some kinds of strings for code. So only the lexer's count refuses a text.
        let memory = self.mailbox().memory.clone();
        Ok(memory.keep(size_of_tree(text)).or_else(|_| memory.keep(TREE_RATIO * length_of_code(text)))?)
    }

    /// Parses a text, at once or apart.
    pub async fn parse<T: Send + Sync + 'static>(&self, text: &str, parse: fn(&str) -> T) -> Result<T, Failure> {
        if !self.parses_apart(text) {
            return Ok(parse(text));
        }
        let _tree = self.reserve_tree(text)?;
        let text = text.to_owned();
        let parsed = Box::pin(self.apart(move || parse(&text))).await?;
        parsed.ok_or_else(|| self.canceller().check().expect_err("only the session itself clears a cancellation"))
    }

    fn canceller(&self) -> Canceller {
        self.mailbox().canceller.clone().expect("only a session parses")
    }

    /// `None` if the session was cancelled meanwhile.
    pub async fn apart<T: Send + Sync + 'static>(
        &self,
        parse: impl FnOnce() -> T + Send + Sync + 'static,
    ) -> Result<Option<T>, Failure> {
        let canceller = self.canceller();
        let result = Arc::new(Latch::new(None));
        let place = Arc::clone(&result);
        self.mailbox().parsing = Some(Parsing(Box::new(move || {
            let parsed = parse_until(move || canceller.should_stop(), parse);
            *place.write() = Some(parsed);
        })));
        self.wait(|| Effect::Await, |_| result.write().take()).await
    }
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut, BytesMut};
    use engine::database::{Database, DatabaseOptions};
    use engine::sql::memory::MemoryBudget;
    use engine::storage::Memory;

    use super::*;
    use crate::{Admission, Connection, Embedded};

    /// Runs a query, and cancels it during the parsing with that number. Returns the number of parsings, and the output.
    fn play(sql: &str, cancelled: Option<usize>) -> (usize, String) {
        PARSED_AT_ONCE.set(32 << 10);
        let database = Database::on(Memory::new(), DatabaseOptions::default()).unwrap();
        let mut node = Embedded::new(database.session()).unwrap();
        let mut connection = Connection::local().parsing_apart();
        let mut query = BytesMut::from("Q");
        query.put_u32(sql.len() as u32 + 5);
        query.extend(sql.bytes().chain([0]));
        connection.receive(&query);
        let (mut canceller, mut parsings, mut output) = (None, 0, String::new());
        loop {
            match connection.next_effect() {
                Effect::Admit => {
                    canceller = Some(connection.admit(Admission { client: 1, numbers: Arc::default(), secret: 7 }));
                }
                Effect::Call(call) => {
                    assert!(parsings == 0 || cancelled.is_some() || call.parsed.is_some(), "the node has to parse");
                    connection.receive_response(node.answer(call).unwrap());
                }
                Effect::Await => {
                    if let Some(parsing) = connection.take_parsing() {
                        parsings += 1;
                        if cancelled == Some(parsings) {
                            assert!(canceller.as_ref().unwrap().cancel(7));
                        }
                        parsing.run();
                    }
                }
                Effect::Write(bytes) => output += &String::from_utf8_lossy(&bytes),
                Effect::Read => return (parsings, output),
                other => panic!("{other:?}"),
            }
        }
    }

    #[test]
    fn strings_and_comments_need_no_memory_for_a_tree() {
        let port = Port::default();
        port.mailbox().memory = MemoryBudget::new(1 << 20);
        let fits = |sql: &str| port.reserve_tree(&sql.replace('#', &",1".repeat(20_000))).is_ok();
        for sql in ["SELECT '#'", "SELECT $$#$$", r"SELECT E'it\'s#'", "SELECT /* it's */ '#'", "SELECT 1 -- #"] {
            assert!(fits(sql), "{sql}");
        }
        assert!(!fits("SELECT 1 IN (0#)"));
    }

    #[test]
    fn the_host_parses_long_texts_and_no_cancellation_is_lost() {
        let short = "SELECT 'do' || 'ne'";
        let long = format!("{short} -- {}", "x".repeat(40_000));
        // Only a parser that reads it to its end finds the error.
        let wrong = format!("SELECT 1 IN (0{}", ", 1".repeat(20_000));
        for (sql, cancelled, wanted) in [
            (short, None, (0, "done")),
            (&long, None, (2, "done")),
            (&long, Some(1), (1, "57014")),
            (&long, Some(2), (2, "57014")),
            (&wrong, None, (1, "42601")),
            (&wrong, Some(1), (1, "57014")),
        ] {
            let (parsings, output) = play(sql, cancelled);
            assert!(parsings == wanted.0 && output.contains(wanted.1), "{parsings} parsings: {output:?}");
        }
    }
}
