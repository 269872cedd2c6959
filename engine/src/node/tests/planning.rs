//! Statements whose plans are much larger than their texts, or take long to find.

use std::cell::Cell;

use super::budget::{clients, finish, run, start};
use super::cluster::Cluster;
use super::panics::{Clients, statement};
use crate::node::GatewayOptions;
use crate::sql::types::Value;
use crate::sql::{Output, SqlState};

fn list(count: usize, between: &str, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(between)
}

/// Puts a text in place of the `#` of a pattern, again and again.
fn nested(levels: usize, pattern: &str, innermost: &str) -> String {
    (0..levels).fold(innermost.into(), |inner, _| pattern.replace('#', &inner))
}

/// Has an empty table `t`, and views of which each reads the one before twice.
fn with_views(mut clients: Clients) -> Clients {
    let first = ["CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER, b INTEGER)", "CREATE VIEW v0 AS SELECT a FROM t"];
    let views = (0..10).map(|n| format!("CREATE VIEW v{} AS SELECT a FROM v{n} UNION ALL SELECT a FROM v{n}", n + 1));
    for (number, sql) in (1..).zip(first.map(String::from).into_iter().chain(views)) {
        clients.execute(1, &sql, number, false).unwrap();
    }
    clients
}

/// None of these reads a row.
fn long_to_plan() -> Vec<String> {
    let query = "SELECT 1 FROM v10 AS x, v10 AS y";
    vec![
        query.into(),
        format!("EXPLAIN {query}"),
        format!("EXPLAIN (TYPES) {query}"),
        format!("CREATE VIEW w AS {query}"),
        format!("CREATE TABLE u AS {query}"),
        format!("DO $$ BEGIN PERFORM EXISTS ({query}); EXCEPTION WHEN OTHERS THEN NULL; END $$"),
        format!("DO $$ BEGIN /* {} */ END $$", "x".repeat(50_000)),
        "SELECT 9::numeric ^ 20000 FROM t".into(),
        "ALTER TABLE t DROP COLUMN b CASCADE".into(),
        "SELECT count(*) FROM information_schema.columns WHERE table_schema = 'public'".into(),
        format!("SELECT a FROM t WHERE (id, a) IN ({})", list(4_000, ",", |n| format!("({n}, {n})"))),
        format!("SELECT a FROM t ORDER BY {}", list(4_000, ",", |n| format!("a + {n}"))),
        format!("SELECT {} FROM t", list(4_000, ",", |n| format!("max(a + {n})"))),
        format!("SELECT 1 FROM t GROUP BY CUBE ({})", list(12, ",", |n| format!("a + {n}"))),
        format!("SELECT 1 FROM {}", list(90, ",", |n| format!("t AS t{n}"))),
        format!("SELECT {} FROM t", list(50, ",", |_| "repeat('x', 1000000)".into())),
    ]
}

#[test]
fn long_planning_is_a_job_that_a_cancellation_ends() {
    let mut clients = with_views(clients());
    for (number, sql) in (1..).zip(long_to_plan()) {
        let (request, job) = start(&mut clients, &sql, number);
        let done = run(&mut clients, job, |clients| clients.cluster.node_mut(1).unwrap().cancel(1));
        let error = finish(&mut clients, request, done).unwrap_err();
        assert_eq!(error.message, "the statement was cancelled", "{sql:.60}");
    }
    clients.send(0, statement("SELECT x.a FROM v2 AS x JOIN t ON t.id = x.a ORDER BY 1", 100, false));
    assert!(clients.cluster.jobs.is_empty());
}

#[test]
fn a_timeout_ends_planning() {
    let mut without_jobs = with_views(Clients::new());
    without_jobs.execute(0, "SET statement_timeout = 5", 1, false).unwrap();
    for (number, sql) in (2..).zip(long_to_plan()) {
        assert_eq!(without_jobs.execute(0, &sql, number, false).err(), Some(SqlState::QUERY_CANCELED), "{sql:.60}");
    }

    // This has no table, so only planning pauses.
    let sql = format!("EXPLAIN SELECT {}", list(4_000, ",", |n| format!("max({n})")));
    let (mut clients, ticks) = (clients(), Cell::new(0));
    clients.execute(0, "SET statement_timeout = 50", 1, false).unwrap();
    let (request, job) = start(&mut clients, &sql, 2);
    let done = run(&mut clients, job, |clients| {
        ticks.set(ticks.get() + 1);
        clients.cluster.tick(1);
    });
    assert_eq!(ticks.get(), 6);
    assert_eq!(finish(&mut clients, request, done).unwrap_err().message, "the statement exceeded its timeout of 50 ms");
}

