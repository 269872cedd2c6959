//! Puts the log entries, requests and replies of a filmed run into words.
//!
//! The ledger only knows the entries that nodes have stored. From them it finds out which entries are copies: commands
//! for the same transaction of the same client. An entry is identified by its index and its term, because after a
//! change of leader another entry can have the same index.
//!
//! The texts call a transaction `c3.5`, for the fifth transaction of client 3. Whoever knows the operations of the
//! clients replaces that by the name of the operation (`explain/names.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use engine::mvcc::Part;
use engine::node::Command;
use engine::node::protocol::{Body, Reply, ReplyBody, Request};
use engine::raft::{Entry, Index, Payload, Term};
use engine::sql::types::Value;
use engine::sql::{Output, Write};

use super::caption::{COMMITTED_AT, Caption, OF_TERM, OLDER_THAN, READ_AT, transaction_name};

/// How many entries of a message are described one by one. The rest is only counted.
const TOLD: usize = 8;

/// The client, and the number of its transaction.
type Transaction = (u64, u64);

/// Identifies a log entry.
type Position = (Index, Term);

#[derive(Default)]
pub struct Ledger {
    /// The entries that any node has stored, each with the term of the entry before it.
    known: BTreeMap<Position, Term>,
    /// By transaction: the entries with commands for it.
    places: BTreeMap<Transaction, BTreeSet<Position>>,
    /// By client and request: the number of the transaction.
    requests: BTreeMap<(u64, u64), u64>,
}

/// A number with its noun, like `3 rows`.
fn counted(count: usize, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

fn list<'a>(values: impl IntoIterator<Item = &'a Value>) -> String {
    let values = values.into_iter().map(|value| match value {
        Value::Text(text) => format!("'{text}'"),
        other => other.to_string(),
    });
    values.collect::<Vec<_>>().join(", ")
}

impl Ledger {
    /// Records an entry that a node has stored. `before` is the term of the previous entry. Returns a description if no
    /// node had the entry before.
    pub fn learn(&mut self, entry: &Entry, before: Term) -> Option<String> {
        if self.known.insert((entry.index, entry.term), before).is_some() {
            return None;
        }
        if let Some(transaction) = entry.payload.command().and_then(|command| transaction(command)) {
            self.places.entry(transaction).or_default().insert((entry.index, entry.term));
        }
        Some(self.entry(entry))
    }

    /// The first entry for a transaction in the log that ends at `end`. Logs with the same last entry are equal,
    /// because of Raft's log matching.
    fn first_in(&self, end: Position, transaction: Transaction) -> Option<Index> {
        let places = self.places.get(&transaction)?;
        let (start, mut position, mut first) = (places.first()?.0, end, None);
        // Walks back through this log only. Another log may have other entries at the same indexes.
        while position.0 > start
            && let Some(before) = self.known.get(&position)
        {
            position = (position.0 - 1, *before);
            first = if places.contains(&position) { Some(position.0) } else { first };
        }
        first
    }

    /// Describes an entry, and says if it is a copy of an earlier one in the same log.
    pub fn entry(&self, entry: &Entry) -> String {
        let transaction = entry.payload.command().and_then(|command| transaction(command));
        let earlier = transaction.and_then(|transaction| self.first_in((entry.index, entry.term), transaction));
        let copy = earlier.map_or(String::new(), |index| format!(", another copy: entry {index} is for it too"));
        format!("{}{copy}", label(entry))
    }

    /// Describes the entries of a message, with their indexes.
    pub fn entries(&self, entries: &[Entry]) -> String {
        let told = entries.iter().take(TOLD).map(|entry| format!("{} {}", entry.index, self.entry(entry)));
        let mut text = told.collect::<Vec<_>>().join("; ");
        if let Some(last) = entries.get(TOLD..).and_then(<[Entry]>::last) {
            let _ = write!(text, "; and {} more, up to {}", entries.len() - TOLD, last.index);
        }
        text
    }

    /// Describes a command on its way to the leader, and says if a log has it already.
    pub fn proposal(&self, command: &[u8]) -> String {
        let places = transaction(command).and_then(|transaction| self.places.get(&transaction)?.last().copied());
        let known = places.map_or(String::new(), |(index, term)| {
            format!(", which a log has already as entry {index} {OF_TERM}{term}")
        });
        format!("{}{known}", words(command))
    }

    /// The names of the transactions that requests belong to.
    pub fn transactions(&self, requests: &[(u64, u64)]) -> String {
        let names = requests.iter().map(|(client, request)| match self.requests.get(&(*client, *request)) {
            Some(transaction) => transaction_name(*client, *transaction),
            None => format!("request {request} of client {client}"),
        });
        names.collect::<Vec<_>>().join(", ")
    }

