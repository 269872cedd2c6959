//! Gives each operation the same name in all texts: `T12`, as the checkers call it.
//!
//! Messages and log entries only know a client and the number of its transaction, like `c3.5`, and some checkers only
//! know a client and a time. The film tells which operation is meant: the one during which the client first sent a
//! request with this transaction number.
//!
//! Checkers write times in nanoseconds. This module converts them to seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use checkers::history::Invocation;
use scenarios::{Observation, Told};

use crate::explain::narrate::moment;
use crate::run::verdict::Finding;
use crate::universe::orrery::caption::transactions;
use sim_core::event::{Event, What};

#[derive(Clone, Debug, Default)]
pub struct Names {
    /// The ids of the operations, by client and transaction number.
    operations: BTreeMap<(u64, u64), u64>,
}

impl Names {
    /// `told` must be in the order of invocation.
    pub fn new(film: &[Event], told: &[Told]) -> Self {
        let mut begun: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
        for Told { id, client, invoke, .. } in told {
            begun.entry(*client).or_default().push((*invoke, *id));
        }
        let mut operations = BTreeMap::new();
        for event in film {
            let What::Message { kind, text, .. } = &event.what else { continue };
            if kind != "request" {
                continue;
            }
            // The text of a request begins with its own transaction.
            let Some((_, (client, transaction))) = transactions(text).next() else { continue };
            let Some(begun) = begun.get(&client) else { continue };
            let before = begun.partition_point(|(invoke, _)| *invoke <= event.at_ns);
            if let Some((_, id)) = before.checked_sub(1).and_then(|place| begun.get(place)) {
                operations.entry((client, transaction)).or_insert(*id);
            }
        }
        // The requests of PostgreSQL's protocol are bytes. But its clients learn at which index they have committed.
        let commits: BTreeMap<u64, u64> = told.iter().filter_map(|told| Some((told.commit?, told.id))).collect();
        for event in film {
            if let What::Applies { index, entry, .. } = &event.what
                && let (Some(id), Some((_, transaction))) = (commits.get(index), transactions(entry).next())
            {
                operations.entry(transaction).or_insert(*id);
            }
        }
        Self { operations }
    }

    /// Replaces the transactions in a text by the names of their operations.
    pub fn name(&self, text: &str) -> String {
        let (mut named, mut from) = (String::new(), 0);
        for (place, (client, transaction)) in transactions(text) {
            named.push_str(&text[from..place.start]);
            // Writing to a string does not fail.
            let _ = match self.operations.get(&(client, transaction)) {
                Some(id) => write!(named, "T{id}"),
                None => write!(named, "transaction {transaction} of client {client}"),
            };
            from = place.end;
        }
        named.push_str(&text[from..]);
        named
    }

    /// Does the same for all texts of an event.
    pub fn event(&self, event: &Event) -> Event {
        let mut event = event.clone();
        let texts: [Option<&mut String>; 2] = match &mut event.what {
            What::Message { text, .. } | What::Entry { text, .. } | What::Mistake { text, .. } => [Some(text), None],
            What::Applies { entry, ruling, .. } => [Some(entry), Some(ruling)],
            _ => [None, None],
        };
        for text in texts.into_iter().flatten() {
            *text = self.name(text);
        }
        event
    }
}

/// Rewrites a finding for people: with the names of operations, what they did, and times in seconds.
pub fn finding(finding: &Finding, told: &[Told], observations: &[Observation]) -> Finding {
    let mut evidence: Vec<String> = finding.evidence.iter().map(|line| tell(line, told, observations)).collect();
    let message = tell(&finding.message, told, observations);
    // Lines about the same operation can be equal after that.
    evidence.dedup();
    Finding { message, evidence, ..finding.clone() }
}

/// Recovers the observations from a finding that comes without the recorder of its run.
pub fn observations(finding: &Finding, told: &[Told]) -> Vec<Observation> {
    // A line has whole microseconds, so its operation can have begun up to one microsecond after that time.
    let refine = |Observation { client, at_ns }| {
        let begun = told.iter().rfind(|told| told.client == client && told.invoke / 1_000 == at_ns / 1_000);
        Observation { client, at_ns: begun.map_or(at_ns, |told| told.invoke) }
    };
    let lines = finding.evidence.iter().chain([&finding.message]);
    lines.filter_map(|line| Observation::parse(line)).map(refine).collect()
}

