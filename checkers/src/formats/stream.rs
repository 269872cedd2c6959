//! Reads JSON lines of transactions while the test that writes them is still running.
//!
//! The lines are in the order of time. Each transaction has a line when it is over, at the time of its completion, and
//! may have an earlier line that announces its invocation. A stream cannot wait for the end of the file, so it is
//! stricter than a reader of whole files: a read of an empty list must be written as `[]`, not as null, until the key
//! is known to hold a list.
//!
//! Memory is bounded by the concurrent transactions, the sessions, the keys, and the gaps between ids.

use std::collections::BTreeMap;

use encoding_rs::{Encoding, UTF_8};

use super::assemble::{Draft, Vocabulary};
use super::json::Values;
use super::jsonl::{TransactionEvent, transaction_event};
use super::times::Clock;
use super::{shortened, text, wrong};
use crate::history::{Event, HistoryError, Micro, Names, Outcome, Transaction};

/// Announced transactions that are not over yet: by id, the time of the invocation and the line of the announcement.
#[derive(Default)]
pub(super) struct Announced(BTreeMap<u64, (u64, usize)>);

impl Announced {
    pub(super) fn invoked(&mut self, id: u64, time: u64, line: usize) -> Result<(), HistoryError> {
        match self.0.insert(id, (time, line)) {
            Some((_, earlier)) => wrong(line, format!("transaction {id} was already invoked in line {earlier}")),
            None => Ok(()),
        }
    }

    pub(super) fn over(&mut self, id: u64, call: Option<u64>, line: usize) -> Result<(), HistoryError> {
        match self.0.remove(&id) {
            Some((time, earlier)) if call != Some(time) => {
                wrong(line, format!("transaction {id} has a different call time in line {earlier}"))
            }
            _ => Ok(()),
        }
    }

    /// Fails if an announced transaction never completed, because its operations are then unknown.
    pub(super) fn end(&self) -> Result<(), HistoryError> {
        let first = self.0.iter().min_by_key(|(_, (_, line))| *line);
        match first {
            Some((id, (_, line))) => {
                let others = match self.0.len() {
                    1 => String::new(),
                    more => format!(" (and {} more)", more - 1),
                };
                wrong(*line, format!("transaction {id} was invoked but never completed{others}"))
            }
            None => Ok(()),
        }
    }
}

/// A set of numbers, stored as ranges: by first number, the last. Consecutive ids need a single entry.
#[derive(Default)]
struct Ids(BTreeMap<u64, u64>);

impl Ids {
    /// Returns whether the number is new.
    fn insert(&mut self, id: u64) -> bool {
        let before = self.0.range(..=id).next_back().map(|(first, last)| (*first, *last));
        if before.is_some_and(|(_, last)| last >= id) {
            return false;
        }
        let joined = before.filter(|(_, last)| last.checked_add(1) == Some(id));
        let first = joined.map_or(id, |(first, _)| first);
        // The new number may also close the gap to the range after it.
        let last = id.checked_add(1).and_then(|next| self.0.remove(&next)).unwrap_or(id);
        self.0.insert(first, last);
        true
    }
}

/// Whether a source that begins with `start` can be read line by line. All others must be read whole, see [`values`].
#[cfg(feature = "command")]
pub fn is_by_line(start: &[u8]) -> bool {
    // `start` may end within a character. Reading the lines finds malformed text.
    let (text, encoding, _) = UTF_8.decode(start);
    encoding == UTF_8 && !text::has_old_lines(&text) && super::json::is_by_line(&text)
}

/// Whether a line is blank or a comment.
#[cfg(feature = "command")]
pub fn is_blank(line: &[u8]) -> bool {
    std::str::from_utf8(line).is_ok_and(super::json::is_blank)
}

