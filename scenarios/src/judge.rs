//! Passes what clients saw to the checkers that fit the workload.

use std::collections::BTreeSet;

use crate::recorder::{Recorder, call};
use crate::scenario::Scenario;
use crate::workloads::{FinalRead, first_value};
use checkers::history::{History, Invocation, Micro, Operation, Outcome, Transaction};
use checkers::linearizability::register::{Op, Register, Ret};
use checkers::linearizability::second_opinion;
use checkers::transactions::{Level, Options};
use checkers::{
    OperationRef, Violation, bank, durability, linearizability, queue, tables, timestamps, transactions, versions,
};

/// How many configurations the linearizability checker may visit for each row.
const LINEARIZABILITY_BUDGET: u64 = 2_000_000;

/// The same limit for each check whether failed operations took effect after all. There is one such check per failed
/// operation, so it must be quick.
const SUSPECTS_BUDGET: u64 = 20_000;

/// How many lines of evidence are shown.
const SHOWN: usize = 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckResult {
    pub checker: &'static str,
    pub verdict: Verdict,
    /// How many comparisons the checker made. Without any, it has tested nothing.
    pub comparisons: u64,
    /// The operations that a violation is about. [`Recorder::ids`] finds them in the history.
    pub operations: Vec<OperationRef>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Pass,
    Fail {
        /// The name of the anomaly, like `lost-update`.
        anomaly: String,
        /// Lines of text. The first one summarizes the violation.
        evidence: Vec<String>,
    },
    /// The checker reached a limit before it had an answer.
    GaveUp {
        reason: String,
    },
}

impl CheckResult {
    pub(crate) fn new(checker: &'static str, verdict: checkers::Verdict) -> Self {
        let (verdict, comparisons, operations) = match verdict {
            checkers::Verdict::Pass { comparisons } => (Verdict::Pass, comparisons, Vec::new()),
            checkers::Verdict::Fail(Violation { anomaly, message, mut evidence, operations, .. }) => {
                evidence.insert(0, message);
                (Verdict::Fail { anomaly, evidence }, 1, operations)
            }
            checkers::Verdict::GaveUp { reason, comparisons } => (Verdict::GaveUp { reason }, comparisons, Vec::new()),
        };
        Self { checker, verdict, comparisons, operations }
    }
}

/// What clients saw in a run, for the workload's own checks.
pub(crate) struct Run<'a> {
    /// The merged records of all clients.
    pub(crate) recorder: &'a Recorder,
    /// The tables after the faults. `None` if they could not be read any more.
    pub(crate) final_read: Option<&'a FinalRead>,
    /// Whether the nodes knew the time.
    pub(crate) has_clocks: bool,
    /// Whether their joins used temporary files.
    pub(crate) spills: bool,
    history: History,
    /// The level that a real database is held to. It reports no positions.
    promised: Option<Level>,
}

/// Judges a run by the [merged](Recorder::merge) records of all clients and by the final content of the tables.
pub fn judge(scenario: &Scenario, recorder: &Recorder, final_read: Option<&FinalRead>) -> Vec<CheckResult> {
    let history = History { transactions: recorder.history(), timed: true, ..History::default() };
    let (has_clocks, spills) = (scenario.needs_time(), scenario.spills());
    let run = Run { recorder, final_read, has_clocks, spills, history, promised: None };
    let workload = scenario.workload.definition();
    let mut results = vec![answers(recorder)];
    results.extend(workload.judge(&run));
    if let Some(level) = workload.level() {
        let transactions = &run.history.transactions;
        let options = versions::Options::of(level).expect("positions decide the level");
        results.push(CheckResult::new("snapshot", versions::check(transactions, options)));
        if let Some(FinalRead { snapshot, values, lists, tables: _ }) = final_read {
            results.push(CheckResult::new("durability", durability::check(transactions, values, lists, *snapshot)));
        }
        if let Some(violation) = check_aborted(transactions, options) {
            results.push(CheckResult::new("aborted-reads", checkers::Verdict::Fail(violation)));
        }
    }
    results
}

/// Like [`judge`], for a database that reports no positions, and promises an isolation level. The workload's checker of
/// isolation, if it has one, demands that level.
pub fn judge_without_positions(
    scenario: &Scenario,
    recorder: &Recorder,
    final_read: Option<&FinalRead>,
    promised: Level,
) -> Vec<CheckResult> {
    let history = History { transactions: recorder.history(), timed: true, ..History::default() };
    let run = Run { recorder, final_read, has_clocks: true, spills: false, history, promised: Some(promised) };
    let mut results = vec![answers(recorder)];
    if let Some(FinalRead { values, lists, .. }) = final_read {
        let verdict = durability::check_by_time(&run.history.transactions, values, lists);
        results.push(CheckResult::new("durability", verdict));
    }
    results.extend(scenario.workload.definition().judge(&run));
    results
}

