//! Statements on a handful of keys. No result depends on the order in which a statement visits its rows.

use std::collections::BTreeSet;

use super::schema::{CHILD, COLUMNS, K, Object, PARTIAL_BELOW, Schema, U};
use super::state::key;
use crate::dialogues::rows::{Row, Value, literal, tuple};
use crate::scene::Scene;

/// How many values `k` and `u` take.
pub const KEYS: usize = 6;

/// The rows of a table that have a column within bounds.
#[derive(Clone, Copy, Debug)]
pub struct Range {
    pub table: usize,
    pub column: usize,
    low: i64,
    high: i64,
    /// Whether it has only rows of the partial index.
    is_partial: bool,
    /// The primary keys that it leaves out, as bits. Only the model knows them.
    skipped: u8,
}

impl Range {
    pub fn whole(table: usize, column: usize, is_partial: bool) -> Self {
        Self { table, column, low: 0, high: KEYS as i64, is_partial, skipped: 0 }
    }

    pub fn draw(scene: &mut Scene, widths: &[i64]) -> Self {
        let width = scene.choose(widths);
        let low = scene.below(KEYS) as i64 - width / 2;
        Self {
            table: scene.below(2),
            column: scene.choose(&[K, K, U]),
            low,
            high: low + width,
            is_partial: scene.one_in(10),
            skipped: 0,
        }
    }

    pub fn contains(self, row: &Row) -> bool {
        let is_within = row[self.column].is_some_and(|value| (self.low..=self.high).contains(&value));
        is_within && self.skipped & 1 << key(row) == 0 && (!self.is_partial || row[K] < Some(PARTIAL_BELOW))
    }

    fn sql(self) -> String {
        let Self { low, high, .. } = self;
        let column = COLUMNS[self.column];
        let bounds = match high - low {
            0 => format!("{column} = {low}"),
            1 => format!("{column} IN ({low}, {high})"),
            2 => format!("{column} > {} AND {column} < {}", low - 1, high + 1),
            _ => format!("{column} BETWEEN {low} AND {high}"),
        };
        if self.is_partial { format!("{bounds} AND k < {PARTIAL_BELOW}") } else { bounds }
    }
}

#[derive(Clone, Copy, Debug)]
pub enum Statement {
    Select {
        range: Range,
        descends: bool,
        limit: usize,
    },
    Insert(usize, Row),
    InsertIfAbsent(usize, Row),
    Upsert(usize, Row),
    /// Increments `v`, so that each update shows, and may assign a value to another column.
    Update(Range, Option<(usize, Value)>),
    Delete(Range),
    /// The child is truncated with its parent.
    Truncate(usize),
    Add(Object),
    Drop(Object),
}

impl Statement {
    /// `objects` are those that the session sees.
    pub fn draw(scene: &mut Scene, objects: &BTreeSet<Object>) -> Self {
        let table = scene.below(2);
        let k = Some(scene.below(KEYS) as i64);
        let u = (!scene.one_in(6)).then(|| scene.below(KEYS) as i64);
        let v = Some(scene.below(1_000_000) as i64);
        let range = Range::draw(scene, &[0, 0, 0, 0, 1, 2, 3]);
        match scene.below(50) {
            0..14 => Self::Select {
                range: Range::draw(scene, &[0, 0, 1, 2, 3, 4, 10]),
                descends: scene.one_in(2),
                limit: scene.choose(&[1, 2, KEYS, KEYS]),
            },
            14..20 => Self::Insert(table, [k, u, v]),
            20..22 => Self::InsertIfAbsent(table, [k, None, v]),
            22..30 => Self::Upsert(table, [k, u, v]),
            30..34 => Self::Update(range, None),
            34..38 => Self::Update(range, Some((U, u))),
            38..41 => Self::Update(range, Some((K, k))),
            41..46 => Self::Delete(range),
            46 if scene.one_in(2) => Self::Truncate(table),
            _ => match Object::draw(scene) {
                object if objects.contains(&object) => Self::Drop(object),
                object => Self::Add(object),
            },
        }
    }

    pub fn changes_schema(self) -> bool {
        matches!(self, Self::Truncate(_) | Self::Add(_) | Self::Drop(_))
    }

    /// The same statement without the rows of some primary keys, which are bits.
    pub fn skipping(mut self, keys: u8) -> Self {
        if let Self::Select { range, .. } | Self::Update(range, _) | Self::Delete(range) = &mut self {
            range.skipped = keys;
        }
        self
    }

    pub fn sql(self, schema: Schema) -> String {
        let insert = |table: usize, row: Row, rest: &str| {
            format!("INSERT INTO @{table} AS t VALUES {}{rest} RETURNING *", tuple(&row))
        };
        match self {
            Self::Select { range, descends, limit } => {
                let direction = if descends { "DESC" } else { "ASC" };
                let first = if range.column == U { format!("u {direction}, ") } else { String::new() };
                let limit = if limit < KEYS { format!(" LIMIT {limit}") } else { String::new() };
                format!("SELECT * FROM @{} WHERE {} ORDER BY {first}k {direction}{limit}", range.table, range.sql())
            }
            Self::Insert(table, row) => insert(table, row, ""),
            Self::InsertIfAbsent(table, row) => insert(table, row, " ON CONFLICT (k) DO NOTHING"),
            Self::Upsert(table, row) => {
                insert(table, row, " ON CONFLICT (k) DO UPDATE SET u = excluded.u, v = t.v + 1")
            }
            Self::Update(range, assignment) => {
                let more = assignment
                    .map_or_else(String::new, |(column, value)| format!(", {} = {}", COLUMNS[column], literal(value)));
                format!("UPDATE @{} SET v = v + 1{more} WHERE {} RETURNING *", range.table, range.sql())
            }
            Self::Delete(range) => format!("DELETE FROM @{} WHERE {} RETURNING *", range.table, range.sql()),
            Self::Truncate(CHILD) => "TRUNCATE @1".into(),
            Self::Truncate(_) => "TRUNCATE @0, @1".into(),
            Self::Add(object) => schema.add_sql(object),
            Self::Drop(object) => object.drop_sql(),
        }
    }
}
