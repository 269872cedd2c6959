//! Queries and writes. Each has one argument, so it can also be a prepared statement, a portal or a cursor.
//!
//! Three tables have the name `t`: in the schemas `public` and `other`, and a temporary one. So the same text means another table
//! for another session, role or search path, and a plan that is wrongly shared returns other rows.

use bytes::Bytes;
use engine_postgres::message::Status;

use super::catalog::{Catalog, Table};
use super::features::{Feature, Mix};
use super::model::{Database, Model, Outcome, Session, require};
use super::transactions::Access;
use crate::client::{Client, Style};
use crate::said::{Said, Wrong};
use crate::scene::Scene;

/// A set of keys, as bits. The session in slot 1 writes the keys from 8 to 15.
pub type Keys = u32;
const KEYS_PER_SLOT: usize = 8;

pub const DIVISION_BY_ZERO: &str = "22012";
/// The row at which [`Verb::FailLate`] fails. The query is a job by then, and has passed on more rows than [`Keys`] has.
const FAILING_ROW: u64 = Scene::MOST_STEPS_AT_ONCE + 40;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TableName {
    Unqualified,
    Public,
    Other,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Select,
    SelectPast(u64),
    /// Selects up to four rows of `public.t` FOR UPDATE.
    Lock,
    FailLate,
    Insert,
    /// Deletes up to two rows, and returns them.
    Delete,
}

#[derive(Clone, Copy)]
pub struct Query {
    pub verb: Verb,
    pub table: TableName,
    pub argument: usize,
}

/// The result of a query, in the order of its keys.
#[derive(Clone, Copy)]
pub struct Rows {
    pub keys: Keys,
    /// A second column has the value 7.
    pub columns: usize,
}

pub fn listed(keys: Keys) -> impl Iterator<Item = u32> {
    (0..Keys::BITS).filter(move |key| (keys >> key) & 1 == 1)
}

impl Default for Database {
    fn default() -> Self {
        Self { rows: [0x0003_0507, 0x0006_0209], catalog: Catalog::default() }
    }
}

impl Database {
    /// With the catalog and the rows of one slot as `changed` has them.
    pub fn with_changes(&self, changed: &Self, slot: usize) -> Self {
        let own: Keys = ((1 << KEYS_PER_SLOT) - 1) << (slot * KEYS_PER_SLOT);
        Self {
            rows: [0, 1].map(|table| (self.rows[table] & !own) | (changed.rows[table] & own)),
            catalog: changed.catalog,
        }
    }
}

impl Session {
    pub fn draw_key(&self, scene: &mut Scene) -> usize {
        self.slot * KEYS_PER_SLOT + scene.below(5)
    }
}

impl TableName {
    pub fn sql(self) -> &'static str {
        ["t", "public.t", "other.t"][self as usize]
    }
}

impl Rows {
    pub fn row(self, key: u32, is_binary: bool) -> Said {
        let value =
            |n: u32| Some(if is_binary { Bytes::copy_from_slice(&n.to_be_bytes()) } else { n.to_string().into() });
        Said::Row([key, 7].into_iter().take(self.columns).map(value).collect())
    }
}

impl Query {
    pub fn draw(scene: &mut Scene, mix: &Mix, session: &Session) -> Self {
        match scene.below(6) {
            0 | 1 => Self::draw_with(Verb::Insert, scene, mix, session),
            2 => Self::draw_with(Verb::Delete, scene, mix, session),
            _ => Self::draw_select(scene, mix, session),
        }
    }

    pub fn draw_select(scene: &mut Scene, mix: &Mix, session: &Session) -> Self {
        let verb = match scene.below(6) {
            _ if scene.one_in(mix.lock_odds) => Verb::Lock,
            1 | 2 if mix.has(Feature::LateErrors) => Verb::FailLate,
            _ => Verb::Select,
        };
        Self::draw_with(verb, scene, mix, session)
    }

    pub fn draw_with(verb: Verb, scene: &mut Scene, mix: &Mix, session: &Session) -> Self {
        let table = if verb == Verb::Lock { TableName::Public } else { scene.choose(&mix.tables) };
        // All sessions often send the same text.
        let argument = if verb == Verb::Select && !scene.one_in(4) { 0 } else { session.draw_key(scene) };
        Self { verb, table, argument }
    }

    pub fn sql(self) -> String {
        self.sql_with(&self.argument.to_string())
    }