/// Checks what aborted transactions have read. A client acts on a result before it knows whether its transaction commits, so
/// the result must be right in any case (Guerraoui and Kapalka call this opacity).
///
/// Each aborted transaction becomes one that only reads. It keeps the reads of keys that it had not written before.
fn check_aborted(transactions: &[Transaction], options: versions::Options) -> Option<Violation> {
    let has_read = |transaction: &Transaction| {
        let is_read = |micro: &Micro| matches!(micro, Micro::Read { .. } | Micro::ReadList { .. });
        let is_aborted = transaction.outcome == Outcome::Failed && transaction.complete.is_some();
        is_aborted && transaction.snapshot.is_some() && transaction.operations.iter().any(is_read)
    };
    if !transactions.iter().any(has_read) {
        return None;
    }
    let mut history = transactions.to_vec();
    for transaction in history.iter_mut().filter(|transaction| has_read(transaction)) {
        let mut written = BTreeSet::new();
        transaction.operations.retain(|micro| match micro {
            Micro::Read { key, .. } | Micro::ReadList { key, .. } => !written.contains(key),
            Micro::ReadRows { .. } => written.is_empty(),
            Micro::Write { key, .. } | Micro::Append { key, .. } => {
                written.insert(*key);
                false
            }
        });
        transaction.outcome = Outcome::Ok;
    }
    match versions::check(&history, options) {
        checkers::Verdict::Fail(violation) => Some(violation),
        checkers::Verdict::Pass { .. } | checkers::Verdict::GaveUp { .. } => None,
    }
}

impl Run<'_> {
    /// Checks that the operations on each row are linearizable. The second opinion comes first, because a disagreement puts
    /// the verdict of the search in doubt.
    pub(crate) fn linearizability(&self) -> Vec<CheckResult> {
        let verdict = linearizable(self.recorder);
        let rows = self.recorder.registers().into_iter().map(|(key, calls)| (Register(Some(first_value(key))), calls));
        let opinion = second_opinion::check(rows, verdict.is_pass(), second_opinion::MAX_CALLS);
        let opinion = opinion.map(|opinion| CheckResult::new(second_opinion::NAME, opinion));
        opinion.into_iter().chain([CheckResult::new("linearizability", verdict)]).collect()
    }

    /// Checks that every read of all rows gives this sum.
    pub(crate) fn total(&self, total: i64) -> CheckResult {
        CheckResult::new("bank", bank::check(&self.recorder.views(), total))
    }

    /// Checks that each job was delivered once, or is still there. Each row is a job.
    pub(crate) fn deliveries(&self) -> CheckResult {
        let remaining = self.final_read.map(|read| &read.values);
        CheckResult::new("queue", queue::check(&self.history.transactions, remaining))
    }

    /// Checks that the transactions have an isolation level. With `positions`, the checker trusts the commit positions
    /// that the database reports.
    pub(crate) fn isolation(&self, checker: &'static str, level: Level, positions: bool) -> CheckResult {
        let (level, positions) = self.promised.map_or((level, positions), |promised| (promised, false));
        let options = Options { levels: vec![level], positions, ..Options::default() };
        let verdict = transactions::judge(&self.history, &options).verdict(checker, &self.history, level);
        CheckResult::new(checker, verdict)
    }

    /// Checks all transactions on shared tables. `first` has the rows from before, each with its table.
    pub(crate) fn tables(&self, first: &[(u8, tables::Row)]) -> CheckResult {
        CheckResult::new("tables", tables::check(first, &self.recorder.on_tables()))
    }

    /// Checks what the times of the past stood for. `None` if no client has asked.
    pub(crate) fn timestamps(&self) -> Option<CheckResult> {
        let Recorder { times, stamps, .. } = self.recorder;
        (!times.is_empty()).then(|| CheckResult::new("timestamps", timestamps::check(times, stamps)))
    }

    /// Fails if a client found a broken rule of the workload during the run.
    pub(crate) fn rules(&self) -> CheckResult {
        let Recorder { findings, compared, .. } = self.recorder;
        // A verdict names one anomaly, so only findings of that kind are its evidence.
        let shown = || findings.iter().filter(|finding| finding.anomaly == findings[0].anomaly).take(SHOWN);
        let verdict = findings.first().map_or(Verdict::Pass, |first| Verdict::Fail {
            anomaly: first.anomaly.to_owned(),
            evidence: shown().map(ToString::to_string).collect(),
        });
        let operations = shown().map(|finding| OperationRef::Call { client: finding.client, at: finding.at }).collect();
        CheckResult { checker: "rules", verdict, comparisons: *compared, operations }
    }
}

