//! Schema changes beside writers, on the tables `parent` and `child`, which have a few rows.
//!
//! Each version of a row has a unique *stamp*, and each write returns the stamps that it has added and removed. Such
//! [differences](Difference) commute, so the journal of a snapshot says which rows it must have. Each index that the snapshot's
//! catalog calls valid must agree with these rows, and each valid constraint must hold for them.

mod objects;
mod statements;

use sim_core::in_words;
use std::collections::{BTreeMap, BTreeSet};

use engine::database::Session;
use engine::sql::types::Value;
use engine::sql::{Failure, Output};

use self::objects::{CONSTRAINTS, INDEXES, Kind};
pub(super) use self::statements::{Statements, is_violation};
use super::ledger::{Broken, TABLES, broken};
use super::run::Store;

/// `k` is below this.
const KEYS: u64 = 6;

const COLUMNS: &str = "k, u, v, stamp, replaced";

const VALID_OBJECTS: &str = "SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = 'child'::regclass AND indisvalid \
    UNION ALL SELECT conname FROM pg_constraint WHERE conrelid = 'child'::regclass AND convalidated";

const CREATE_TABLES: &str = "
    CREATE TABLE IF NOT EXISTS parent (k int PRIMARY KEY, u int, v int, stamp int, replaced int);
    CREATE TABLE IF NOT EXISTS child (k int PRIMARY KEY, u int, v int, stamp int, replaced int)";

pub(super) fn setup() -> String {
    format!("{CREATE_TABLES}; {}", define_twice("2 * x"))
}

fn define_twice(body: &str) -> String {
    format!(
        "CREATE OR REPLACE FUNCTION twice(x bigint) RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN {body}; END'"
    )
}

#[derive(Clone, Copy, Debug)]
struct Row {
    k: i64,
    /// Mostly unique.
    u: Option<i64>,
    /// Single statements change it too, without a journal or a new stamp.
    v: i64,
    stamp: i64,
    /// The stamp of the version before.
    replaced: Option<i64>,
}

/// What a transaction has done to the rows.
#[derive(Default)]
pub(super) struct Difference {
    added: Vec<Row>,
    removed: Vec<i64>,
}

/// What an audit has read.
#[derive(Clone, Debug, Default)]
pub(super) struct Tables {
    parents: Vec<Row>,
    children: Vec<Row>,
    /// The names of the valid constraints and indexes.
    valid: BTreeSet<String>,
    /// By the name of an index: its keys, each with `k`.
    entries: BTreeMap<String, Vec<[Option<i64>; 2]>>,
}

fn values(session: &mut Session<Store>, sql: &str) -> Result<Vec<Vec<Value>>, Failure> {
    Ok(session.execute(sql)?.into_iter().flat_map(rows_of).collect())
}

fn rows_of(output: Output) -> Vec<Vec<Value>> {
    match output {
        Output::Select { rows, .. } | Output::Returning { rows, .. } => rows,
        _ => Vec::new(),
    }
}

fn integer(value: &Value) -> Option<i64> {
    if let Value::Integer(number) = value { Some(*number) } else { None }
}

fn rows(session: &mut Session<Store>, sql: &str) -> Result<Vec<Row>, Failure> {
    let row = |values: Vec<Value>| {
        let [k, v, stamp] = [0, 2, 3].map(|column| integer(&values[column]).expect("no write leaves this column NULL"));
        Row { k, u: integer(&values[1]), v, stamp, replaced: integer(&values[4]) }
    };
    Ok(values(session, sql)?.into_iter().map(row).collect())
}

impl Tables {
    /// The session must be in a transaction.
    pub fn read(session: &mut Session<Store>) -> Result<Self, Failure> {
        let parents = rows(session, &format!("SELECT {COLUMNS} FROM parent"))?;
        let children = rows(session, &format!("SELECT {COLUMNS} FROM child"))?;
        let valid: BTreeSet<String> = values(session, VALID_OBJECTS)?.iter().map(|row| row[0].to_string()).collect();
        let mut entries = BTreeMap::new();
        for index in INDEXES.iter().filter(|index| valid.contains(&index.name())) {
            let Kind::Index { query: [key, condition], .. } = index.kind else { continue };
            let sql = format!("SET LOCAL enable_seqscan = off; SELECT {key}, k FROM child WHERE {condition}");
            let mut found: Vec<_> =
                values(session, &sql)?.iter().map(|row| [integer(&row[0]), integer(&row[1])]).collect();
            found.sort_unstable();
            entries.insert(index.name(), found);
        }
        Ok(Self { parents, children, valid, entries })
    }

    /// Takes the differences of the transactions in the journal.
    pub fn check(&self, differences: &[&Difference]) -> Result<(), Broken> {
        let content = |row: &Row| (row.stamp, (row.k, row.u));
        let mut expected: BTreeMap<_, _> = differences.iter().flat_map(|one| &one.added).map(content).collect();
        if let Some(stamp) =
            differences.iter().flat_map(|one| &one.removed).find(|stamp| expected.remove(stamp).is_none())
        {
            return Err(broken(
                TABLES,
                "lost-update",
                format!("the row {stamp} was replaced twice, or never committed"),
            ));
        }
        let mut found: Vec<_> = self.parents.iter().chain(&self.children).map(content).collect();
        found.sort_unstable();
        let expected = Vec::from_iter(expected);
        if found != expected {
            let message = in_words!("the stamps with k and u are {found:?}, where the journal implies {expected:?}");
            return Err(broken(TABLES, "partial-transaction", message));
        }
        self.check_objects()
    }

    fn check_objects(&self) -> Result<(), Broken> {
        let Self { parents, children, valid, entries } = self;
        for object in INDEXES.iter().chain(&CONSTRAINTS).filter(|object| valid.contains(&object.name())) {
            let name = object.name();
            let holds = match object.kind {
                Kind::Constraint { holds, .. } => children.iter().all(|row| holds(row, children, parents)),
                Kind::Index { is_unique, key, .. } => {
                    let mut expected: Vec<_> =
                        children.iter().filter_map(|row| Some([key(row)?, row.k].map(Some))).collect();
                    expected.sort_unstable();
                    if entries[&name] != expected {
                        let message = in_words!("{name} has {:?}, and its table {expected:?}", entries[&name]);
                        return Err(broken(TABLES, "wrong-index", message));
                    }
                    !is_unique || expected.is_sorted_by(|a, b| a[0] < b[0])
                }
            };
            if !holds {
                let message =
                    in_words!("{name} is valid, but the children are {children:?}, and the parents {parents:?}");
                return Err(broken(TABLES, "violated-constraint", message));
            }
        }
        Ok(())
    }
}
