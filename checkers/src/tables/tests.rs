//! Histories that the checker must accept, and histories that it must reject.

use Answer::{Count, Done, Refused, Rows};
use Column::{Code, Id, Stamp, Team};

use super::*;
use crate::history::Outcome;

const FIRST: [(u8, Row); 3] = [(0, row(1, 10, 0)), (0, row(2, 20, 0)), (0, row(3, 10, 0))];

/// A row without a code.
const fn row(id: i64, team: i64, stamp: i64) -> Row {
    [Some(id), Some(team), None, Some(stamp)]
}

fn all() -> Filter {
    Filter::All(Vec::new())
}

fn id(id: i64) -> Filter {
    Filter::All(vec![Test::Equal(Id, Some(id))])
}

fn team(team: i64) -> Filter {
    Filter::All(vec![Test::Equal(Team, Some(team))])
}

fn select(filter: Filter) -> Action {
    Action::Select { table: 0, filter, order: None, limit: None }
}

fn delete(filter: Filter) -> Action {
    Action::Delete { table: 0, filter }
}

fn insert(id: i64, code: Value) -> Action {
    Action::Insert { table: 0, rows: vec![[Some(id), None, code]] }
}

fn set(column: Column, value: i64, filter: Filter) -> Action {
    Action::Update { table: 0, changes: vec![Change { column, to: Operand::Value(Some(value)) }], filter }
}

/// A transaction that read at `snapshot`. The statements of transaction 7 write the stamp 7. Times are ten times the
/// positions.
fn transaction(
    id: u64,
    isolation: Isolation,
    snapshot: u64,
    commit: Option<u64>,
    statements: Vec<(Action, Answer)>,
) -> Transaction {
    let record = history::Transaction {
        id,
        client: id,
        invoke: snapshot * 10 + 1,
        complete: Some(commit.unwrap_or(snapshot) * 10 + 9),
        outcome: Outcome::Ok,
        snapshot: Some(snapshot),
        commit,
        historic: false,
        initial: false,
        operations: Vec::new(),
    };
    let statements = statements.into_iter().map(|(action, answer)| Statement {
        text: format!("{action:?}"),
        action,
        stamp: id as i64,
        sent: snapshot * 10 + 1,
        snapshot,
        answer,
    });
    let statements = statements.collect();
    Transaction { record, body: Body { isolation, statements } }
}

fn reader(id: u64, snapshot: u64, statements: Vec<(Action, Answer)>) -> Transaction {
    transaction(id, Isolation::Snapshot, snapshot, None, statements)
}

fn writer(id: u64, snapshot: u64, commit: u64, statements: Vec<(Action, Answer)>) -> Transaction {
    transaction(id, Isolation::Snapshot, snapshot, Some(commit), statements)
}

#[track_caller]
fn legal(transactions: &[Transaction]) {
    let verdict = check(&FIRST, transactions);
    assert!(matches!(verdict, Verdict::Pass { comparisons } if comparisons > 0), "{verdict:?}");
}

#[track_caller]
fn illegal(transactions: &[Transaction], anomaly: &str) -> Vec<String> {
    let verdict = check(&FIRST, transactions);
    let violation = verdict.violation().unwrap_or_else(|| panic!("no {anomaly}: {verdict:?}"));
    assert_eq!(violation.anomaly, anomaly, "{violation}");
    violation.evidence.clone()
}

#[test]
fn a_rollback_to_a_savepoint_undoes_only_what_came_after() {
    let history = |seen: Vec<Row>| {
        let statements = vec![
            (delete(id(1)), Count(1)),
            (Action::Savepoint { name: 0 }, Done),
            (delete(id(2)), Count(1)),
            (Action::RollbackTo { name: 0 }, Done),
            (select(all()), Rows(seen)),
        ];
        [writer(1, 1, 2, statements), reader(2, 2, vec![(select(all()), Rows(vec![row(2, 20, 0), row(3, 10, 0)]))])]
    };
    legal(&history(vec![row(2, 20, 0), row(3, 10, 0)]));
    illegal(&history(vec![row(1, 10, 0), row(2, 20, 0), row(3, 10, 0)]), "unexpected-row");
    illegal(&history(vec![row(3, 10, 0)]), "missing-row");
}

#[test]
fn savepoints_hide_and_release_each_other() {
    let (save, back, release) =
        (Action::Savepoint { name: 0 }, Action::RollbackTo { name: 0 }, Action::Release { name: 0 });
    let history = |last: Answer| {
        let statements = vec![
            (save.clone(), Done),
            (delete(id(1)), Count(1)),
            (save.clone(), Done),
            (delete(id(2)), Count(1)),
            (back.clone(), Done),
            (Action::Count { table: 0, filter: all() }, Count(2)),
            (release.clone(), Done),
            (back.clone(), Done),
            (Action::Count { table: 0, filter: all() }, Count(3)),
            (release.clone(), Done),
            (back.clone(), last),
        ];
        [reader(1, 1, statements)]
    };
    legal(&history(Refused(Refusal::NoSavepoint)));
    illegal(&history(Done), "wrong-refusal");
}

