//! Properties of the optimizer's plans: how near its estimates are, which conditions get the same plan, and what its settings do.

use engine::Database;
use engine::database::Session;
use engine::sql::Output;
use engine::sql::types::Value;
use engine::storage::Memory;

pub struct Client(pub Session<Memory>);

impl Client {
    pub fn run(&mut self, sql: &str) -> Output {
        self.0.execute(sql).unwrap_or_else(|failure| panic!("{sql}: {failure}")).pop().unwrap()
    }

    pub fn rows(&mut self, query: &str) -> Vec<Vec<Value>> {
        let Output::Select { rows, .. } = self.run(query) else { panic!("{query} is no query") };
        rows
    }

    pub fn plan(&mut self, query: &str) -> String {
        let Output::Explain { text } = self.run(&format!("EXPLAIN {query}")) else { panic!("{query} has no plan") };
        text
    }

    /// The factor between the estimated and the real rows, each at least 1. EXPLAIN ANALYZE teaches the model nothing.
    pub fn error(&mut self, query: &str) -> f64 {
        let plan = self.plan(&format!("ANALYZE {query}"));
        let [estimated, real] = ["(rows≈", "(rows "].map(|label| {
            let rest = plan.split_once(label).unwrap().1;
            rest.split([',', ' ']).next().unwrap().parse::<f64>().unwrap().max(1.0)
        });
        (estimated / real).max(real / estimated)
    }

    #[track_caller]
    pub fn expect(&mut self, query: &str, part: &str) {
        let plan = self.plan(query);
        assert!(plan.contains(part), "{query} lacks {part:?}:\n{plan}");
    }
}

/// Each of 200 parts is offered by 2 of 50 suppliers, and each offer is in 6 lines.
fn shop() -> Client {
    let database = Database::in_memory();
    database.renew_statistics(None);
    let mut client = Client(database.session());
    client.run(
        "SET dialect = postgresql;
         CREATE TABLE parts (id int PRIMARY KEY, name text, size int, since date);
         CREATE TABLE offers (part int, supplier int, PRIMARY KEY (part, supplier));
         CREATE TABLE lines (id int PRIMARY KEY, part int, supplier int, amount numeric(9, 2));
         CREATE INDEX ON lines (part);
         INSERT INTO parts SELECT i, md5(i::text) || CASE WHEN i % 2 = 0 THEN ' green' ELSE '' END, nullif(i % 20, 0),
             DATE '2000-01-01' + i FROM generate_series(0, 199) i;
         INSERT INTO offers SELECT i / 2, i % 50 FROM generate_series(0, 399) i;
         INSERT INTO lines SELECT i, i % 400 / 2, i % 50, i % 7 FROM generate_series(0, 2399) i;
         ANALYZE",
    );
    client
}

#[test]
fn estimates_are_near() {
    let mut client = shop();
    // The notes have no statistics, so only the foreign key tells that each has a partner.
    client.run(
        "CREATE TABLE kinds AS SELECT generate_series(0, 19) AS id; ALTER TABLE kinds ADD PRIMARY KEY (id); ANALYZE kinds;
         CREATE TABLE notes (kind int REFERENCES kinds); INSERT INTO notes SELECT i % 20 FROM generate_series(1, 1000) i",
    );
    for from in [
        "lines JOIN offers USING (part, supplier)",
        "lines JOIN offers USING (part, supplier) WHERE id < 10",
        "lines l, offers o, parts p WHERE (l.part, l.supplier) = (o.part, o.supplier) AND p.id = l.part AND p.id = o.part",
        "notes JOIN kinds ON kind = id",
        "parts WHERE name LIKE '%green%'",
        "parts WHERE name NOT LIKE '%green%'",
        "parts WHERE name LIKE '%no such name%'",
        "parts WHERE length(name) > 5",
        "parts WHERE since < DATE '2000-01-01' + INTERVAL '6 months'",
        "lines WHERE amount BETWEEN 2 AND 3",
        "parts a, parts b WHERE a.size = 1 AND b.size = 2 OR a.size = 3 AND b.size = 4",
    ] {
        let query = format!("SELECT * FROM {from}");
        assert!(client.error(&query) < 1.5, "{}", client.plan(&format!("ANALYZE {query}")));
    }
}

