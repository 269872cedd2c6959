//! Queries give the same rows, in the same order, with and without threads, bytecode and hash joins, on each store.

use super::*;
use crate::disk::MemDisk;
use crate::sql::{Output, SqlState};
use crate::storage::{BTree, BTreeOptions, Lsm, LsmOptions};
use crate::workers::{Work, Workers};

const TABLES: &str = "
    SET dialect = postgresql;
    CREATE TABLE shops (id bigint PRIMARY KEY, name text);
    INSERT INTO shops SELECT n * n * n * 1000, 'shop ' || n FROM generate_series(10, 59) AS n;
    CREATE TABLE sales (id int PRIMARY KEY, shop bigint, price numeric, weight float8, day date, extra jsonb);
    INSERT INTO sales SELECT n, nullif(n % 40, 7) * (n % 40) * (n % 40) * 1000, round(n / 7.0, n / 500), 1.0 / n,
        date '2020-01-01' + n % 99, jsonb_build_object('a', repeat('x', n % 300 / 299 * 900), 'b', n % 3)
        FROM generate_series(1, 1500) AS n;
    DELETE FROM sales WHERE id BETWEEN 300 AND 420;
    ALTER TABLE sales ADD late int DEFAULT 5;
    UPDATE sales SET late = id WHERE id % 11 = 0;
    ANALYZE";

const QUERIES: [&str; 13] = [
    "SELECT id, price * 2, extra ->> 'b' FROM sales WHERE day > '2020-02-01' AND late + id > 90",
    "SELECT count(*), count(shop), sum(id + 1), avg(id * 2), sum(price), min(day), bool_and(id > 2) FROM sales",
    "SELECT sum(price * 1e15), sum(price) FILTER (WHERE id > 900), max(extra ->> 'b') FROM sales WHERE id > 50",
    "SELECT day, sum(price * (1 - 0.25)), max(id) FROM sales GROUP BY day",
    "SELECT sum(weight), string_agg(id::text, ',') FROM sales",
    "SELECT sum(weight) FILTER (WHERE id > 800) FROM sales",
    "SELECT count(DISTINCT day) FROM sales WHERE extra ->> 'b' = '1'",
    "SELECT s.id, name FROM sales s JOIN shops h ON h.id = shop WHERE name LIKE '%2%' ORDER BY 1",
    "SELECT name, count(s.id) FROM sales s FULL JOIN shops h ON h.id = shop GROUP BY 1 ORDER BY 1",
    "SELECT id FROM sales WHERE NOT EXISTS (SELECT FROM shops WHERE shops.id = shop) ORDER BY 1",
    "SELECT id FROM sales ORDER BY day DESC LIMIT 30",
    "SELECT id FROM sales ORDER BY day",
    "SELECT id FROM sales WHERE 1 / (id - 1000) = 0",
];

/// A disk in memory cannot be shared between threads.
struct OneWorker;

impl<T> Workers<T> for OneWorker {
    fn run(&self, shared: &T, _: usize, work: Work<'_, T>) {
        work(shared, &|| {});
    }
}

/// The answer, and how many parts workers have run for it.
fn ask<S: Storage>(session: &mut Session<S>, sql: &str) -> (Result<Option<Output>, Failure>, u64) {
    let parts = || crate::probe::counts().get("a worker has run a part of a query").copied().unwrap_or(0);
    let before = parts();
    (session.execute(sql).map(|mut outputs| outputs.pop()), parts() - before)
}

fn filled<S: Storage>(database: &Database<S>) -> Session<S> {
    for (name, value) in [("parallel.first_part", 3000), ("sort.piece", 100), ("bytecode.min_rows", 4)] {
        crate::knob::all().into_iter().find(|knob| knob.name == name).unwrap().set(value);
    }
    let mut session = database.session();
    TABLES.split(';').for_each(|statement| drop(session.execute(statement).unwrap()));
    session
}

fn agrees_with_one_thread<S: Storage>(database: &Database<S>) {
    database.0.workers.get_or_init(|| Box::new(OneWorker));
    let (mut parallel, mut plain) = (filled(database), database.session());
    plain.execute("SET dialect = postgresql; SET optimizer = off").unwrap();
    plain.execute("SET bytecode = off; SET max_parallel_workers_per_gather = 0").unwrap();
    for sql in QUERIES {
        let ((found, parts), expected) = (ask(&mut parallel, sql), ask(&mut plain, sql));
        assert!(parts > 3, "{parts} parts of {sql}");
        assert!(found.as_ref().err().is_none_or(|failure| failure.is(SqlState::DIVISION_BY_ZERO)), "{found:?}");
        assert_eq!((found, 0), expected, "{sql}");
    }
}

#[test]
fn threads_change_no_answer() {
    let database = without_upkeep_thread();
    database.allow_threads();
    agrees_with_one_thread(&database);
}

#[test]
fn each_store_divides_its_tables() {
    let options = DatabaseOptions::default;
    let pages = BTreeOptions { page_size: 512, memory: 1 << 14, ..BTreeOptions::default() };
    agrees_with_one_thread(&Database::on(BTree::open(MemDisk::new(), DATA, pages).unwrap(), options()).unwrap());
    let mut tables = LsmOptions::default();
    (tables.memtable_bytes, tables.block_bytes) = (1 << 14, 512);
    agrees_with_one_thread(&Database::on(Lsm::open(MemDisk::new(), DATA, tables).unwrap(), options()).unwrap());
    agrees_with_one_thread(&Database::on_disk(MemDisk::new(), options()).unwrap());
}

