//! The advisor of indexes, and the builds that follow it.

use engine::Database;
use engine::database::Session;
use engine::storage::Memory;

use crate::result_cache::{ask, run};

const ADVICE: &str = "SELECT tablename, columns::text, scans FROM orrery_index_advice";
const AUTOMATIC: &str = "SELECT indexname FROM pg_indexes WHERE indexname LIKE 'orrery%' ORDER BY 1";

fn shop() -> Database<Memory> {
    let database = Database::in_memory();
    database.renew_statistics(None);
    let sql = "CREATE TABLE customers (id INT PRIMARY KEY, name TEXT);
        CREATE TABLE orders (id INT PRIMARY KEY, customer INT, shop INT, day INT, paid BOOL);
        INSERT INTO customers SELECT i, 'c' || i FROM generate_series(1, 200) AS g(i);
        INSERT INTO orders SELECT i, i % 200, i % 11, i % 97, i % 2 = 0 FROM generate_series(1, 600) AS g(i);
        ANALYZE";
    run(&mut database.session(), sql);
    database
}

#[test]
fn the_optimizer_uses_what_the_advisor_recommends() {
    for (sql, advice) in [
        ("SELECT * FROM orders WHERE customer = 7 AND paid", "orders {customer} 1"),
        ("SELECT * FROM orders WHERE day < 8 AND shop = 3", "orders {shop,day} 1"),
        ("DELETE FROM customers WHERE name IN ('a', 'b')", "customers {name} 1"),
        ("SELECT * FROM customers c JOIN orders o ON o.customer = c.id WHERE c.id < 3", "orders {customer} 1"),
        (
            "SELECT (SELECT max(day) FROM orders WHERE customer = c.id) FROM customers c WHERE id < 3",
            "orders {customer} 1",
        ),
        ("SELECT * FROM customers c JOIN orders o ON o.customer = c.id", ""),
        ("SELECT * FROM orders WHERE paid", ""),
        ("SELECT * FROM orders WHERE id = 7 AND customer = 7", ""),
        ("SELECT * FROM orders WHERE customer % 100 = 7", ""),
    ] {
        let session = &mut shop().session();
        run(session, sql);
        assert_eq!(ask(session, ADVICE), advice, "{sql}");
        let definition = ask(session, "SELECT definition FROM orrery_index_advice WHERE gain > 100 AND speedup >= 2");
        run(session, &definition);
        let plan = format!("{:?}", session.execute(&format!("EXPLAIN {sql}")).unwrap());
        assert_eq!(plan.contains("_idx"), !advice.is_empty(), "{plan}");
        assert_eq!(ask(session, ADVICE), "", "{sql}");
    }
}

#[test]
fn a_deletion_asks_for_an_index_on_each_foreign_key_that_it_checks() {
    let database = shop();
    let session = &mut database.session();
    let sql = "ALTER TABLE orders ADD UNIQUE (id, shop);
        CREATE TABLE notes (id INT PRIMARY KEY REFERENCES orders, a INT, b INT,
            FOREIGN KEY (a, b) REFERENCES orders (id, shop));
        CREATE INDEX ON notes (a);
        INSERT INTO notes SELECT i, i, i % 11 FROM generate_series(100, 600) AS g(i);
        ANALYZE";
    run(session, sql);
    repeat(session, 3, "DELETE FROM orders WHERE id = ?");
    assert_eq!(ask(session, ADVICE), "notes {a,b} 3");
    run(session, "CREATE INDEX ON notes (b, a)");
    assert_eq!(ask(session, ADVICE), "");
}

fn repeat(session: &mut Session<Memory>, times: u32, sql: &str) {
    (0..times).for_each(|n| run(session, &sql.replace('?', &n.to_string())));
}

#[test]
fn a_role_gets_advice_only_from_its_own_statements() {
    let database = shop();
    let (root, ann) = (&mut database.session(), &mut database.session());
    run(ann, "CREATE ROLE ann; GRANT SELECT ON orders TO ann; SET ROLE ann");
    repeat(root, 1, "SELECT * FROM orders WHERE customer = ?");
    repeat(root, 3, "SELECT * FROM orders WHERE day = ?");
    repeat(ann, 2, "SELECT * FROM orders WHERE day = ?");
    assert_eq!([ask(root, ADVICE), ask(ann, ADVICE)], ["orders {day} 5; orders {customer} 1", "orders {day} 2"]);
    run(root, "REVOKE SELECT ON orders FROM ann");
    assert_eq!(ask(ann, ADVICE), "");
    run(root, "ALTER TABLE orders ALTER day TYPE TEXT; ANALYZE");
    assert_eq!(ask(root, ADVICE), "");
}

#[test]
fn builds_wait_until_they_pay_and_end_at_the_limit() {
    let database = shop();
    let session = &mut database.session();
    repeat(session, 2, "SELECT * FROM customers WHERE name = 'c?'");
    repeat(session, 30, "SELECT * FROM orders WHERE customer = ?");
    repeat(session, 50, "SELECT * FROM orders WHERE day = ?");
    for (limit, indexes) in [(0, ""), (1, "orrery_auto_2_4"), (5, "orrery_auto_2_2; orrery_auto_2_4")] {
        database.build_advised_indexes(limit).unwrap();
        assert_eq!(ask(session, AUTOMATIC), indexes);
    }
    run(session, "DROP INDEX orrery_auto_2_4");
    assert_eq!(database.build_advised_indexes(5), Ok(Vec::new()));
}

#[test]
fn an_index_that_cannot_be_finished_is_dropped() {
    let database = shop();
    let session = &mut database.session();
    run(session, "UPDATE customers SET name = repeat('x', 9000) WHERE id = 200");
    repeat(session, 30, "SELECT * FROM customers WHERE name = 'c?'");
    assert_eq!(database.build_advised_indexes(1).unwrap(), ["DROP INDEX IF EXISTS public.orrery_auto_1_2"]);
    assert_eq!(ask(session, AUTOMATIC), "");
}