/// Rewrites a line of a checker.
fn tell(line: &str, told: &[Told], observations: &[Observation]) -> String {
    let mut line = line.to_string();
    let observed = observations.iter().find_map(|seen| Some((*seen, line.strip_prefix(&seen.to_string())?)));
    if let Some((Observation { client, at_ns }, rest)) = observed {
        let during = |told: &&Told| {
            told.client == client && told.invoke <= at_ns && told.complete.is_none_or(|end| at_ns <= end)
        };
        let name = told.iter().rfind(during).map_or(String::new(), |told| format!("T{}, ", told.id));
        line = format!("{name}client {client} at {}{rest}", moment(at_ns));
    }
    for operation in told {
        let Told { id, client, invoke, .. } = operation;
        let invocation = Invocation { client: *client, time: *invoke };
        if let Some((before, _)) = line.split_once(&invocation.span_start()) {
            // The rest of the line describes the same operation in the words of the checker.
            return format!("{}{}", before.trim_end_matches(&format!("T{id} of ")), describe(operation));
        }
        // Such a line names the writer of a value, whose call may have failed.
        let whose = invocation.whose();
        if line.contains(&whose) && line.contains(&invocation.when()) {
            line = line.replace(&whose, &format!("T{id}, {whose}"));
        }
    }
    // All other numbers that equal the time of an operation are times, unless they are small.
    let times: BTreeSet<u64> = told.iter().flat_map(|told| [Some(told.invoke), told.complete]).flatten().collect();
    replace_numbers(&line, |number| (number >= 1_000 && times.contains(&number)).then(|| moment(number)))
}

/// Describes an operation in one line.
pub fn describe(operation: &Told) -> String {
    let Told { id, client, name, invoke, complete, outcome, text, snapshot, commit } = operation;
    let end = complete.map_or("no answer".to_string(), moment);
    let outcome = format!("{outcome:?}").to_lowercase();
    let read = snapshot.map_or(String::new(), |snapshot| format!(", read at {snapshot}"));
    let wrote = commit.map_or(String::new(), |commit| format!(", committed at {commit}"));
    format!("T{id} of client {client} [{}, {end}] {name}, {outcome}{read}{wrote}: {text}", moment(*invoke))
}

/// Replaces the whole numbers in a text for which `by` returns something. Digits of names and decimals stay.
fn replace_numbers(text: &str, by: impl Fn(u64) -> Option<String>) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let end = rest[start..].find(|c: char| !c.is_ascii_digit()).map_or(rest.len(), |length| start + length);
        let (before, number) = (&rest[..start], &rest[start..end]);
        let inside = before.chars().next_back().is_some_and(|c| c.is_alphanumeric() || c == '.');
        out.push_str(before);
        match number.parse().ok().filter(|_| !inside).and_then(&by) {
            Some(words) => out.push_str(&words),
            None => out.push_str(number),
        }
        rest = &rest[end..];
    }
    out.push_str(rest);
    out
}

/// Whether a text names the operation `T` and this id.
pub fn mentions(text: &str, id: u64) -> bool {
    operations(text).any(|named| named == id)
}

/// Returns the ids of the operations that a text names.
pub fn operations(text: &str) -> impl Iterator<Item = u64> {
    text.split(|c: char| !c.is_alphanumeric()).filter_map(|word| word.strip_prefix('T')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::examples::{self, message};

    fn told(id: u64, client: u64, invoke: u64, complete: u64) -> Told {
        let (complete, snapshot, commit) = (Some(complete), Some(3), Some(4));
        Told { client, invoke, complete, snapshot, commit, ..examples::told(id, "0 := 7") }
    }

    fn request(at_ns: u64, text: &str) -> Event {
        message(at_ns, "request", text)
    }

    #[test]
    fn a_transaction_has_the_name_of_the_operation_that_asked_for_it_first() {
        let told = [told(1, 3, 100, 200), told(2, 4, 150, 180), told(3, 3, 300, 400)];
        let film = [request(100, "c3.1, request 2: x"), request(250, "c3.1, request 3: x"), request(300, "c3.2: y")];
        let names = Names::new(&film, &told);
        assert_eq!(
            names.name("c3.1, c3.2 and c4.1; abc3.1, c3, c3."),
            "T1, T3 and transaction 1 of client 4; abc3.1, c3, c3."
        );
    }

    #[test]
    fn lines_of_checkers_get_names_and_seconds() {
        let told = [told(1, 3, 1_500_000_000, 2_000_001_000), told(12, 3, 2_500_000_000, 2_600_000_000)];
        let line = |text: &str| tell(text, &told, &[Observation { client: 3, at_ns: 2_550_125_007 }]);
        assert_eq!(
            line("cannot be placed: client 3 [1500000000, 2000001000] Read -> 9"),
            "cannot be placed: T1 of client 3 [1.500000 s, 2.000001 s] write, ok, read at 3, committed at 4: 0 := 7"
        );
        assert_eq!(
            line("T12 of client 3 [2500000000, 2600000000] ok, snapshot 3, commit 4: wrote 7 to row 0"),
            "T12 of client 3 [2.500000 s, 2.600000 s] write, ok, read at 3, committed at 4: 0 := 7"
        );
        assert_eq!(line("client 3 at 2550.125 ms: row 7"), "T12, client 3 at 2.550125 s: row 7");
        assert_eq!(line("T1 [1500000000, ?] read 77"), "T1 [1.500000 s, ?] read 77");
        assert_eq!(
            line("all answers would be legal if client 3's Write(8), invoked at 2500000000, had taken effect"),
            "all answers would be legal if T12, client 3's Write(8), invoked at 2.500000 s, had taken effect"
        );
    }

    #[test]
    fn a_name_is_no_part_of_another() {
        assert!(mentions("then T1, and", 1) && mentions("T1", 1));
        assert!(!mentions("T12 and aT1", 1));
    }
}
