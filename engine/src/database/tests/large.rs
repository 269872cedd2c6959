//! Transactions whose writes spill into a B+ tree: they mean the same as others, and leave nothing behind.

use std::ops::Bound;

use super::*;
use crate::disk::MemDisk;
use crate::sql::{Output, SqlState};
use crate::storage::{BTree, BTreeOptions};
use engine_testing::faulty::{Fault, FaultyDisk, Random};

/// A database in which a few writes are too many for the memory.
fn open<D: Disk>(disk: &D) -> Result<Database<BTree<D>>, Failure> {
    let knobs = [
        ("mvcc.write_buffer", 900),
        ("mvcc.spill_chunk", 200),
        ("spool.memory", 0),
        ("executor.batch", 3),
        ("ddl.memory", 300),
        ("mvcc.spill_reserve", 0),
    ];
    for (name, value) in knobs {
        crate::knob::all().into_iter().find(|knob| knob.name == name).unwrap().set(value);
    }
    let options = BTreeOptions { page_size: 512, memory: 12 * 512, log_bytes: 20_000, ..BTreeOptions::default() };
    let temporary: CreateTemporary<BTree<D>> = |store, next| DiskSpill::create_in(store.disk(), DATA, next);
    Database::with(
        BTree::open(disk.clone(), DATA, options)?,
        DatabaseOptions::default(),
        Some(temporary),
        Plugins::default(),
    )
}

fn spilled<S: Storage>(database: &Database<S>) -> usize {
    database.0.store.read().storage().scan((Bound::Included(vec![2]), Bound::Unbounded)).count()
}

fn value<S: Storage>(session: &mut Session<S>, sql: &str) -> String {
    match session.execute(sql).unwrap().pop() {
        Some(Output::Select { rows, .. }) => rows[0][0].to_string(),
        other => panic!("{other:?}"),
    }
}

const TABLE: &str = "CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER UNIQUE); CREATE TABLE other (n INTEGER);
    INSERT INTO t SELECT i, i FROM generate_series(1, 12) AS g(i)";
const UPDATE: &str = "UPDATE t SET id = id + 1, n = n + 100";
const SUM: &str = "SELECT sum(n) FROM t";
const BEFORE: &str = "78";
const AFTER: &str = "1278";

#[test]
fn statements_give_the_same_as_in_memory() {
    let database = open(&MemDisk::new()).unwrap();
    let (mut large, mut small) = (database.session(), without_upkeep_thread().session());
    for sql in [
        TABLE,
        "UPDATE t SET id = 13 - id, n = 13 - n RETURNING id, (SELECT sum(id * n) FROM t AS u WHERE u.id <= t.id)",
        "UPDATE t SET n = n % 11",
        "BEGIN; INSERT INTO t SELECT id + 20, n + 20 FROM t; SAVEPOINT a",
        "DELETE FROM t USING t AS u WHERE t.id < u.id",
        "ROLLBACK TO a; UPDATE t SET n = t.n + 50 FROM t AS u WHERE t.id < u.id; SAVEPOINT b",
        "INSERT INTO t SELECT id + 100, 1000 + id % 30 FROM t",
        "ROLLBACK TO b; CREATE INDEX i ON t (n DESC, id)",
        "INSERT INTO t SELECT id, -id FROM t ON CONFLICT (id) DO UPDATE
         SET n = 1000 + (SELECT sum(n) FROM t AS u WHERE u.id <= excluded.id)",
        "COMMIT",
        "BEGIN; TRUNCATE t",
        "ROLLBACK; DROP INDEX i",
    ] {
        for sql in [sql, "SELECT * FROM t ORDER BY id DESC; SELECT n FROM t WHERE n > 3 ORDER BY n"] {
            assert_eq!(large.execute(sql), small.execute(sql), "{sql}");
        }
        assert_eq!(spilled(&database) > 0, large.in_transaction(), "{sql}");
    }
}

#[test]
fn others_see_nothing_before_the_commit_and_the_first_committer_wins() {
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        let database = open(&MemDisk::new()).unwrap();
        let (mut large, mut other) = (database.session(), database.session());
        large.execute(&format!("{TABLE}; BEGIN ISOLATION LEVEL {level}; {UPDATE}")).unwrap();
        other.execute("INSERT INTO other VALUES (1)").unwrap();
        assert_eq!([value(&mut other, SUM), value(&mut large, SUM)], [BEFORE, AFTER]);
        other.execute("DELETE FROM t WHERE id = 1").unwrap();
        let Err(Failure::Sql(error)) = large.execute("SELECT 1; COMMIT") else { panic!("no conflict") };
        assert_eq!(error.state, SqlState::SERIALIZATION_FAILURE);
        drop(large);
        assert_eq!((value(&mut other, SUM).as_str(), spilled(&database)), ("77", 0));
    }
}