#[test]
fn the_lookups_behind_a_small_table_are_divided() {
    let database = without_upkeep_thread();
    database.allow_threads();
    let (mut parallel, mut plain) = (filled(&database), database.session());
    let methods = "SET dialect = postgresql; SET enable_hashjoin = off; SET enable_mergejoin = off";
    parallel.execute(&format!("{methods}; CREATE INDEX ON sales (shop); CREATE INDEX ON sales (day)")).unwrap();
    plain.execute(&format!("{methods}; SET max_parallel_workers_per_gather = 0")).unwrap();
    let set = |name, value| crate::knob::all().into_iter().find(|knob| knob.name == name).unwrap().set(value);
    set("parallel.first_part", 1 << 30);
    set("executor.batch", 20);
    // The first join has 50 left rows, and the second one about a thousand.
    for fewest in [2, 51] {
        set("parallel.left_rows", fewest);
        for (columns, end) in [
            ("name, count(b.id), sum(a.price)", "GROUP BY name"),
            ("sum(b.weight) FILTER (WHERE h.id > 30000000)", ""),
            ("sum(1 / (h.id - 27000000)), count(b.id)", ""),
            ("a.id, b.id", "ORDER BY b.late LIMIT 50"),
        ] {
            let tables = "shops h LEFT JOIN sales a ON a.shop = h.id LEFT JOIN sales b ON b.day = a.day";
            let sql = format!("SELECT {columns} FROM {tables} {end}");
            let (found, parts) = ask(&mut parallel, &sql);
            assert!(parts > 3, "{parts} parts of {sql}");
            assert_eq!((found, 0), ask(&mut plain, &sql), "{sql}");
        }
    }
}

/// The second scan of an OR skips the rows for which the attempt of the first operand is true, or fails for its values.
#[test]
fn an_or_loses_no_row_if_workers_cannot_evaluate_an_operand() {
    let database = without_upkeep_thread();
    database.allow_threads();
    let mut session = filled(&database);
    session.execute("CREATE INDEX ON sales (late); SET enable_seqscan = off").unwrap();
    session.execute("SET app.first = 100").unwrap();
    let sql = "SELECT count(*) FROM sales a JOIN sales b ON b.weight = a.weight
        WHERE a.id < current_setting('app.first')::int OR a.late < 900";
    let plan = format!("{:?}", session.execute(&format!("EXPLAIN {sql}")).unwrap());
    assert!(plan.contains("attempt") && plan.contains("IS NOT TRUE"), "{plan}");
    assert_eq!(ask(&mut session, sql).0, ask(&mut session, "SELECT count(*) FROM sales WHERE late < 900").0);
}

#[test]
fn own_writes_and_validated_reads_stay_on_one_thread() {
    let database = without_upkeep_thread();
    database.allow_threads();
    let mut session = filled(&database);
    for (begin, is_parallel) in [
        ("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY", true),
        ("BEGIN ISOLATION LEVEL SERIALIZABLE", false),
        ("BEGIN; DELETE FROM sales WHERE id = 1", false),
    ] {
        session.execute(begin).unwrap();
        assert_eq!(ask(&mut session, "SELECT count(*) FROM sales").1 > 0, is_parallel, "{begin}");
        session.execute("ROLLBACK").unwrap();
    }
    let (answer, _) = ask(&mut session, "SET max_steps = 1000; SELECT count(*) FROM sales");
    assert!(answer.unwrap_err().is(SqlState::QUERY_CANCELED));
}

#[test]
fn a_filter_fails_for_no_row_behind_a_limit() {
    let mut session = filled(&without_upkeep_thread());
    let sql = "SELECT id FROM sales WHERE 0 / (id - 100) = 0 LIMIT";
    session.execute(&format!("{sql} 99")).unwrap();
    assert!(session.execute(&format!("{sql} 100")).unwrap_err().is(SqlState::DIVISION_BY_ZERO));
}

#[test]
fn a_filter_sees_its_own_effects_on_earlier_rows() {
    let mut session = filled(&without_upkeep_thread());
    let chain = "SET x.y = 0; SELECT count(*) FROM sales
        WHERE current_setting('x.y')::int = id - 1 AND set_config('x.y', id::text, false) <> ''";
    assert_eq!(ask(&mut session, chain).0, ask(&mut session, "SELECT count(*) FROM sales WHERE id < 300").0);
}

/// Row 11 passes both operands, until the query changes the setting.
#[test]
fn an_or_returns_a_row_once_if_the_query_changes_a_setting() {
    let mut session = filled(&without_upkeep_thread());
    session.execute("CREATE INDEX ON sales (late); SET x.y = 11").unwrap();
    let sql = "SELECT id, set_config('x.y', '0', false) FROM sales WHERE";
    let found = ask(&mut session, &format!("{sql} id = current_setting('x.y')::int OR late = 11")).0.unwrap();
    assert_eq!(found, ask(&mut session, &format!("{sql} id = 11")).0.unwrap());
}
