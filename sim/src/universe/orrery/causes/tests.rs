//! The models alone. The planted bugs of `tools/plants/` show that the checker finds mistakes of the engine.

use std::ops::Bound;

use engine::locks::{Answer, Lock, Mode, Owner, Request, Wanted};
use engine::mvcc::Commit;
use engine::node::journal::TableEvent;
use engine::node::{Abort, Command, Decided};
use engine::sql::Output;

use super::Breach;
use super::history::History;
use super::table::{LockRecord, Table};

fn anomaly(result: Result<(), Breach>) -> Option<&'static str> {
    result.err().map(|breach| breach.anomaly)
}

fn writing(snapshot: u64, key: u8) -> Commit {
    Commit { snapshot, writes: vec![(vec![key], Some(Vec::new()))], read_keys: Vec::new(), read_ranges: Vec::new() }
}

/// Client 1 writes key 5 at entry 2. Then a node gives this fate to a commit of client 2.
fn decide(commit: Commit, fate: Result<u64, Abort>) -> Option<&'static str> {
    let mut history = History::new(2, None, None);
    for (index, client, commit) in [(2, 1, writing(1, 5)), (3, 2, commit)] {
        history.apply(index, Command::Commit { client, transaction: 1, output: Output::Commit, commit }).unwrap();
    }
    anomaly(history.compare(&[(3, Some(Decided { client: 2, transaction: 1, fate }))]))
}

#[test]
fn a_conflict_needs_a_change_after_the_snapshot() {
    let conflict = || Err(Abort::Conflict { version: 2, written: true });
    assert_eq!(decide(writing(1, 5), conflict()), None);
    assert_eq!(decide(writing(2, 5), conflict()), Some("false-conflict"));
    assert_eq!(decide(writing(1, 6), conflict()), Some("false-conflict"));
    assert_eq!(decide(writing(1, 5), Ok(3)), Some("missed-conflict"));
    assert_eq!(decide(writing(1, 6), Err(Abort::TooOld { watermark: 2 })), Some("wrong-outcome"));
    let reading = |end| Commit { read_ranges: vec![(Bound::Unbounded, end)], ..writing(1, 6) };
    assert_eq!(decide(reading(Bound::Included(vec![5])), conflict()), None);
    assert_eq!(decide(reading(Bound::Excluded(vec![5])), conflict()), Some("false-conflict"));
}

#[test]
fn the_log_aborts_and_forgets_only_for_a_reason() {
    let mut history = History::new(2, Some(10), Some(20));
    let resolve = || Command::Resolve { client: 1, transaction: 7 };
    assert_eq!(anomaly(history.apply(30, resolve())), Some("abort-without-doubt"));
    history.doubt((1, 7));
    assert_eq!(anomaly(history.apply(30, resolve())), None);
    assert_eq!(anomaly(history.apply(31, Command::Collect { watermark: 21 })), Some("early-collection"));
    assert_eq!(anomaly(history.apply(31, Command::Collect { watermark: 20 })), None);
    assert_eq!(anomaly(history.apply(32, Command::Expire { horizon: 130_000, records: 1 })), Some("early-expiry"));
    assert!(!history.has_forgotten((1, 7)));
    assert_eq!(anomaly(history.apply(32, Command::Expire { horizon: 120_000, records: 1 })), None);
    assert!(history.has_forgotten((1, 7)));
}

#[test]
fn an_upgrade_needs_all_members() {
    let mut history = History::new(2, None, None);
    history.upgraded.insert(1);
    assert_eq!(anomaly(history.apply(5, Command::Upgrade { version: 2 })), Some("premature-upgrade"));
    history.upgraded.insert(2);
    assert_eq!(anomaly(history.apply(5, Command::Upgrade { version: 2 })), None);
}

fn owner(session: u64) -> Owner {
    Owner { link: 1, session }
}

/// A client keeps its locks, and asks for another one. A higher client is younger.
fn asks(client: u64, key: u8, mode: Mode) -> TableEvent {
    let locks = vec![Lock::new(&[key][..], mode)];
    let wanted = Wanted { keep: usize::MAX, locks, began: (client, 0), ..Wanted::default() };
    TableEvent::Takes { owner: owner(client), request: Request::Acquire(wanted) }
}

fn gets(client: u64, answer: Answer) -> TableEvent {
    TableEvent::Answers { owner: owner(client), answer, index: 4 }
}

/// A table in which client 1 shares key 1 and client 2 has key 2, after more events.
fn table_after(events: impl IntoIterator<Item = TableEvent>) -> Result<Table, Breach> {
    let (mut table, mut record) = (Table::new(1, 10), LockRecord::default());
    let granted = |client| gets(client, Answer::Granted(0));
    let first = [asks(1, 1, Mode::FOR_SHARE), granted(1), asks(2, 2, Mode::FOR_UPDATE), granted(2)];
    first.into_iter().chain(events).try_for_each(|event| table.take(event, &mut record)).map(|()| table)
}

fn answers(events: impl IntoIterator<Item = TableEvent>) -> Option<&'static str> {
    anomaly(table_after(events).map(drop))
}

#[test]
fn a_deadlock_needs_a_cycle_whose_youngest_is_the_victim() {
    let (wants, victim) =
        (|client, key| asks(client, key, Mode::FOR_UPDATE), |client| gets(client, Answer::Deadlock(vec![])));
    assert_eq!(answers([wants(1, 2), wants(2, 1), victim(2)]), None);
    assert_eq!(answers([wants(1, 2), wants(2, 1), victim(1)]), Some("false-deadlock"));
    assert_eq!(answers([wants(2, 1), victim(2)]), Some("false-deadlock"));
    assert_eq!(table_after([wants(3, 1), wants(4, 1)]).unwrap().blockers(4), [(1, true), (3, false)]);
}

#[test]
fn a_grant_comes_in_turn_and_after_the_commits_of_earlier_holders() {
    let shares = |key| [asks(4, key, Mode::FOR_SHARE), gets(4, Answer::Granted(0))];
    assert_eq!(answers(shares(1)), None);
    assert_eq!(answers(shares(2)), Some("two-holders"));
    assert_eq!(answers([asks(3, 1, Mode::FOR_UPDATE)].into_iter().chain(shares(1))), Some("grant-out-of-turn"));
    assert_eq!(answers([asks(4, 2, Mode::FOR_SHARE), gets(4, Answer::Busy(Vec::new()))]), Some("false-refusal"));
    let after_commit = |index| {
        let commit = TableEvent::Proposes { owner: owner(2), command: [].into(), index };
        answers([commit, TableEvent::Takes { owner: owner(2), request: Request::END }].into_iter().chain(shares(2)))
    };
    assert_eq!(after_commit(4), None);
    assert_eq!(after_commit(5), Some("stale-grant"));
    assert_eq!(answers([TableEvent::Hears { link: 1 }, TableEvent::Expires { link: 1 }]), Some("early-loss-of-locks"));
}