/// Commits until the leftovers are gone. The first commit takes the position of an unfinished one.
fn cleans_up(database: &Database<BTree<FaultyDisk>>, sum: &str) {
    let mut session = database.session();
    for _ in 0..100 {
        session.execute("INSERT INTO other VALUES (1)").unwrap();
        if spilled(database) == 0 {
            break;
        }
    }
    assert_eq!((value(&mut session, SUM).as_str(), spilled(database)), (sum, 0));
    database.0.store.read().storage().survey().unwrap();
}

#[test]
fn a_crash_at_any_operation_leaves_all_or_nothing() {
    let mut leftovers = 0;
    for at in 0.. {
        let disk = FaultyDisk::default();
        let mut session = open(&disk).unwrap().session();
        session.execute(TABLE).unwrap();
        disk.fault_at(disk.operations() + at, Fault::PowerLoss);
        let is_acknowledged = session.execute(UPDATE).is_ok();
        if !disk.is_powerless() {
            break;
        }
        drop(session);
        disk.lose_power(&mut Random(at as u64));
        let database = open(&disk).unwrap();
        let sum = value(&mut database.session(), SUM);
        assert!(sum == AFTER || sum == BEFORE && !is_acknowledged, "{sum} after a crash at {at}");
        leftovers += usize::from(spilled(&database) > 0);
        cleans_up(&database, &sum);
    }
    assert!(leftovers > 20, "only {leftovers} crashes have left spilled writes");
}

#[test]
fn a_full_disk_at_any_point_leaves_all_or_nothing() {
    for space in std::iter::successors(Some(0), |space| Some(space + space / 30 + 400)) {
        let disk = FaultyDisk::default();
        let database = open(&disk).unwrap();
        let mut session = database.session();
        session.execute(TABLE).unwrap();
        disk.limit_space(space);
        let sum = match session.execute(UPDATE) {
            Ok(_) => AFTER,
            Err(Failure::Sql(error)) if error.state == SqlState::DISK_FULL => BEFORE,
            Err(failure) => panic!("{failure}"),
        };
        assert_eq!(value(&mut session, SUM), sum);
        disk.limit_space(1 << 30);
        cleans_up(&database, sum);
        if sum == AFTER {
            assert!((4_000..1 << 20).contains(&space), "the update needs {space} bytes");
            break;
        }
    }
}

#[test]
fn show_storage_has_the_figures_of_a_survey() {
    let database = open(&MemDisk::new()).unwrap();
    let Some(Output::Select { rows, .. }) =
        database.session().execute(&format!("{TABLE}; SHOW STORAGE")).unwrap().pop()
    else {
        panic!("no rows")
    };
    let shown = |name: &str| rows.iter().find(|row| row[0] == name.into()).unwrap()[1].to_string();
    let survey = database.0.store.read().storage().survey().unwrap();
    assert_eq!(["engine", "pool_capacity", "levels_estimated"].map(shown), ["btree", "12", "false"]);
    let counted = [survey.keys, survey.levels[0].nodes.into(), survey.levels[0].fill_percent(512), survey.long.into()];
    let names = ["level_0_cells", "level_0_nodes", "level_0_fill_percent", "overflow_pages"];
    assert_eq!(names.map(shown), counted.map(|count| count.to_string()));
}

#[test]
fn a_window_over_a_file_answers_as_in_memory() {
    let mut session = open(&MemDisk::new()).unwrap().session();
    let calls = [
        "sum(n * 2) OVER (ORDER BY n)",
        "count(*) OVER ()",
        "max(n + 1) OVER (PARTITION BY n % 2 ORDER BY n / 7 GROUPS BETWEEN 2 PRECEDING AND 1 FOLLOWING EXCLUDE TIES)",
        "sum(n + 1) OVER (ORDER BY n / 3 DESC RANGE BETWEEN 20 PRECEDING AND 9 FOLLOWING)",
        "lag(note, 50, '') OVER (ORDER BY n)",
        "cume_dist() OVER (ORDER BY n / 40)",
    ];
    for call in calls {
        let rows = "SELECT n, repeat(n::text, 400) AS note FROM generate_series(1, 400) n";
        let sql = format!(
            "SELECT sum(length(note) + ascii(md5(concat(n, r))) * n) FROM (SELECT *, {call} r FROM ({rows}) t) w"
        );
        let [small, large] =
            ["256kB", "1GB"].map(|memory| value(&mut session, &format!("SET work_mem = '{memory}'; {sql}")));
        assert_eq!(small, large, "{call}");
    }
}

#[test]
fn the_aggregates_of_a_window_need_their_states_one_after_the_other() {
    let mut session = open(&MemDisk::new()).unwrap().session();
    let lengths = ["w", "x", "y", "z"].map(|text| format!("length(string_agg(repeat('{text}', 1500), '') OVER ())"));
    let sql = format!("SET work_mem = '1MB'; SELECT {} FROM generate_series(1, 100)", lengths.join(" + "));
    assert_eq!(value(&mut session, &sql), "600000");
}
