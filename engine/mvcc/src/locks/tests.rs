//! The lock table: its order, its deadlocks, and what holds after any requests.

use bolero::check;

use super::*;

fn owner(session: u64) -> Owner {
    Owner { link: session % 2, session }
}

/// A transaction with a greater number is younger.
fn acquire(session: u64, locks: Vec<Lock>) -> Request {
    Request::Acquire(Wanted { keep: usize::MAX, locks, began: (0, session), ..Wanted::default() })
}

/// Returns who is answered, with a minus sign for the victim of a deadlock.
fn step(table: &mut Table, session: u64, request: Request) -> Vec<i64> {
    table.step(owner(session), request, 0);
    let sign = |answer| if let Answer::Deadlock(_) = answer { -1 } else { 1 };
    table.answers().map(|(owner, answer)| owner.session as i64 * sign(answer)).collect()
}

fn want(table: &mut Table, session: u64, key: u8, mode: Mode) -> Vec<i64> {
    step(table, session, acquire(session, vec![Lock::new([key], mode)]))
}

const NOBODY: [i64; 0] = [];

#[test]
fn readers_do_not_overtake_a_writer_and_wake_together() {
    let table = &mut Table::default();
    assert_eq!(want(table, 1, 0, Mode::Share), [1]);
    for (session, mode) in [(4, Mode::Exclusive), (3, Mode::Share), (2, Mode::Share)] {
        assert_eq!(want(table, session, 0, mode), NOBODY);
    }
    assert_eq!(step(table, 1, Request::END), [4]);
    assert_eq!(step(table, 4, Request::END), [3, 2]);
}

#[test]
fn a_waiter_that_gives_up_lets_the_next_one_in() {
    let table = &mut Table::default();
    for (session, mode) in [(1, Mode::Share), (2, Mode::Exclusive), (3, Mode::Share)] {
        want(table, session, 0, mode);
    }
    assert_eq!(step(table, 2, Request::END), [3]);
}

#[test]
fn a_holder_overtakes_those_who_wait_for_it() {
    let table = &mut Table::default();
    want(table, 1, 0, Mode::Share);
    assert_eq!(want(table, 2, 0, Mode::Exclusive), NOBODY);
    assert_eq!(want(table, 1, 0, Mode::Exclusive), [1]);
}

#[test]
fn the_youngest_in_a_cycle_is_aborted_whoever_closes_it() {
    let table = &mut Table::default();
    for session in 1..=3 {
        want(table, session, session as u8, Mode::Exclusive);
    }
    assert_eq!(want(table, 3, 1, Mode::Exclusive), NOBODY);
    assert_eq!(want(table, 2, 3, Mode::Exclusive), NOBODY);
    assert_eq!(want(table, 1, 2, Mode::Exclusive), [-3]);
    assert_eq!(step(table, 3, Request::END), [2]);
}

#[test]
fn a_statement_that_runs_again_keeps_its_turn_but_waits_without_its_locks() {
    let table = &mut Table::default();
    let again = |keys: [u8; 2]| {
        Request::Acquire(Wanted {
            locks: keys.map(|key| Lock::new([key], Mode::Exclusive)).into(),
            ..Wanted::default()
        })
    };
    want(table, 2, 7, Mode::Exclusive);
    want(table, 1, 8, Mode::Exclusive);
    assert_eq!(want(table, 2, 8, Mode::Exclusive), NOBODY);
    assert_eq!(step(table, 1, again([8, 9])), [1]);
    assert_eq!(step(table, 1, again([7, 8])), [2]);
}

#[test]
fn a_grant_names_the_last_commit_under_a_lock_that_excludes_writers() {
    let table = &mut Table::at(3);
    for (mode, position, stale_before) in [(Mode::RowExclusive, 5, 3), (Mode::Share, 7, 3), (Mode::AccessShare, 9, 7)] {
        table.step(owner(1), acquire(1, vec![Lock::new([TABLE], mode)]), 0);
        assert_eq!(table.answers().next(), Some((owner(1), Answer::Granted(stale_before))));
        table.reach(position);
        step(table, 1, Request::END);
    }
}

/// If those who do not wait end one after the other, everybody gets an answer. So no waiter is forgotten, and no cycle stays.
#[test]
fn holders_never_conflict_and_all_waits_end() {
    let lock = |&(key, length, mode): &(u8, u8, u8)| {
        let mode = [Mode::AccessShare, Mode::RowExclusive, Mode::Share, Mode::AccessExclusive][usize::from(mode % 4)];
        Lock { end: (length % 4 == 0).then(|| [key % 5 + 2].into()), ..Lock::new([key % 5], mode) }
    };
    check!().with_type::<Vec<(u8, u8, [(u8, u8, u8); 2])>>().with_iterations(effort::scaled(3_000)).for_each(|steps| {
        let table = &mut Table::default();
        for (session, kind, locks) in steps {
            let (session, locks) = (u64::from(session % 6), Vec::from(locks.each_ref().map(lock)));
            let request = match kind % 8 {
                0 => Request::END,
                1 => Request::Keep { keep: 1, locks: Vec::new(), session: None },
                2 => Request::Acquire(Wanted {
                    keep: 1,
                    at_once: [locks[0].clone()].into(),
                    locks,
                    known: 0,
                    began: (0, session),
                }),
                3 => acquire(session, locks),
                _ => acquire(session, locks[..1].to_vec()),
            };
            step(table, session, request);
            let held: Vec<Entry> = table.list(0).into_iter().filter(|entry| entry.waited_ms.is_none()).collect();
            let conflict = |a: &Entry| held.iter().any(|b| a.owner != b.owner && a.lock.conflicts_with(&b.lock));
            assert!(!held.iter().any(conflict), "{held:?}");
        }
        while !table.is_empty() {
            let runs = table.holders().find(|owner| !table.waiters.contains_key(owner));
            step(table, runs.expect("not everybody waits").session, Request::END);
        }
    });
}
