//! Tables with duplicates, NULLs, skew and outliers, and with drawn types, keys, indexes and statistics.

use super::Focus;
use super::domain::Domain;
use super::order::Order;
use super::tree::COLUMNS;
use crate::dialogues::rows::{Row, Value};
use crate::scene::Scene;

/// The least and the most rows with which each table begins.
const SIZES: [(usize, usize); 4] = [(10, 30), (25, 60), (0, 16), (3, 4)];
const SMALL_SIZES: [(usize, usize); 4] = [(5, 10), (7, 12), (1, 7), (3, 4)];

/// The tables before this one can be written. It is a view of JSON documents.
pub const DOCUMENTS: usize = SIZES.len();
pub const UNCONSTRAINED: usize = 0;
pub const SMALLEST: usize = 3;

const EXPRESSION_INDEX: &str = "(greatest(b, c))";

/// `@` is a list of columns, and `#` the first of them.
const INDEXES: [&str; 10] = [
    "(@)",
    "(@)",
    "(@)",
    "(@)",
    "(@)",
    "(@)",
    "(#) INCLUDE (b, c)",
    "(@) WHERE c IS NOT NULL",
    "USING hash (#)",
    EXPRESSION_INDEX,
];

/// The columns of a primary key or of UNIQUE. Each has `a`, and none has `c`.
const KEYS: [&[usize]; 4] = [&[0], &[0], &[0, 1], &[1, 0]];

