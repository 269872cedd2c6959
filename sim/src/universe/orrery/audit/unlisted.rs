//! Finds the read that a commit lacks. A transaction checks its foreign keys at its snapshot. If a later commit breaks
//! one of them, the transaction must be aborted. For that, its commit must list what the check has read.

use std::collections::BTreeMap;

use engine::encoding::keycode::prefix_range;
use engine::mvcc::{Commit, Isolation, Read, Store, Transaction as _, Txn, View};
use engine::raft::Index;
use engine::storage::AnyStorage;

use super::replica::Version;
use super::tables::{Problem, Tables};
use super::{Mistake, Place, places};

/// Explains a problem that the commit at `index` has caused. `versions` are those of all earlier commits.
pub fn explain(problem: Problem, versions: &BTreeMap<Vec<u8>, Vec<Version>>, commit: &Commit, index: Index) -> Mistake {
    let Some(orphan) = &problem.orphan else { return problem.mistake };
    let Commit { snapshot, writes, .. } = commit;
    let breaks = |at: &Index| {
        let newest = |(key, versions): (&Vec<u8>, &Vec<Version>)| {
            let last = versions[..versions.partition_point(|(version, _)| version <= at)].last();
            last.map(|(_, value)| (key.clone(), value.clone()))
        };
        let mut tables = Tables::default();
        tables.commit(&versions.iter().filter_map(newest).collect::<Vec<_>>());
        tables.commit(writes);
        tables.has(&problem)
    };
    // If the constraint was broken at the snapshot already, the check itself was wrong.
    let Some(by) = (*snapshot..index).find(breaks).filter(|by| by > snapshot) else { return problem.mistake };
    let has_child = writes.iter().any(|(key, _)| key == orphan);
    let read = if has_child { "the row that it refers to" } else { "the rows that refer to the one it removes" };
    let text = format!(
        "{}. When the transaction checked that, at its snapshot {snapshot}, it was right, and entry {by} has changed it. \
         The transaction must be aborted, but its commit does not list its read of {read}",
        problem.mistake.text
    );
    Mistake::new(who_reads(has_child), text)
}

/// The function that should have listed the read of a foreign key's check: the one that reads for all others, or its
/// caller.
fn who_reads(one_key: bool) -> Place {
    let key = vec![0];
    if one_key {
        let lists = lists(|view| drop(view.read(&key, Read::Constraint)));
        if lists { places::HAS_KEY } else { places::READ_KEY }
    } else {
        let lists = lists(|view| drop(view.cursor(prefix_range(&key), false, Read::Constraint)));
        if lists { places::MATCHING } else { places::READ_RANGE }
    }
}

/// Whether a commit lists the read of a transaction that does nothing else.
fn lists(read: impl FnOnce(&View<'_, AnyStorage>)) -> bool {
    let Ok(store) = Store::new(AnyStorage::in_memory()) else { return true };
    let mut txn = Txn::new(0, Isolation::Snapshot, false);
    read(&View::new(&store, &mut txn));
    let commit = txn.into_commit();
    !commit.read_keys.is_empty() || !commit.read_ranges.is_empty()
}

#[cfg(test)]
mod tests {
    use engine::sql;

    use super::*;

    #[test]
    fn a_lacking_read_is_told_from_a_wrong_check() {
        let mut store = Store::new(AnyStorage::in_memory()).unwrap();
        let mut versions: BTreeMap<Vec<u8>, Vec<Version>> = BTreeMap::new();
        let mut tables = Tables::default();
        let run = |store: &Store, snapshot, sql: &str| {
            let mut txn = Txn::new(snapshot, Isolation::Snapshot, false);
            sql::execute(&sql::parse(sql).unwrap(), &[], &mut View::new(store, &mut txn)).unwrap();
            txn.into_commit()
        };
        for (index, sql) in (1..).zip([
            "CREATE TABLE parents (id INTEGER PRIMARY KEY)",
            "CREATE TABLE children (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES parents (id), v INTEGER)",
            "INSERT INTO parents VALUES (1)",
            "DELETE FROM parents",
        ]) {
            let Commit { writes, .. } = run(&store, index - 1, sql);
            assert_eq!(tables.commit(&writes), None);
            for (key, value) in &writes {
                versions.entry(key.clone()).or_default().push((index, value.clone()));
            }
            store.commit(index, writes, []).unwrap();
        }
        // At position 3, the parent was there.
        let commit = run(&store, 3, "INSERT INTO children VALUES (7, 1, 70)");
        let problem = |tables: &mut Tables| tables.commit(&commit.writes).unwrap();
        let mistake = explain(problem(&mut tables), &versions, &commit, 5);
        assert!(mistake.place == places::HAS_KEY && mistake.text.contains("entry 4 has changed it"), "{mistake:?}");
        // An update of another column does not check the foreign key again, so it is no new problem.
        store.commit(5, commit.writes.clone(), []).unwrap();
        assert_eq!(tables.commit(&run(&store, 5, "UPDATE children SET v = 71").writes), None);
        // At position 4, it was not, so the check was wrong.
        let mut again = Tables::default();
        let newest = versions.iter().map(|(key, versions)| (key.clone(), versions.last().unwrap().1.clone()));
        again.commit(&newest.collect::<Vec<_>>());
        let late = Commit { snapshot: 4, ..commit.clone() };
        assert_eq!(explain(problem(&mut again), &versions, &late, 5).place, places::SETTLE_REFERENCES);
    }
}
