//! Tables with duplicates, NULLs, skew and outliers, and with drawn types, keys, indexes and statistics.

use super::domain::Domain;
use crate::systems::sessions::dialogues::rows::{Row, Value};
use crate::systems::sessions::scene::Scene;

/// The least and the most rows with which each table begins.
const SIZES: [(usize, usize); 4] = [(10, 30), (25, 60), (0, 16), (3, 4)];

/// The tables before this one can be written. It is a view of JSON documents.
pub const DOCUMENTS: usize = SIZES.len();
pub const UNCONSTRAINED: usize = 0;
pub const SMALLEST: usize = 3;

const INDEXES: [&str; 11] = [
    "(b)",
    "(c DESC)",
    "(b, c)",
    "(c, a DESC)",
    "(b DESC NULLS LAST, a)",
    "(c, b DESC, a)",
    "(a NULLS FIRST) INCLUDE (b, c)",
    "(b) WHERE c IS NOT NULL",
    "(greatest(b, c))",
    "USING hash (b)",
    "USING hash (c)",
];

/// With whether `a` and `b` can be NULL. Under each of these keys, the values of `a` differ.
const KEYS: [(&str, [bool; 2]); 6] = [
    (", PRIMARY KEY (a)", [false, true]),
    (", PRIMARY KEY (a)", [false, false]),
    (", PRIMARY KEY (b, a)", [false, false]),
    (", PRIMARY KEY (a, b)", [false, false]),
    (", UNIQUE (a)", [true, true]),
    (", UNIQUE (b, a)", [true, true]),
];

#[derive(Clone)]
pub struct Table {
    pub name: String,
    pub rows: Vec<Row>,
    domain: &'static Domain,
    has_key: bool,
    nullable: [bool; 3],
    spreads: [usize; 3],
    /// Changes keep the number of rows near this one.
    size: usize,
}

/// NULL, or one of `spread` numbers from -1 on. The number 1 is more frequent than the others, and a few are far off.
pub fn value(scene: &mut Scene, spread: usize) -> Value {
    match scene.below(64) {
        0..7 => None,
        7..14 => Some(1),
        14 => Some(scene.choose(&[-300, 2000])),
        _ => Some(scene.below(spread) as i64 - 1),
    }
}

/// The tables of a dialogue, and the statements that make them, its sequence and its function.
pub fn create(scene: &mut Scene, domain: &'static Domain) -> (Vec<Table>, String) {
    let mut sql = Vec::new();
    let mut tables: Vec<Table> = (0..DOCUMENTS).map(|number| Table::create(scene, domain, number, &mut sql)).collect();
    let (id, widest) = (scene.id, domain.widest());
    sql.push(format!(
        "CREATE TABLE documents{id} AS SELECT a, jsonb_build_object('b', b, 'c', c) AS j FROM {}; \
         CREATE VIEW members{id} AS SELECT a, (j ->> 'b')::{widest} AS b, (j ->> 'c')::{widest} AS c FROM documents{id}; \
         CREATE SEQUENCE serial{id} CACHE 10000; \
         CREATE FUNCTION look_up{id}({widest}) RETURNS {widest} STABLE LANGUAGE sql \
         AS 'SELECT max(b)::{widest} FROM {} WHERE c <= $1'",
        tables[UNCONSTRAINED].name, tables[SMALLEST].name
    ));
    tables.push(Table { name: format!("members{id}"), ..tables[UNCONSTRAINED].clone() });
    (tables, sql.join("; "))
}

impl Table {
    fn create(scene: &mut Scene, domain: &'static Domain, number: usize, sql: &mut Vec<String>) -> Self {
        let name = format!("relation{}_{number}", scene.id);
        let has_key = number != UNCONSTRAINED && !scene.one_in(5);
        let (key, nullable) = if has_key { scene.choose(&KEYS) } else { ("", [true; 2]) };
        let (least, most) = SIZES[number];
        let mut table = Self {
            name: name.clone(),
            rows: Vec::new(),
            domain,
            has_key,
            nullable: [nullable[0], nullable[1], !scene.one_in(3)],
            spreads: std::array::from_fn(|_| scene.choose(&[3, 6, 6, 12, most])),
            size: least + scene.below(most - least + 1),
        };
        let [a, b, c] = [(); 3].map(|()| scene.choose(domain.types).0);
        let required = if nullable[1] { "" } else { " NOT NULL" };
        sql.push(format!("CREATE TABLE {name} (a {a}, b {b}{required}, c {c}{key})"));
        if scene.one_in(4) {
            // The first rows then store a column that is gone, and lack the one that has replaced it.
            sql.extend(table.insert(scene, table.size / 3));
            let default = value(scene, 6);
            let literal = domain.literal(scene, default);
            sql.push(format!("ALTER TABLE {name} DROP c; ALTER TABLE {name} ADD c {c} DEFAULT {literal}"));
            for row in &mut table.rows {
                row[2] = default;
            }
        }
        sql.extend(table.insert(scene, table.size - table.rows.len()));
        for _ in 0..scene.below(4) {
            sql.push(table.tune(scene));
        }
        table
    }

    fn insert(&mut self, scene: &mut Scene, count: usize) -> Option<String> {
        let mut tuples = Vec::new();
        for _ in 0..count {
            let mut row: Row =
                std::array::from_fn(|at| value(scene, self.spreads[at]).or((!self.nullable[at]).then_some(0)));
            while self.has_key && row[0].is_some() && self.rows.iter().any(|other| other[0] == row[0]) {
                row[0] = row[0].map(|a| a + 1);
            }
            tuples.push(format!("({})", row.map(|value| self.domain.literal(scene, value)).join(", ")));
            self.rows.push(row);
        }
        (count > 0).then(|| format!("INSERT INTO {} VALUES {}", self.name, tuples.join(", ")))
    }

    /// Statements that renew the statistics or replace an index.
    pub fn tune(&self, scene: &mut Scene) -> String {
        let name = &self.name;
        if scene.one_in(4) {
            return format!("ANALYZE {name}");
        }
        let index = format!("{name}_{}", scene.below(3));
        format!("DROP INDEX IF EXISTS {index}; CREATE INDEX {index} ON {name} {}", scene.choose(&INDEXES))
    }

    /// Inserts, deletes or updates some rows, and returns the statement for that.
    pub fn change(&mut self, scene: &mut Scene) -> String {
        if let Some(sql) = self.insert(scene, self.size - self.rows.len()) {
            return sql;
        }
        let remainder = scene.below(3) as i64;
        let is_chosen = |row: &Row| row[0].is_some_and(|a| a % 3 == remainder);
        let condition = format!("{} % 3 = {remainder}", self.domain.decode.replace('@', "a"));
        if scene.one_in(2) {
            self.rows.retain(|row| !is_chosen(row));
            return format!("DELETE FROM {} WHERE {condition}", self.name);
        }
        for row in self.rows.iter_mut().filter(|row| is_chosen(row)) {
            *row = [row[0], row[2].or(row[1]), row[1]];
        }
        format!("UPDATE {} SET b = coalesce(c, b), c = b WHERE {condition}", self.name)
    }
}