/// The JSON values of a whole file for `Stream::read_at`, each with its line. They may span lines or stand in an
/// array.
///
/// # Errors
/// The first wrong line, with the reason.
pub fn values(bytes: &[u8]) -> Result<Vec<(usize, String)>, HistoryError> {
    let text = text::decode(bytes)?;
    Values::new(&text).map(|value| value.map(|(line, value)| (line, value.to_owned()))).collect()
}

/// A reader that takes one line at a time, and checks it against the earlier ones.
#[derive(Default)]
pub struct Stream {
    line: usize,
    vocabulary: Vocabulary,
    announced: Announced,
    clock: Clock,
    ids: Ids,
    /// The latest time so far, and its line.
    now: (u64, usize),
    /// By client: when its latest transaction was over, and the line.
    clients: BTreeMap<u64, (u64, usize)>,
    /// By key that may still turn out to hold a list: the first line that read null there.
    empty: BTreeMap<u64, usize>,
}

impl Stream {
    /// A reader before line 1.
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of the last line read.
    #[cfg(feature = "command")]
    pub(crate) fn lines(&self) -> usize {
        self.line
    }

    /// The original names of the clients, keys and values so far.
    pub(crate) fn names(&self) -> &Names {
        self.vocabulary.interner.known()
    }

    ///
    /// # Errors
    /// If the line is malformed or contradicts earlier ones.
    pub fn read(&mut self, bytes: &[u8]) -> Result<Event, HistoryError> {
        self.read_at(self.line + 1, bytes)
    }

    /// Reads the value that begins in `line`, as returned by [`values`].
    ///
    /// # Errors
    /// If the value is malformed or contradicts earlier ones.
    pub(crate) fn read_at(&mut self, line: usize, bytes: &[u8]) -> Result<Event, HistoryError> {
        self.line = line;
        let decode = if line == 1 { Encoding::decode_with_bom_removal } else { Encoding::decode_without_bom_handling };
        let (text, false) = decode(UTF_8, bytes) else {
            return wrong(line, "this is not UTF-8 text: write the history as UTF-8");
        };
        if text.trim().is_empty() {
            return wrong(line, "the line is empty");
        }
        let event = transaction_event(&text, line, &mut self.clock).and_then(|event| match event {
            TransactionEvent::Invoked { id, time } => {
                self.passes(time, "invoked")?;
                if !self.ids.insert(id) {
                    return wrong(line, format!("transaction {id} occurs twice"));
                }
                self.announced.invoked(id, time, line)?;
                Ok(Event::Invoked { id, time })
            }
            TransactionEvent::Over(draft) => self.over(draft).map(Event::Over),
        });
        event.map_err(|error| HistoryError { reason: shortened(error.reason), ..error })
    }

    /// Checks the stream after its last line.
    ///
    /// # Errors
    /// If the stream was empty, or announced transactions are missing.
    #[cfg(feature = "command")]
    pub(crate) fn end(&self) -> Result<(), HistoryError> {
        if self.line == 0 {
            return wrong(1, "the file is empty");
        }
        self.announced.end()
    }

    /// Checks that time does not go backwards.
    fn passes(&mut self, time: u64, what: &str) -> Result<(), HistoryError> {
        let (now, earlier) = self.now;
        if time < now {
            let order = "a stream must be in chronological order";
            return wrong(self.line, format!("it was {what} at {time}, before {now} in line {earlier}: {order}"));
        }
        self.now = (time, self.line);
        Ok(())
    }