#[test]
fn a_refusal_fails_the_transaction_until_it_goes_back() {
    let back = (Action::RollbackTo { name: 0 }, Done);
    let mut statements = vec![
        (Action::Savepoint { name: 0 }, Done),
        (insert(1, None), Refused(Refusal::Duplicate)),
        (select(all()), Refused(Refusal::Failed)),
    ];
    legal(&[reader(1, 1, statements.clone())]);
    illegal(&[writer(1, 1, 2, statements.clone())], "commit-after-error");
    statements.push(back);
    statements.push((delete(id(1)), Count(1)));
    legal(&[writer(1, 1, 2, statements)]);
    illegal(&[reader(1, 1, vec![(insert(4, None), Refused(Refusal::Duplicate))])], "wrong-refusal");
    illegal(&[writer(1, 1, 2, vec![(insert(1, None), Count(1))])], "wrong-refusal");
}

#[test]
fn a_snapshot_is_fixed_by_the_first_query_and_not_by_a_savepoint() {
    let history = |snapshots: [u64; 3]| {
        let read = (select(id(1)), Rows(vec![row(1, 30, 1)]));
        let statements = vec![(Action::Savepoint { name: 0 }, Done), read.clone(), read];
        let mut reader = transaction(2, Isolation::Snapshot, 5, None, statements);
        for (statement, snapshot) in reader.body.statements.iter_mut().zip(snapshots) {
            statement.snapshot = snapshot;
        }
        [writer(1, 1, 5, vec![(set(Team, 30, id(1)), Count(1))]), reader]
    };
    legal(&history([2, 5, 5]));
    illegal(&history([2, 5, 6]), "moving-snapshot");
}

#[test]
fn each_statement_under_read_committed_sees_what_was_acknowledged() {
    let change = writer(1, 1, 5, vec![(set(Team, 30, id(1)), Count(1))]);
    let read = |level, second: u64, row: Row| {
        let mut reader = transaction(
            2,
            level,
            2,
            None,
            vec![(select(id(1)), Rows(vec![FIRST[0].1])), (select(id(1)), Rows(vec![row]))],
        );
        (reader.body.statements[1].sent, reader.body.statements[1].snapshot) = (100, second);
        [change.clone(), reader]
    };
    legal(&read(Isolation::ReadCommitted, 5, row(1, 30, 1)));
    legal(&read(Isolation::Snapshot, 2, FIRST[0].1));
    illegal(&read(Isolation::ReadCommitted, 2, FIRST[0].1), "stale-snapshot");
    illegal(&read(Isolation::ReadCommitted, 5, FIRST[0].1), "wrong-row");
    illegal(&read(Isolation::Snapshot, 5, row(1, 30, 1)), "moving-snapshot");
}

#[test]
fn the_past_need_not_be_recent() {
    let change = writer(1, 1, 5, vec![(set(Team, 30, id(1)), Count(1))]);
    let mut past = reader(2, 4, vec![(select(id(1)), Rows(vec![FIRST[0].1]))]);
    past.record.invoke = 100;
    illegal(&[change.clone(), past.clone()], "stale-snapshot");
    past.record.historic = true;
    legal(&[change, past]);
}

#[test]
fn the_first_committer_wins() {
    let change = |id, snapshot, commit| writer(id, snapshot, commit, vec![(set(Team, 30, self::id(1)), Count(1))]);
    legal(&[change(1, 1, 2), change(2, 2, 3)]);
    let evidence = illegal(&[change(1, 1, 2), change(2, 1, 3)], "lost-update");
    assert!(evidence.len() == 2 && evidence[0].starts_with("T1 of client 1"), "{evidence:?}");
    // An aborted transaction may have seen the same rows.
    let mut aborted = change(2, 1, 3);
    (aborted.record.outcome, aborted.record.commit) = (Outcome::Failed, None);
    legal(&[change(1, 1, 2), aborted]);
}

#[test]
fn a_phantom_is_allowed_below_serializable() {
    let history = |level| {
        let count = Action::Count { table: 0, filter: team(10) };
        let counted = transaction(2, level, 1, Some(3), vec![(count, Count(2)), (insert(9, None), Count(1))]);
        [writer(1, 1, 2, vec![(set(Team, 10, id(2)), Count(1))]), counted]
    };
    legal(&history(Isolation::Snapshot));
    illegal(&history(Isolation::Serializable), "not-serializable");
}

