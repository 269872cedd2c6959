//! Joins of sixty tables in random order. The optimizer must find an order in which each table is joined by a
//! condition.

use std::fmt::Write as _;

use crate::Database;
use crate::sql::Output;
use engine_base::mix::splitmix64;

const TABLES: u64 = 60;

/// The number of rows of each table.
const ROWS: i64 = 10;

/// Creates tables `t0`, `t1` and so on, with the same rows. Column `other` refers to `id`.
fn tables() -> Database<crate::storage::Memory> {
    let database = Database::in_memory();
    let mut session = database.session();
    for table in 0..TABLES {
        let create = format!("CREATE TABLE t{table} (id INTEGER PRIMARY KEY, other INTEGER, size INTEGER)");
        let insert = format!("INSERT INTO t{table} SELECT i, i, i % 2 FROM generate_series(1, {ROWS}) AS g (i)");
        session.execute(&format!("{create}; {insert}")).unwrap();
    }
    drop(session);
    database
}

/// The numbers below `count`, in an order that depends on `seed`.
fn shuffled(count: u64, seed: u64) -> Vec<u64> {
    let mut numbers: Vec<u64> = (0..count).collect();
    numbers.sort_by_key(|number| splitmix64(seed << 32 | number));
    numbers
}

/// Joins all tables by conditions `a.other = b.id` for each pair, and by an additional condition.
fn check(database: &Database<crate::storage::Memory>, pairs: &[(u64, u64)], besides: &str, count: i64) {
    for seed in 0..effort::scaled(3) {
        let from: Vec<String> = shuffled(TABLES, seed).iter().map(|table| format!("t{table}")).collect();
        let mut query = format!("SELECT count(*) FROM {} WHERE {besides}", from.join(", "));
        for pair in shuffled(pairs.len() as u64, seed) {
            let (a, b) = pairs[pair as usize];
            write!(query, " AND t{a}.other = t{b}.id").unwrap();
        }
        let mut session = database.session();
        // Enough for joining each table with one other, but not for a cross product of several.
        session.execute("SET max_steps = 10000").unwrap();
        let Some(Output::Select { rows, .. }) = session.execute(&query).unwrap().pop() else { panic!("no rows") };
        assert_eq!(rows, [[count.into()]]);
    }
}

#[test]
fn many_tables_are_joined_along_their_conditions() {
    let database = tables();
    let chain: Vec<(u64, u64)> = (1..TABLES).map(|table| (table - 1, table)).collect();
    let star: Vec<(u64, u64)> = (1..TABLES).map(|table| (0, table)).collect();
    let ray: Vec<(u64, u64)> = (1..TABLES).map(|table| (table, 0)).collect();
    let cycle: Vec<(u64, u64)> = (0..TABLES).map(|table| (table, (table + 1) % TABLES)).collect();
    let tree: Vec<(u64, u64)> = (1..TABLES).map(|table| (table, (table - 1) / 2)).collect();
    for analyzed in [false, true] {
        if analyzed {
            database.session().execute("ANALYZE").unwrap();
        }
        for pairs in [&chain, &star, &ray, &cycle, &tree] {
            check(&database, pairs, "TRUE", ROWS);
            check(&database, pairs, "t7.id = 3", 1);
            check(&database, pairs, "t7.size = 1 AND t20.size = 1", ROWS / 2);
        }
    }
}