    fn over(&mut self, mut draft: Draft) -> Result<Transaction, HistoryError> {
        let (line, id) = (self.line, draft.id);
        // An announcement has already recorded the id.
        let announced = self.announced.0.contains_key(&id);
        self.announced.over(id, draft.call, line)?;
        if !announced && !self.ids.insert(id) {
            return wrong(line, format!("transaction {id} occurs twice"));
        }
        let Some(invoke) = draft.call.or(draft.initial.then_some(0)) else {
            return wrong(line, "a stream needs the times of calls");
        };
        let complete = if draft.initial { draft.back.or(Some(0)) } else { draft.back };
        if let Some(complete) = complete {
            if complete < invoke {
                return wrong(line, format!("completed at {complete}, before its invocation at {invoke}"));
            }
            self.passes(complete, "completed")?;
        } else if draft.outcome == Outcome::Ok {
            return wrong(line, format!("transaction {id} is ok but has no completion time"));
        }
        if draft.initial && draft.outcome != Outcome::Ok {
            return wrong(line, "the transaction that made the initial state must be ok");
        }
        let client = self.vocabulary.interner.client(&draft.session);
        // A client that runs the next transaction has given up on one that never completed.
        let over = (complete.unwrap_or(invoke), line);
        if let Some((before, earlier)) = self.clients.insert(client, over)
            && before > invoke
        {
            let session = draft.session.text();
            let reason = format!("session {session} invoked at {invoke} while its call of line {earlier} was open");
            return wrong(line, reason);
        }
        let mut operations = self.vocabulary.steps(&mut draft, line)?;
        self.vocabulary.check_sizes()?;
        self.vocabulary.settle(&mut operations);
        self.lists(&operations)?;
        let transaction = draft.transaction(client, (invoke, complete), operations);
        if transaction.commit.is_some() && !transaction.writes() {
            return wrong(line, format!("transaction {id} has a commit position but wrote nothing"));
        }
        Ok(transaction)
    }