    pub fn request(&mut self, Request { client, request, body, .. }: &Request) -> String {
        match body {
            Body::Connect => format!("connects, request {request}"),
            Body::Disconnect => format!("disconnects, request {request}"),
            Body::Fail => format!("makes its transaction fail, request {request}"),
            Body::Execute { sql, params, transaction, retry, .. } => {
                self.requests.insert((*client, *request), *transaction);
                let with = if params.is_empty() { String::new() } else { format!(" with {}", list(params)) };
                let transaction = &transaction_name(*client, *transaction);
                Caption { transaction, request: *request, is_retry: *retry, text: &format!("{sql}{with}") }.to_string()
            }
        }
    }

    pub fn reply(&self, Reply { client, request, body }: &Reply) -> String {
        let answer = match body {
            ReplyBody::Connected(_) => "connected".to_string(),
            ReplyBody::NotConnected => "not connected here; connect again".to_string(),
            ReplyBody::Executed { output: result, snapshot, committed } => {
                let read = snapshot.map_or(String::new(), |snapshot| format!(", {READ_AT}{snapshot}"));
                let wrote = committed.map_or(String::new(), |committed| format!(", {COMMITTED_AT}{committed}"));
                format!("{}{read}{wrote}", output(result))
            }
            ReplyBody::Redirected(routes) => {
                let place = if routes.must_leave { "another node" } else { "again" };
                format!(
                    "ask {place}: voters {:?}, observers {:?}, position {}",
                    routes.voters, routes.observers, routes.position
                )
            }
            ReplyBody::Failed(error) => format!("failed: {error}"),
        };
        let Some(transaction) = self.requests.get(&(*client, *request)) else {
            return format!("request {request}: {answer}");
        };
        let transaction = &transaction_name(*client, *transaction);
        Caption { transaction, request: *request, is_retry: false, text: &answer }.to_string()
    }
}

/// The transaction that a command belongs to, if any.
fn transaction(command: &[u8]) -> Option<Transaction> {
    match Command::decode(command) {
        Ok(
            Command::Commit { client, transaction, .. }
            | Command::CommitAt { client, transaction, .. }
            | Command::CommitLocked { client, transaction, .. }
            | Command::CommitExtended { client, transaction, .. }
            | Command::Resolve { client, transaction },
        ) => Some((client, transaction)),
        Ok(
            Command::Collect { .. }
            // The steps of a statement share its number, but are no copies of each other.
            | Command::CommitStep { .. }
            | Command::Vacuum { .. }
            | Command::Estimate { .. }
            | Command::Advance { .. }
            | Command::Sequence(_)
            | Command::Upgrade { .. }
            | Command::Expire { .. }
            | Command::Roster { .. }
            | Command::Stage(_)
            | Command::Abandon { .. },
        )
        | Err(_) => None,
    }
}

/// Describes an entry without its index.
pub fn label(entry: &Entry) -> String {
    match &entry.payload {
        Payload::Empty => format!("the empty first entry {OF_TERM}{}", entry.term),
        Payload::Reinstate { node, .. } => format!("reinstatement of n{node}, which may vote again"),
        Payload::Members(members) => format!("the configuration with {members}"),
        Payload::Base(_) => "the base of a compacted log".to_string(),
        Payload::Command(command) => words(command),
    }
}

fn words(command: &[u8]) -> String {
    match Command::decode(command) {
        Ok(Command::Stage(Part { stage, number, writes, .. })) => {
            format!("part {number} of stage {:x} ({})", stage.0, counted(writes.len(), "write"))
        }
        Ok(Command::Abandon { stage }) => format!("end of stage {:x}, which gets no more parts", stage.0),
        Ok(Command::CommitExtended { client, transaction, commit, stage: Some(stage), .. }) => {
            let name = transaction_name(client, transaction);
            format!("commit of {name} (stage {:x}, {READ_AT}{})", stage.0, commit.snapshot)
        }
        Ok(
            Command::Commit { client, transaction, commit, .. }
            | Command::CommitAt { client, transaction, commit, .. }
            | Command::CommitLocked { client, transaction, commit, .. }
            | Command::CommitExtended { client, transaction, commit, .. },
        ) => {
            let writes = counted(commit.writes.len(), "write");
            let name = transaction_name(client, transaction);
            format!("commit of {name} ({writes}, {READ_AT}{})", commit.snapshot)
        }
        Ok(Command::CommitStep { client, transaction, commit, .. }) => {
            let name = transaction_name(client, transaction);
            format!("step of {name} ({READ_AT}{})", commit.snapshot)
        }
        Ok(Command::Resolve { client, transaction }) => {
            let name = transaction_name(client, transaction);
            format!("check whether {name} has committed, which aborts it if not")
        }
        Ok(Command::Sequence(_)) => "reservation of values of a sequence".to_string(),
        Ok(Command::Upgrade { version }) => format!("upgrade to version {version}"),
        Ok(Command::Expire { horizon, .. }) => format!("expiry of the transactions below number {horizon}"),
        Ok(Command::Roster { .. }) => "a change of the roster".to_string(),
        Ok(Command::Advance { time }) => format!("the time {time}"),
        Ok(Command::Estimate { .. }) => "new statistics of a table".to_string(),
        Ok(Command::Vacuum { watermark, vacuum }) => {
            format!("VACUUM{} of versions {OLDER_THAN}{watermark}", if vacuum.is_full { " FULL" } else { "" })
        }
        Ok(Command::Collect { watermark }) => format!("removal of versions {OLDER_THAN}{watermark}"),
        Err(_) => format!("a command of {} bytes that does not decode", command.len()),
    }
}

