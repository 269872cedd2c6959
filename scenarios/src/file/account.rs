//! The [account](sim_core::account) of a scenario file: what its clients have exercised of its scripts.
//!
//! It is made from what the clients saw, so it is the same on Orrery and on PostgreSQL. Whoever evaluates the invariants or injects the
//! faults adds their counts.

use engine::sql::SqlState;
use sim_core::account::{Account, Count, Expectation, Item, ItemKind};

use super::application::{Application, Transaction};
use super::interleaving;
use super::rules::{self, Attempt};
use super::script::{self, Command, Script};
use super::transcript::{Ending, Sent};
use crate::recorder::Recorder;

/// A script that aborts less often may only have had bad luck with its data.
const MANY_ABORTS: usize = 3;

impl Application {
    /// Has all transactions with their parts, and all invariants.
    pub fn account(&self, recorder: &Recorder) -> Account {
        let (mut account, attempts) = (self.declared_invariants(), rules::attempts(recorder));
        for (transaction, script) in self.transactions.iter().zip(&self.parsed().scripts) {
            let own: Vec<_> = attempts.iter().filter(|attempt| attempt.name == transaction.name).collect();
            if transaction.weight == 0 && own.is_empty() {
                continue;
            }
            count_endings(account.count(Item::new(ItemKind::Transaction, &transaction.name)), transaction, &own);
            for (index, item) in parts(transaction, script) {
                let count = account.count(item);
                if transaction.is_rare || script.rare.contains(&index) {
                    count.expected = Expectation::Rare;
                }
                for attempt in &own {
                    count_part(count, script, index, attempt);
                }
            }
        }
        account
    }

    /// An account in which no invariant was checked yet.
    pub fn declared_invariants(&self) -> Account {
        let mut account = Account::default();
        for rule in self.rules() {
            account.count(rule.item());
        }
        if !self.has_rules() && !self.transactions.is_empty() {
            let count = account.count(Item::new(ItemKind::Invariant, ""));
            count.expected = Expectation::Rare;
            count.explain("the file has no rule");
        }
        account
    }
}

/// The branches, writes and assertions of a script, each after the index of its command.
fn parts(transaction: &Transaction, script: &Script) -> Vec<(usize, Item)> {
    let mut parts: Vec<(usize, Item)> = Vec::new();
    for (index, (command, bytes)) in script.commands.iter().enumerate() {
        let kind = match command {
            Command::Branch => ItemKind::Branch,
            Command::Assert(_) => ItemKind::Assertion,
            Command::Sql(..) if !transaction.fails && script.writes.contains(&index) => ItemKind::Write,
            _ => continue,
        };
        let mut item = Item::new(kind, &transaction.name).at(transaction.script.name_line(bytes.start));
        if parts.iter().any(|(_, earlier)| *earlier == item) {
            item.place = format!("{} (command {})", item.place, index + 1);
        }
        parts.push((index, item));
    }
    parts
}

fn count_endings(count: &mut Count, transaction: &Transaction, attempts: &[&Attempt<'_>]) {
    // Other data do not help against these errors, such as a column that does not exist.
    let mistakes = [SqlState::SYNTAX_ERROR, SqlState::FEATURE_NOT_SUPPORTED];
    let mut aborts = 0;
    for attempt in attempts {
        match &attempt.transcript.ending {
            Some(Ending::Ok) => count.succeed(1),
            Some(Ending::Error { place, error, is_expected }) => {
                count.stop(&format!("{place}: {error}"));
                count.failed += u64::from(!is_expected && !transaction.fails);
                count.is_wrong |= !is_expected && mistakes.iter().any(|&class| error.state.has_class_of(class));
            }
            Some(Ending::Aborted { place, reason }) => {
                count.stop(&format!("{place}: {reason}"));
                count.failed += 1;
                aborts += 1;
            }
            Some(Ending::Assertion { place, .. }) => count.stop(&format!("{place}: the assertion fails")),
            Some(Ending::Unknown) => count.stop("the connection is lost"),
            None => count.stop("the time of the clients is over"),
        }
    }
    count.is_wrong |= aborts >= MANY_ABORTS;
    count.expected = match transaction {
        Transaction { is_rare: true, .. } => Expectation::Rare,
        Transaction { fails: true, .. } => Expectation::Failure,
        _ => Expectation::Success,
    };
}

fn count_part(count: &mut Count, script: &Script, index: usize, Attempt { transcript, .. }: &Attempt<'_>) {
    let Ok(place) = transcript.commands.binary_search(&index) else { return };
    let ending = transcript.ending.as_ref().filter(|_| place + 1 == transcript.commands.len());
    match (&script.commands[index].0, ending) {
        (Command::Sql(..), _) => {
            let is_sql = |earlier: &&usize| matches!(script.commands[**earlier].0, Command::Sql(..));
            match commit_of(&transcript.statements[transcript.commands[..place].iter().filter(is_sql).count()..]) {
                Ok(()) => count.succeed(1),
                Err(why) => count.stop(why),
            }
        }
        (Command::Assert(_), Some(Ending::Aborted { reason, .. })) => count.stop(reason),
        (Command::Assert(_), ending) => count.check(!matches!(ending, Some(Ending::Assertion { .. }))),
        _ => count.succeed(1),
    }
}

/// Whether the first of these statements has changed a row, and the others have committed that. The error says why not.
fn commit_of(statements: &[Sent]) -> Result<(), &str> {
    for (place, Sent { reply, tags, .. }) in statements.iter().enumerate() {
        let Some(reply) = reply else { break };
        if !matches!(reply.ending, interleaving::Ending::Done { .. }) {
            return Err(&reply.text);
        }
        let counts: Vec<u64> = tags.iter().filter_map(|tag| changed_rows(tag)).collect();
        if place == 0 && !counts.is_empty() && counts.iter().all(|rows| *rows == 0) {
            return Err("it has changed no row");
        }
        if tags.iter().any(|tag| tag == "COMMIT") {
            return Ok(());
        }
        if !reply.is_in_transaction {
            return if tags.iter().any(|tag| tag == "ROLLBACK") { Err("it was rolled back") } else { Ok(()) };
        }
    }
    Err("its transaction has not ended")
}

/// The number in the tag of a statement that writes rows, like `UPDATE 2`. `None` for other tags.
pub fn changed_rows(tag: &str) -> Option<u64> {
    let is_write = script::WRITES.iter().any(|verb| tag.starts_with(verb));
    tag.rsplit(' ').next().filter(|_| is_write)?.parse().ok()
}