    /// Treats a read of null as a read of an absent row. Fails if such a key turns out to hold a list, because the
    /// event has already been passed on.
    fn lists(&mut self, operations: &[Micro]) -> Result<(), HistoryError> {
        for micro in operations {
            match micro {
                Micro::Read { key, value: None } => {
                    self.empty.entry(*key).or_insert(self.line);
                }
                Micro::Read { key, .. } | Micro::Write { key, .. } => {
                    self.empty.remove(key);
                }
                Micro::ReadList { key, .. } | Micro::Append { key, .. } => {
                    if let Some(earlier) = self.empty.get(key) {
                        let key = self.names().key(*key);
                        let reason = format!(
                            "key {key} is a list, but line {earlier} read null there: in a stream an empty list is []"
                        );
                        return wrong(self.line, reason);
                    }
                }
                Micro::ReadRows { .. } => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::{Recorded, event, read};
    use crate::generate::{Options, Run, number_apart};
    use crate::transactions::Level;

    fn told(lines: &[&str]) -> Result<Vec<Event>, HistoryError> {
        let mut stream = Stream::new();
        let events = lines.iter().map(|line| stream.read(line.as_bytes())).collect::<Result<Vec<_>, _>>()?;
        stream.end().map(|()| events)
    }

    #[track_caller]
    fn rejected(lines: &[&str], line: usize, reason: &str) {
        let error = told(lines).unwrap_err();
        assert_eq!(error.line, line, "{error}");
        assert!(error.reason.contains(reason), "{error}");
    }

    const CALL: &str = r#"{"id":1,"call_ts":5}"#;
    const OVER: &str = r#"{"id":1,"session":"a","status":"ok","call_ts":5,"return_ts":9,"ops":[["append",7,1]],"snapshot":0,"commit":1}"#;

    #[test]
    fn what_is_wrong_is_told_with_its_line() {
        assert_eq!(told(&[CALL, OVER]).unwrap().len(), 2);
        let other = &OVER.replace("\"id\":1", "\"id\":2").replace("\"a\"", "\"b\"");
        assert_eq!(told(&[CALL, OVER, other]).unwrap().len(), 3, "nobody must be announced");
        rejected(&[CALL, OVER, "{}"], 3, "missing field `id`");
        rejected(&[CALL, OVER, ""], 3, "empty");
        rejected(&[CALL, &OVER[..40]], 2, "EOF");
        rejected(&[CALL, OVER, CALL], 3, "before 9 in line 2");
        rejected(&[CALL, OVER, OVER], 3, "occurs twice");
        rejected(&[CALL, CALL], 2, "occurs twice");
        rejected(&[CALL, &OVER.replace('5', "4")], 2, "a different call time");
        rejected(&[OVER, CALL, other], 2, "in chronological order");
        rejected(&[OVER, &other.replace('9', "8")], 2, "in chronological order");
        rejected(&[CALL, &OVER.replace("\"call_ts\":5", "\"call_ts\":null")], 2, "a different call time");
        rejected(&[&OVER.replace("\"call_ts\":5", "\"call_ts\":null")], 1, "needs the times");
        rejected(&[&OVER.replace('9', "3")], 1, "before its invocation");
        rejected(&[&OVER.replace('9', "null")], 1, "no completion time");
        rejected(&[OVER, &other.replace("\"b\"", "\"a\"")], 2, "while its call of line 1");
        rejected(&[&OVER.replace("append", "r")], 1, "wrote nothing");
        rejected(&[OVER, CALL.replace('1', "3").replace('5', "20").as_str()], 2, "never completed");
        let null = OVER.replace("[\"append\",7,1]", "[\"r\",7,null]").replace(",\"commit\":1", "");
        rejected(&[&null, other], 2, "an empty list is []");
        let list = null.replace("\"id\":1", "\"id\":3").replace("\"a\"", "\"c\"");
        assert!(matches!(&told(&[other, &list]).unwrap()[1],
            Event::Over(one) if one.operations == [Micro::ReadList { key: 7, elements: vec![] }]));
    }

    #[test]
    fn ids_are_known_in_any_order() {
        bolero::check!().with_type::<Vec<u8>>().with_iterations(effort::scaled(500)).for_each(|numbers| {
            let (mut ids, mut plain) = (Ids::default(), std::collections::BTreeSet::new());
            for number in numbers {
                assert_eq!(ids.insert(u64::from(*number)), plain.insert(*number));
            }
            let gaps = plain.iter().filter(|number| !number.checked_sub(1).is_some_and(|one| plain.contains(&one)));
            assert_eq!(ids.0.len(), gaps.count(), "ranges that touch are one");
        });
        let mut ids = Ids::default();
        assert!(ids.insert(u64::MAX) && ids.insert(u64::MAX - 1) && !ids.insert(u64::MAX));
        assert!(ids.insert(0) && ids.0.len() == 2);
    }

    #[test]
    fn a_run_reads_back_as_it_happened() {
        for seed in 0..100 {
            let options = Options::varied(Level::StrongSnapshotIsolation, seed);
            let mut events: Vec<Event> = Run::new(&options, seed).collect();
            for event in &mut events {
                if let Event::Over(transaction) = event {
                    number_apart(transaction);
                    if transaction.outcome == Outcome::Unknown {
                        transaction
                            .operations
                            .retain(|micro| matches!(micro, Micro::Write { .. } | Micro::Append { .. }));
                    }
                }
            }
            let lines: Vec<String> = events.iter().map(|one| event(one, &Names::default())).collect();
            let read_back = told(&lines.iter().map(String::as_str).collect::<Vec<_>>());
            assert_eq!(read_back.as_ref(), Ok(&events));
            let Ok(Recorded::Transactions(history)) = read(lines.join("\n").as_bytes(), None) else {
                panic!("the whole is a history");
            };
            let over = |event: &Event| match event {
                Event::Over(transaction) => Some(transaction.id),
                Event::Invoked { .. } => None,
            };
            let ids: Vec<u64> = history.transactions.iter().map(|one| one.id).collect();
            assert_eq!(ids, events.iter().filter_map(over).collect::<Vec<_>>());
        }
    }

    #[test]
    fn noise_is_no_stream() {
        bolero::check!().with_type::<Vec<Vec<u8>>>().with_iterations(effort::scaled(500)).for_each(|lines| {
            let mut stream = Stream::new();
            for line in lines {
                let _ = stream.read(line);
            }
            let _ = stream.end();
        });
    }
}