/// An interrupted optimizer leaves a wrong plan behind, and a schema change drops the views that it cannot bind.
#[test]
fn it_makes_no_difference_where_planning_is_interrupted() {
    let view = format!("CREATE VIEW v AS SELECT id, a FROM t WHERE a IN ({})", list(100, ",", |n| n.to_string()));
    let script = [
        "CREATE TABLE t (id INTEGER PRIMARY KEY, a INTEGER, b INTEGER)",
        "INSERT INTO t VALUES (1, 2), (2, 2), (3, 1)",
        &view,
        "ALTER TABLE t DROP COLUMN b CASCADE",
        "SELECT data_type FROM information_schema.columns WHERE table_name = 'v'",
        "SELECT x.a, count(*), rank() OVER (ORDER BY x.a) FROM v AS x NATURAL JOIN t JOIN t AS y ON y.id = x.a
         WHERE EXISTS (SELECT FROM t AS z WHERE z.a = y.id) AND (x.id = 1 AND y.a = 2 OR x.id = 3 AND y.a = 1 + 1)
         GROUP BY ROLLUP (x.a) ORDER BY 1",
    ];
    let play = |steps_at_once| {
        let mut cluster = Cluster::new(1);
        cluster.gateway = GatewayOptions { steps_at_once, ..GatewayOptions::native() };
        let mut clients = Clients::of(cluster);
        (1..).zip(script).map(|(number, sql)| clients.execute(0, sql, number, false).unwrap()).collect::<Vec<_>>()
    };
    let wanted = play(u64::MAX);
    for steps in (0..400).step_by(8) {
        assert_eq!(play(steps), wanted, "{steps} steps");
    }
}

#[test]
fn a_statement_that_multiplies_is_refused() {
    let mut clients = with_views(clients());
    let (wide, large) = (SqlState::TOO_MANY_COLUMNS, SqlState::STATEMENT_TOO_COMPLEX);
    let (cube, many) = (list(12, ",", |n| format!("a + {n}")), list(3_000, ",", |_| "a".into()));
    for (number, (sql, state)) in (1..).zip([
        (format!("SELECT count(*) FROM {}", nested(18, "(SELECT *, *, * FROM #) AS x", "t")), wide),
        (format!("SELECT {}", list(70_000, ",", |_| "1".into())), wide),
        (format!("SELECT {}", nested(20, "(SELECT # AS x ORDER BY x + 1, x + 2, x + 3)", "1")), large),
        (format!("SELECT max(coalesce({many})) FROM t GROUP BY CUBE ({cube})"), large),
        (format!("SELECT 1 FROM t GROUP BY CUBE ({cube}), {many}"), large),
    ]) {
        assert_eq!(clients.execute(0, &sql, number, false).err(), Some(state), "{sql:.60}");
    }
}

#[test]
fn the_optimizer_leaves_out_what_would_multiply() {
    let mut clients = Clients::new();
    clients.execute(0, "CREATE TABLE c0 AS SELECT 1 AS a UNION SELECT 50", 1, false).unwrap();
    // Without jobs, this is a number of steps.
    clients.execute(0, "SET statement_timeout = 50", 2, false).unwrap();
    let chain =
        list(30, ",", |n| format!("c{} AS (SELECT CASE WHEN a > {n} THEN a ELSE {n} END AS a FROM c{n})", n + 1));
    for (number, sql) in (3..).zip([
        format!("WITH {chain} SELECT count(*) FROM c30 WHERE a = 29"),
        format!("SELECT count(*) FROM c0 WHERE a IN (WITH {chain} SELECT a FROM c30)"),
    ]) {
        let Output::Select { rows, .. } = clients.execute(0, &sql, number, false).unwrap() else { panic!("no rows") };
        assert_eq!(rows, [[Value::Integer(1)]]);
    }
    let explained = clients.execute(0, &format!("EXPLAIN WITH {chain} SELECT a FROM c30"), 5, false).unwrap();
    assert!(matches!(explained, Output::Explain { text } if text.len() < 50_000));
}

#[test]
fn a_large_expression_counts_for_each_row() {
    let mut clients = clients();
    clients.execute(0, "CREATE TABLE t AS SELECT i AS a, -i AS b FROM generate_series(1, 900) AS i", 1, false).unwrap();
    for (number, sql) in (2..).step_by(2).zip([
        format!("SELECT a FROM t WHERE (a, b) IN ({})", list(900, ",", |n| format!("({n}, {n})"))),
        // The column keeps the list from being hashed.
        format!("SELECT a FROM t WHERE b IN (a, {})", list(900, ",", |n| n.to_string())),
        format!("SELECT 1 FROM t GROUP BY {}", list(500, ",", |_| "a".into())),
        format!("SELECT CASE b {} END FROM t", list(900, " ", |n| format!("WHEN {n} THEN 1"))),
    ]) {
        clients.execute(0, &sql, number, false).unwrap();
        // The plan is cached now.
        start(&mut clients, &sql, number + 1);
    }
}