/// Fails if a client got an answer that no correct database gives.
fn answers(recorder: &Recorder) -> CheckResult {
    let shown = || recorder.surprises.iter().take(SHOWN);
    let evidence: Vec<String> = shown().map(ToString::to_string).collect();
    let operations = shown().map(|surprise| OperationRef::Call { client: surprise.client, at: surprise.at }).collect();
    let verdict = if evidence.is_empty() {
        Verdict::Pass
    } else {
        Verdict::Fail { anomaly: "impossible-answer".to_owned(), evidence }
    };
    CheckResult { checker: "answers", verdict, comparisons: recorder.attempts.len() as u64, operations }
}

/// An operation, and a line of evidence about it.
type Named = (OperationRef, String);

/// Names failed operations that explain a violation on a row: if they took effect although their clients were told that
/// they failed, all answers are legal. Returns as few of them as possible, or none if they do not explain it.
fn suspects(recorder: &Recorder, row: u64, initial: &Register, operations: Vec<Operation<Op, Ret>>) -> Vec<Named> {
    let seen = operations.len();
    let mut all = operations;
    all.extend(recorder.failed_on(row));
    let explained = |operations: &[_]| linearizability::check(initial, operations, SUSPECTS_BUDGET).is_pass();
    if all.len() == seen || !explained(&all) {
        return Vec::new();
    }
    // Leave out each failed operation that the explanation does not need.
    for place in (seen..all.len()).rev() {
        let innocent = all.remove(place);
        if !explained(&all) {
            all.insert(place, innocent);
        }
    }
    let lies = all[seen..].iter().take(SHOWN);
    lies.map(|lie @ Operation { client, invoke, input, .. }| {
        let call = call(row, input, None);
        let invocation = Invocation { client: *client, time: *invoke };
        let line = format!(
            "all answers would be legal if {} call ({call}), {} had taken effect, \
             but the client was told that it failed",
            invocation.whose(),
            invocation.when()
        );
        (lie.reference(), line)
    })
    .collect()
}

/// Names the operations that wrote what the operation without a place has seen. They can be long before it, or after it,
/// so the checker's evidence may lack them. `at` is when that operation completed.
fn authors(operations: &[Operation<Op, Ret>], at: Option<u64>) -> Vec<Named> {
    let stuck = operations.iter().filter(|operation| operation.complete == at);
    let seen = stuck.filter_map(|operation| match (&operation.input, &operation.output) {
        (Op::Read, Some(Ret::Value(value))) => *value,
        (Op::CompareAndSet { from, .. }, Some(Ret::Changed(_))) => Some(*from),
        _ => None,
    });
    let seen: Vec<i64> = seen.collect();
    let authors = operations.iter().filter_map(|author @ Operation { client, invoke, input, .. }| match input {
        Op::Write(to) | Op::Insert(to) | Op::CompareAndSet { to, .. } if seen.contains(to) => {
            let invocation = Invocation { client: *client, time: *invoke };
            let line = format!(
                "{to} comes from {} call, which was {} and did not fail",
                invocation.whose(),
                invocation.when()
            );
            Some((author.reference(), line))
        }
        _ => None,
    });
    authors.take(SHOWN).collect()
}

/// Checks each row on its own. That is enough, because a history is linearizable if the calls on each object are
/// (Herlihy and Wing, 1990).
fn linearizable(recorder: &Recorder) -> checkers::Verdict {
    let (mut total, mut gave_up) = (0, None);
    for (key, operations) in recorder.registers() {
        let initial = Register(Some(first_value(key)));
        match linearizability::check(&initial, &operations, LINEARIZABILITY_BUDGET) {
            checkers::Verdict::Pass { comparisons } => total += comparisons,
            checkers::Verdict::Fail(mut violation) => {
                violation.message = format!("row {key}: {}", violation.message);
                let authors = authors(&operations, violation.at);
                for (operation, line) in authors.into_iter().chain(suspects(recorder, key, &initial, operations)) {
                    violation.operations.push(operation);
                    violation.evidence.push(line);
                }
                return checkers::Verdict::Fail(violation);
            }
            checkers::Verdict::GaveUp { reason, comparisons } => {
                total += comparisons;
                // Go on, since a violation on another row says more than this.
                gave_up.get_or_insert(format!("row {key}: {reason}"));
            }
        }
    }
    match gave_up {
        Some(reason) => checkers::Verdict::GaveUp { reason, comparisons: total },
        None => checkers::Verdict::Pass { comparisons: total },
    }
}