#[derive(Clone)]
pub struct Table {
    pub name: String,
    pub rows: Vec<Row>,
    domain: &'static Domain,
    key: &'static [usize],
    /// Each has one of [`INDEXES`], and its columns.
    indexes: [Option<(&'static str, Order)>; 3],
    pub nullable: [bool; 3],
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
pub fn create(scene: &mut Scene, focus: Focus, domain: &'static Domain) -> (Vec<Table>, String) {
    let mut sql = Vec::new();
    let mut tables: Vec<Table> =
        (0..DOCUMENTS).map(|number| Table::create(scene, focus, domain, number, &mut sql)).collect();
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
    fn create(scene: &mut Scene, focus: Focus, domain: &'static Domain, number: usize, sql: &mut Vec<String>) -> Self {
        let name = format!("relation{}_{number}", scene.id);
        let is_constrained = number != UNCONSTRAINED;
        let key = if is_constrained && !scene.one_in(6) { scene.choose(&KEYS) } else { &[] };
        let is_primary = !scene.one_in(3);
        let is_required =
            [0, 1, 2].map(|place| is_primary && key.contains(&place) || is_constrained && scene.one_in(3));
        let ((least, most), spreads) = match focus {
            Focus::Trees => (SIZES[number], [3, 6, 6, 12, SIZES[number].1]),
            Focus::Rewrites => (SMALL_SIZES[number], [2, 3, 4, 4, 6]),
        };
        let mut table = Self {
            name: name.clone(),
            rows: Vec::new(),
            domain,
            key,
            indexes: [None, None, None],
            nullable: is_required.map(|is_required| !is_required),
            spreads: std::array::from_fn(|_| scene.choose(&spreads)),
            size: least + scene.below(most - least + 1),
        };
        let [a, b, c] = is_required.map(|is_required| {
            format!("{}{}", scene.choose(domain.types).0, if is_required { " NOT NULL" } else { "" })
        });
        let kind = if is_primary { "PRIMARY KEY" } else { "UNIQUE" };
        let constraint =
            if key.is_empty() { String::new() } else { format!(", {kind} ({})", Order::ascending(key).definition()) };
        sql.push(format!("CREATE TABLE {name} (a {a}, b {b}, c {c}{constraint})"));
        if scene.one_in(4) {
            // The first rows then store a column that is gone, and lack the one that has replaced it.
            sql.extend(table.insert(scene, table.size / 3));
            let default = table.draw_value(scene, 2);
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

    fn draw_value(&self, scene: &mut Scene, place: usize) -> Value {
        // Even a few rows should have two NULLs in a column.
        let drawn = value(scene, self.spreads[place]);
        if self.nullable[place] { drawn.filter(|_| !scene.one_in(self.size + 2)) } else { drawn.or(Some(0)) }
    }

    fn has_key_of(&self, row: &Row) -> bool {
        let is_same = |other: &Row| self.key.iter().all(|&place| row[place].is_some() && row[place] == other[place]);
        !self.key.is_empty() && self.rows.iter().any(is_same)
    }

    pub fn has_expression_index(&self) -> bool {
        self.indexes.iter().flatten().any(|(kind, _)| *kind == EXPRESSION_INDEX)
    }

    /// The first column of the key or of an index, or `a` if the table has neither.
    pub fn draw_key_column(&self, scene: &mut Scene) -> usize {
        let of_indexes = self.indexes.iter().flatten().map(|(_, order)| order.0[0].place);
        let columns: Vec<usize> = of_indexes.chain(self.key.first().copied()).collect();
        if columns.is_empty() { 0 } else { scene.choose(&columns) }
    }

    /// A total order that begins like the key or an index.
    pub fn draw_order(&self, scene: &mut Scene) -> Order {
        let key = Order::ascending(self.key);
        let mut orders: Vec<&Order> = self.indexes.iter().flatten().map(|(_, order)| order).collect();
        orders.push(&key);
        scene.choose(&orders).then(&key).then(&Order::total(scene))
    }

    fn insert(&mut self, scene: &mut Scene, count: usize) -> Option<String> {
        let mut tuples = Vec::new();
        for _ in 0..count {
            let mut row: Row = std::array::from_fn(|place| self.draw_value(scene, place));
            while self.has_key_of(&row) {
                row[0] = row[0].map(|a| a + 1);
            }
            tuples.push(format!("({})", row.map(|value| self.domain.literal(scene, value)).join(", ")));
            self.rows.push(row);
        }
        (count > 0).then(|| format!("INSERT INTO {} VALUES {}", self.name, tuples.join(", ")))
    }

    /// Statements that renew the statistics or replace an index.
    pub fn tune(&mut self, scene: &mut Scene) -> String {
        let name = &self.name;
        if scene.one_in(4) {
            return format!("ANALYZE {name}");
        }
        let number = self.indexes.iter().position(Option::is_none).unwrap_or_else(|| scene.below(3));
        let kind = scene.choose(&INDEXES);
        let order = Order::total(scene);
        let first = COLUMNS[order.places()[0]];
        let mut order = order.prefix(scene.choose(&[1, 1, 2, 2, 3]));
        for key in &mut order.0 {
            key.template = "@";
        }
        let definition = kind.replace('@', &order.definition()).replace('#', first);
        let create = format!("CREATE INDEX {name}_{number} ON {name} {definition}");
        match self.indexes[number].replace((kind, order)) {
            Some(_) => format!("DROP INDEX {name}_{number}; {create}"),
            None => create,
        }
    }

    /// Statements that change what a cached plan or result may rely on.
    pub fn alter(&mut self, scene: &mut Scene) -> String {
        let name = self.name.clone();
        match scene.below(4) {
            0 if !self.nullable[2] => {
                self.nullable[2] = true;
                for row in &mut self.rows {
                    row[2] = row[2].filter(|_| row[2] != row[1]);
                }
                format!("ALTER TABLE {name} ALTER c DROP NOT NULL; UPDATE {name} SET c = NULL WHERE c = b")
            }
            1 => {
                self.rows.clear();
                format!("TRUNCATE {name}; {}", self.insert(scene, self.size).unwrap_or_default())
            }
            _ => self.tune(scene),
        }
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
        let (target, source) = if self.key.contains(&1) || scene.one_in(2) { (2, 1) } else { (1, 2) };
        for row in self.rows.iter_mut().filter(|row| is_chosen(row)) {
            row[target] = row[source].or(row[0]);
        }
        format!("UPDATE {} SET {} = coalesce({}, a) WHERE {condition}", self.name, COLUMNS[target], COLUMNS[source])
    }
}