#[test]
fn equivalent_conditions_get_one_plan() {
    let mut client = shop();
    let groups: [&[&str]; 7] = [
        &["size = 1 AND name > 'a'", "'a' < name AND 1 = size", "NOT (size <> 1 OR name <= 'a')"],
        &["p.id BETWEEN 3 AND 9", "9 >= p.id AND p.id >= 3", "NOT (p.id < 3 OR p.id > 9)", "p.id BETWEEN 3.0 AND 9.0"],
        &["size IN (2, 1, 2) OR name IS NULL", "size = 1 OR NOT name IS NOT NULL OR size = 2"],
        &["size NOT IN (1, 2)", "size <> 2 AND size <> 1", "NOT (size = 1 OR size = 2)"],
        &["size IN (3, NULL, 1)", "size IN (NULL, 1, 3)"],
        &["size + 1 > 2 AND size < supplier", "supplier > size AND 2 < size + 1"],
        &["size = 1 AND (supplier = 2 OR name = 'a')", "name = 'a' AND size = 1 OR size = 1 AND supplier = 2"],
    ];
    for group in groups {
        let expected = client.plan(&format!("SELECT * FROM parts p JOIN lines l ON p.id = l.part WHERE {}", group[0]));
        for other in group {
            let query = format!("SELECT * FROM parts p, lines l WHERE ({other}) AND l.part = p.id");
            assert_eq!(client.plan(&query), expected, "{other}");
        }
    }
}

#[test]
fn rewrites_keep_the_rows() {
    let mut client = shop();
    for (from, part) in [
        ("parts a, offers WHERE size = 1 AND supplier = 2 OR size = 3 AND supplier = 4", "where (size IN (1, 3))"),
        // The division must not reach the parts of size 1.
        ("parts a, offers WHERE part < 0 AND 1 / (size - 1) = 1 OR size = 3 AND supplier = 4", "parts as a (rows"),
        ("parts a LEFT JOIN offers ON size = 1 AND supplier = 2 OR size = 3 AND supplier = 4", "(supplier IN (2, 4))"),
        ("parts a WHERE since < TIMESTAMP '2000-01-05 12:00'", "TIMESTAMP"),
        ("lines a WHERE part IN (SELECT size FROM parts WHERE id IN (1, 21, 40))", "Distinct"),
        ("lines a WHERE part IN (SELECT id FROM parts WHERE size = 3)", "Lateral join (inner)"),
        ("parts a WHERE id IN (SELECT part FROM lines GROUP BY part HAVING sum(amount) > 40)", "join (inner)"),
        ("parts a LEFT JOIN lines ON a.id = supplier", "Hash join (right)"),
        (
            "parts a WHERE substr(size::text, 1, 1) = '5' AND NOT EXISTS (SELECT FROM offers WHERE supplier = id)",
            "parts as a where",
        ),
    ] {
        let query = format!("SELECT count(*), sum(a.id) FROM {from}");
        client.expect(&query, part);
        assert_eq!(client.rows(&query), client.rows(&format!("SET optimizer = off; {query}")), "{query}");
        client.run("RESET optimizer");
    }
}

#[test]
fn joins_give_an_order_if_that_is_cheaper_than_a_sort() {
    let mut client = shop();
    client.expect("SELECT * FROM lines a JOIN lines b USING (supplier) ORDER BY a.supplier", "Merge join");
    client.expect("SELECT * FROM lines l JOIN parts p ON p.id = part ORDER BY l.id LIMIT 3", "Lateral join");
}

#[test]
fn settings_switch_methods_off() {
    let mut client = shop();
    let joined = |kind| format!("SELECT count(*), sum(id), sum(part) FROM parts {kind} JOIN offers ON size = supplier");
    for (settings, query, part) in [
        ("hashjoin", &*joined("INNER"), "Merge join (inner)"),
        ("hashjoin", &joined("FULL"), "Merge join (full)"),
        ("hashjoin mergejoin", &joined("LEFT"), "Nested loop"),
        // A merge join would evaluate the sum for rows without a partner.
        ("hashjoin", &(joined("INNER") + " + 1"), "Nested loop"),
        ("nestloop", "SELECT name FROM lines l JOIN parts p ON p.id = part WHERE l.id = 5", "Hash join"),
        ("indexscan", "SELECT name FROM parts WHERE id = 5", "Scan: parts"),
        ("indexonlyscan", "SELECT count(*) FROM lines WHERE part = 5", "Index lookup"),
        ("seqscan", "SELECT sum(amount) FROM lines WHERE part > 5", "Index lookup"),
        ("sort", "SELECT * FROM lines WHERE amount = 1 ORDER BY part, id", "Index lookup"),
        ("hashagg", "SELECT size, count(*) FROM parts GROUP BY size ORDER BY 2, 1", "Sort: parts.size"),
    ] {
        let explain = client.0.prepare(&format!("EXPLAIN {query}")).unwrap();
        let has_part = |client: &mut Client| format!("{:?}", client.0.run(&explain, &[])).contains(part);
        let rows = client.rows(query);
        assert!(!has_part(&mut client), "{}", client.plan(query));
        client.run("BEGIN");
        for setting in settings.split(' ') {
            client.run(&format!("SET LOCAL enable_{setting} = off"));
        }
        assert!(has_part(&mut client), "{settings}: {}", client.plan(query));
        assert_eq!(client.rows(query), rows, "{query}");
        client.run("COMMIT");
    }
}