#[cfg(test)]
mod tests {
    use checkers::tables::Body;

    use super::*;
    use crate::recorder::Attempt;

    fn attempt(id: u64, outcome: Outcome, input: Op, output: Option<Ret>) -> Attempt {
        let transaction = Transaction {
            id,
            client: id,
            invoke: id * 10,
            complete: Some(id * 10 + 5),
            outcome,
            snapshot: None,
            commit: None,
            historic: false,
            initial: false,
            operations: Vec::new(),
        };
        Attempt {
            name: "test",
            transaction,
            conflict: false,
            whole: false,
            register: Some((0, input, output)),
            body: Body::default(),
            transcript: None,
            privilege: None,
        }
    }

    #[test]
    fn the_writer_of_a_stale_value_is_named_however_old_it_is() {
        let write = |id| attempt(id, Outcome::Ok, Op::Write(id.cast_signed()), Some(Ret::Changed(true)));
        let mut recorder = Recorder::new();
        recorder.attempts = (1..30).map(write).collect();
        recorder.attempts.push(attempt(30, Outcome::Ok, Op::Read, Some(Ret::Value(Some(2)))));
        let checkers::Verdict::Fail(violation) = linearizable(&recorder) else { panic!("2 was overwritten") };
        let named: Vec<&String> = violation.evidence.iter().filter(|line| line.contains("comes from")).collect();
        assert_eq!(named, ["2 comes from client 2's call, which was invoked at 20, and did not fail"]);
        let ids = recorder.ids(&violation.operations);
        let invoked: Vec<u64> =
            recorder.told().iter().filter(|told| ids.contains(&told.id)).map(|told| told.invoke).collect();
        assert_eq!((invoked.first(), invoked.last()), (Some(&20), Some(&300)), "the writer, and the reader");
        assert!(!invoked.contains(&10), "{invoked:?}");
    }

    #[test]
    fn an_aborted_transaction_must_have_read_its_snapshot() {
        let transaction = |id, outcome, snapshot, commit, operations| Transaction {
            snapshot: Some(snapshot),
            commit,
            operations,
            ..attempt(id, outcome, Op::Read, None).transaction
        };
        let (read, write) = (|value| Micro::Read { key: 0, value }, |value| Micro::Write { key: 0, value });
        let aborted_reader_of = |value| {
            let writer = transaction(1, Outcome::Ok, 0, Some(1), vec![write(Some(7))]);
            let aborted = transaction(2, Outcome::Failed, 1, None, vec![read(value), write(Some(8)), read(Some(8))]);
            check_aborted(&[writer, aborted], versions::Options::default())
        };
        assert_eq!(aborted_reader_of(Some(7)), None);
        assert!(aborted_reader_of(None).is_some_and(|violation| violation.message.contains("T2")));
    }

    #[test]
    fn a_failure_that_was_a_lie_is_named() {
        let mut recorder = Recorder::new();
        recorder.attempts = vec![
            attempt(1, Outcome::Failed, Op::Write(7), None),
            attempt(2, Outcome::Failed, Op::Write(8), None),
            attempt(3, Outcome::Ok, Op::Read, Some(Ret::Value(Some(8)))),
        ];
        let checkers::Verdict::Fail(violation) = linearizable(&recorder) else { panic!("nobody wrote 8") };
        let named: Vec<&String> =
            violation.evidence.iter().filter(|line| line.contains("told that it failed")).collect();
        assert_eq!(named.len(), 1, "{named:?}");
        assert!(named[0].contains("client 2's") && named[0].contains("invoked at 20"), "{named:?}");

        // No failed operation explains a value that nobody wrote.
        recorder.attempts.push(attempt(4, Outcome::Ok, Op::Read, Some(Ret::Value(Some(9)))));
        let checkers::Verdict::Fail(violation) = linearizable(&recorder) else { panic!("nobody wrote 9") };
        assert!(!violation.evidence.iter().any(|line| line.contains("told that it failed")), "{violation}");
    }
}