#[test]
fn an_index_must_find_every_row() {
    let found = |rows: Vec<Row>| [reader(1, 1, vec![(select(team(10)), Rows(rows))])];
    legal(&found(vec![row(3, 10, 0), row(1, 10, 0)]));
    illegal(&found(vec![row(1, 10, 0)]), "missing-row");
    illegal(&found(vec![row(1, 10, 0), row(3, 10, 0), row(1, 10, 0)]), "repeated-row");
    illegal(&[reader(1, 1, vec![(Action::Count { table: 0, filter: team(10) }, Count(1))])], "wrong-count");
}

#[test]
fn codes_are_unique_and_nulls_are_not_equal() {
    let history = |one, other| {
        [writer(1, 1, 2, vec![(insert(8, one), Count(1))]), writer(2, 1, 3, vec![(insert(9, other), Count(1))])]
    };
    legal(&history(Some(5), Some(6)));
    legal(&history(None, None));
    let evidence = illegal(&history(Some(5), Some(5)), "duplicate-code");
    assert_eq!(evidence.len(), 2, "{evidence:?}");
}

#[test]
fn an_update_can_exchange_unique_values() {
    let next = |column| Change { column, to: Operand::Sum(column, 1) };
    let shift = Action::Update { table: 0, changes: vec![next(Id)], filter: all() };
    let shifted = vec![row(2, 10, 1), row(3, 20, 1), row(4, 10, 1)];
    legal(&[writer(1, 1, 2, vec![(shift, Count(3)), (select(all()), Rows(shifted))])]);
    let clash = Action::Update { table: 0, changes: vec![next(Id)], filter: id(1) };
    legal(&[reader(1, 1, vec![(clash, Refused(Refusal::Duplicate))])]);
}

#[test]
fn order_and_limit_leave_a_choice_only_between_equals() {
    let first = |descending, limit, rows: Vec<Row>| {
        let order = Some(Order { column: Team, descending });
        [reader(1, 1, vec![(Action::Select { table: 0, filter: all(), order, limit }, Rows(rows))])]
    };
    let [one, two, three] = FIRST.map(|(_, row)| row);
    legal(&first(false, Some(1), vec![one]));
    legal(&first(false, Some(1), vec![three]));
    legal(&first(true, Some(2), vec![two, three]));
    legal(&first(false, Some(9), vec![three, one, two]));
    illegal(&first(false, Some(1), vec![two]), "missing-row");
    illegal(&first(false, Some(1), vec![one, three]), "wrong-limit");
    illegal(&first(false, Some(2), vec![one]), "missing-row");
    illegal(&first(false, None, vec![one, two, three]), "wrong-order");
}

#[test]
fn null_makes_a_test_unknown() {
    let row = [Some(1), None, Some(5), Some(0)];
    let (null, yes, no) = (Test::Equal(Team, Some(1)), Test::Equal(Code, Some(5)), Test::Less(Code, Some(5)));
    let matches = |filter: Filter| filter.matches(&row);
    assert!(matches(Filter::All(vec![yes])) && matches(Filter::Any(vec![null, yes])));
    assert!(!matches(Filter::All(vec![yes, null])) && !matches(Filter::Any(vec![null, no])));
    assert!(matches(Filter::Neither(vec![no])) && !matches(Filter::Neither(vec![no, null])));
    assert!(matches(Filter::All(vec![Test::IsNull(Team)])) && !matches(Filter::All(vec![Test::Equal(Team, None)])));
    assert!(matches(Filter::All(vec![Test::Greater(Code, Some(4)), Test::Equal(Stamp, Some(0))])));
    // NULL is the greatest value of an order.
    let other = [Some(2), Some(3), None, Some(0)];
    assert!(Order { column: Team, descending: false }.compare(&other, &row).is_lt());
    assert!(Order { column: Team, descending: true }.compare(&row, &other).is_lt());
}

#[test]
fn after_an_unknown_commit_nothing_is_judged() {
    let mut doubt = writer(1, 1, 2, vec![(delete(id(1)), Count(1))]);
    (doubt.record.outcome, doubt.record.commit) = (Outcome::Unknown, None);
    let read = |snapshot, rows: Vec<Row>| reader(2, snapshot, vec![(select(id(1)), Rows(rows))]);
    legal(&[doubt.clone(), read(3, Vec::new())]);
    legal(&[doubt.clone(), read(3, vec![FIRST[0].1])]);
    illegal(&[doubt, read(1, Vec::new())], "missing-row");
}

#[test]
fn the_evidence_names_the_writers_of_both_rows() {
    let change = |id, snapshot| writer(id, snapshot, snapshot + 1, vec![(set(Team, id as i64, self::id(1)), Count(1))]);
    let stale = reader(3, 5, vec![(select(id(1)), Rows(vec![row(1, 1, 1)]))]);
    let evidence = illegal(&[change(1, 1), change(2, 2), stale], "wrong-row");
    let names: Vec<&str> = evidence.iter().map(|line| &line[..2]).collect();
    assert_eq!(names, ["T1", "T2", "T3"]);
}