    pub fn sql_with(self, key: &str) -> String {
        let table = self.table.sql();
        match self.verb {
            Verb::Select => format!("SELECT * FROM {table} WHERE n >= {key} ORDER BY n"),
            Verb::SelectPast(position) => {
                format!("SELECT * FROM {table} AS OF SYSTEM TIME {position} WHERE n >= {key} ORDER BY n")
            }
            Verb::Lock => format!("SELECT n FROM {table} WHERE n BETWEEN {key} AND {key} + 3 ORDER BY n FOR UPDATE"),
            Verb::FailLate => {
                format!("SELECT n + 1 / ({FAILING_ROW} - n) FROM generate_series(0, {FAILING_ROW} + {key}) AS n")
            }
            Verb::Insert => format!("INSERT INTO {table} (n) VALUES ({key})"),
            Verb::Delete => format!("DELETE FROM {table} WHERE n BETWEEN {key} AND {key} + 1 RETURNING n"),
        }
    }

    pub fn access(self) -> Access {
        match self.verb {
            Verb::Select | Verb::FailLate => Access::Reads,
            Verb::SelectPast(_) => Access::ReadsPast,
            Verb::Lock | Verb::Insert | Verb::Delete => Access::Writes,
        }
    }

    /// A query counts the rows of its last portion, and a write all its rows.
    pub fn tag(self, rows: Rows, portion: usize) -> String {
        match self.verb {
            Verb::Insert => "INSERT 0 1".into(),
            Verb::Delete => format!("DELETE {}", rows.keys.count_ones()),
            _ => format!("SELECT {portion}"),
        }
    }
}

impl Model {
    /// Resolves the names of a query, and returns how many columns it has.
    pub fn plan(&self, query: Query) -> Outcome<usize> {
        if query.verb == Verb::FailLate {
            return Ok(1);
        }
        let table = self.session.resolve(query.table)?;
        self.session.check_privileges(table, query.verb)?;
        Ok(match query.verb {
            Verb::Insert => 0,
            Verb::Select if table == Table::Other && self.session.state.database.catalog.is_wide => 2,
            _ => 1,
        })
    }

    /// Runs a query in the open transaction.
    pub fn evaluate(&mut self, query: Query) -> Outcome<Rows> {
        let columns = self.plan(query)?;
        if query.verb == Verb::FailLate {
            return Ok(Rows { keys: Keys::MAX, columns });
        }
        let table = self.session.resolve(query.table)?;
        if query.access() == Access::Writes {
            if table != Table::Temporary {
                self.check_writable()?;
            }
            self.writes += 1;
        }
        let stored = self.session.state.rows_mut(table);
        let keys = match query.verb {
            Verb::Insert => {
                require(*stored & (1 << query.argument) == 0, "23505")?;
                *stored |= 1 << query.argument;
                0
            }
            Verb::Delete => {
                let deleted = *stored & (0b11 << query.argument);
                *stored &= !deleted;
                deleted
            }
            Verb::Lock => *stored & (0b1111 << query.argument),
            _ => *stored & (Keys::MAX << query.argument),
        };
        Ok(Rows { keys, columns })
    }

    /// Runs a query up to its first rows. `preparation` is the number of its prepared statement.
    pub fn start_query(&mut self, query: Query, preparation: Option<usize>, is_last: bool) -> Outcome<Rows> {
        let rows = self.transact(query.access(), is_last, |model| {
            let rows = model.evaluate(query)?;
            preparation.map_or(Ok(()), |number| model.session.keep_columns(number, rows.columns))?;
            Ok(rows)
        })?;
        let transaction = &mut self.session.transaction;
        transaction.has_failing_stream = query.verb == Verb::FailLate && transaction.status() == Status::Open;
        Ok(rows)
    }

    /// Answers with all rows of a query, and returns its tag.
    pub fn run_query(&mut self, query: Query, preparation: Option<usize>, is_last: bool) -> Outcome<String> {
        let rows = self.start_query(query, preparation, is_last)?;
        require(query.verb != Verb::FailLate, DIVISION_BY_ZERO)?;
        self.answer.extend(listed(rows.keys).map(|key| rows.row(key, false)));
        Ok(query.tag(rows, rows.keys.count_ones() as usize))
    }

    pub fn check_committed_rows(&self, observer: &mut Client) -> Result<(), Wrong> {
        let sql = "SELECT (SELECT coalesce(sum(1 << n), 0) FROM t), (SELECT coalesce(sum(1 << n), 0) FROM other.t)";
        observer.run(Style::Simple, sql, &[Said::row(self.committed.rows), Said::tag("SELECT 1")], Status::Idle)
    }
}