fn output(output: &Output) -> String {
    match output {
        Output::Begin => "begun".to_string(),
        Output::Commit => "commit done".to_string(),
        Output::Rollback => "rolled back".to_string(),
        Output::CreateTable => "table created".to_string(),
        Output::DropTable => "table dropped".to_string(),
        Output::Insert { count } => format!("{} inserted", counted(*count as usize, "row")),
        Output::Update { count } => format!("{} updated", counted(*count as usize, "row")),
        Output::Merge { count } => format!("{} merged", counted(*count as usize, "row")),
        Output::Define { tag } => format!("{tag} done"),
        Output::Delete { count } => format!("{} deleted", counted(*count as usize, "row")),
        Output::Select { rows, .. } => all(rows),
        Output::Returning { write, rows, .. } => {
            let verb = match write {
                Write::Insert => "inserted",
                Write::Update => "updated",
                Write::Delete => "deleted",
            };
            format!("{verb}: {}", all(rows))
        }
        Output::Explain { text } => text.clone(),
        Output::CreateIndex => "index created".to_string(),
        Output::DropIndex => "index dropped".to_string(),
        Output::CreateView => "view created".to_string(),
        Output::DropView => "view dropped".to_string(),
        Output::AlterTable => "table altered".to_string(),
        Output::Truncate => "table emptied".to_string(),
        Output::LockTable => "table locked".to_string(),
        Output::Analyze => "statistics gathered".to_string(),
        Output::Savepoint => "savepoint set".to_string(),
        Output::Release => "savepoint released".to_string(),
        Output::Set => "set".to_string(),
    }
}

fn all(rows: &[Vec<Value>]) -> String {
    if rows.is_empty() {
        return "no rows".to_string();
    }
    rows.iter().map(|row| format!("({})", list(row))).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use engine::mvcc::Commit;

    use super::*;

    fn entry(index: Index, client: u64, transaction: u64) -> Entry {
        let commit = Commit { snapshot: 3, writes: Vec::new(), read_keys: Vec::new(), read_ranges: Vec::new() };
        let command = Command::Commit { client, transaction, output: Output::Commit, commit };
        Entry { index, term: 1, payload: Payload::Command(command.encode().unwrap()) }
    }

    #[test]
    fn copies_are_told_from_first_ones() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.learn(&entry(7, 3, 5), 1).as_deref(), Some("commit of c3.5 (0 writes, read at 3)"));
        assert_eq!(ledger.learn(&entry(7, 3, 5), 1), None);
        assert!(ledger.learn(&entry(8, 3, 6), 1).is_some_and(|text| !text.contains("copy")));
        assert!(
            ledger.learn(&entry(9, 3, 5), 1).is_some_and(|text| text.ends_with("another copy: entry 7 is for it too"))
        );
        let command = entry(7, 3, 5).payload.command().cloned().unwrap();
        assert!(ledger.proposal(&command).ends_with("which a log has already as entry 9 of term 1"));
        let many: Vec<Entry> = (20..30).map(|index| entry(index, 1, index)).collect();
        assert!(ledger.entries(&many).ends_with("; and 2 more, up to 29"));
    }

    #[test]
    fn an_entry_that_was_replaced_is_no_earlier_copy() {
        let mut ledger = Ledger::default();
        let of = |term: Term, index, transaction| Entry { term, ..entry(index, 3, transaction) };
        assert!(ledger.learn(&of(1, 7, 4), 1).is_some());
        assert!(ledger.learn(&of(1, 8, 5), 1).is_some());
        // The leader of term 2 replaces entry 8. Then it receives the transaction of the old entry 8 again.
        assert!(ledger.learn(&of(2, 8, 6), 1).is_some());
        assert!(ledger.learn(&of(2, 9, 5), 2).is_some_and(|text| !text.contains("copy")));
        assert!(ledger.learn(&of(2, 10, 4), 2).is_some_and(|text| text.ends_with("entry 7 is for it too")));
    }
}
