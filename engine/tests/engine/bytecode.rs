//! Each kind of operator runs its expressions as bytecode, and gives the rows or the error of the interpreter.

use engine::{Database, knob, probe};

use crate::result_cache::run;

const TABLES: &str = "
    CREATE TABLE t (id INT PRIMARY KEY, g INT, a INT, b INT);
    INSERT INTO t SELECT n, n / 70, nullif(n * 37 % 101, 5), n % 7 FROM generate_series(1, 300) AS g(n);
    CREATE INDEX by_group ON t (g, a);
    ANALYZE";

const NESTED: &str = "SET enable_hashjoin = off; SET enable_mergejoin = off";
const HASHED: &str = "SET enable_nestloop = off; SET enable_mergejoin = off";
const MERGED: &str = "SET enable_nestloop = off; SET enable_hashjoin = off";
const INDEXED: &str = "SET enable_seqscan = off";

/// Settings, and a query in which only one operator has something to compile. `?` stands for a number.
const QUERIES: [(&str, &str); 19] = [
    (INDEXED, "SELECT id FROM t x WHERE g > 0 AND ? < a"),
    (INDEXED, "SELECT id, b FROM t x WHERE g > 0 AND ? < a + b"),
    (INDEXED, "SELECT id FROM t x WHERE g > 0 AND ? < a + b AND a > (SELECT max(b) FROM t) LIMIT 90"),
    (INDEXED, "DELETE FROM t AS x WHERE g > 0 AND ? < a + b RETURNING id"),
    (NESTED, "SELECT x.id, y.id FROM t x FULL JOIN t y ON ? > y.id + 30"),
    (NESTED, "SELECT id FROM t x WHERE EXISTS (SELECT FROM t y WHERE x.b > y.a)"),
    (NESTED, "SELECT y.id, x.b FROM t y LEFT JOIN t x ON x.id = y.a AND x.a > x.b"),
    (HASHED, "SELECT x.id, y.id FROM t x FULL JOIN t y ON x.a = y.a AND ? > y.b + 9"),
    (HASHED, "SELECT x.id, y.id FROM t x LEFT JOIN t y ON x.g = y.g AND ? > y.a + 30 LIMIT 200"),
    (HASHED, "SELECT id FROM t x WHERE NOT EXISTS (SELECT FROM t y WHERE x.g = y.g AND x.b > y.a)"),
    (MERGED, "SELECT x.id, y.id FROM t x LEFT JOIN t y ON x.g = y.g AND ? > y.a + 30"),
    (MERGED, "SELECT id FROM t x WHERE EXISTS (SELECT FROM t y WHERE x.g = y.g AND x.b > y.a)"),
    ("", "SELECT id FROM t x ORDER BY b, ? DESC"),
    ("", "SELECT b, count(*) FILTER (WHERE ? > 9), sum(a) FILTER (WHERE ? > 9) FROM t x GROUP BY b"),
    ("", "SELECT b, count(DISTINCT ?) FILTER (WHERE id <> 250) FROM t x GROUP BY b"),
    ("SET enable_hashagg = off", "SELECT g, sum(?) FROM t x GROUP BY g ORDER BY g"),
    ("", "SELECT sum(?) FILTER (WHERE b > 1) OVER (PARTITION BY g ORDER BY id ROWS 9 PRECEDING) FROM t x"),
    ("", "SELECT lead(?, b) OVER (PARTITION BY g ORDER BY id) FROM t x"),
    ("", "SELECT id, rank() OVER (PARTITION BY a % 2 ORDER BY ?) FROM t x"),
];

fn program_runs() -> u64 {
    probe::counts().get("bytecode has run").copied().unwrap_or(0)
}

#[test]
fn each_operator_agrees_with_the_interpreter() {
    let database = Database::in_memory();
    run(&mut database.session(), TABLES);
    // The second number fails in one late row, when a program has decided others already.
    for (min_rows, batch, number) in [(32, 512, "x.id % 41"), (1, 7, "x.id % 41"), (4, 50, "900 / (250 - x.id)")] {
        for (name, value) in [("bytecode.min_rows", min_rows), ("executor.batch", batch)] {
            knob::all().into_iter().find(|knob| knob.name == name).unwrap().set(value);
        }
        for (settings, sql) in QUERIES {
            let sql = sql.replace('?', number);
            let [compiled, interpreted] = [true, false].map(|bytecode| {
                let (mut session, before) = (database.session(), program_runs());
                run(&mut session, &format!("BEGIN; SET bytecode = {bytecode}; {settings}"));
                let answer = session.execute(&sql);
                assert_eq!(program_runs() > before, bytecode, "from {min_rows} rows on, {sql}: {:?}", answer.err());
                answer
            });
            assert_eq!(compiled, interpreted, "from {min_rows} rows on, {sql}");
        }
    }
}
