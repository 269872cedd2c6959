//! Reads all tables in one snapshot.

use std::ops::ControlFlow;

use engine::database::Session;
use engine::sql::types::Value;
use engine::sql::{Failure, Output};

use super::Options;
use super::ledger::{Rows, Snapshot};
use super::online::Tables;
use super::run::Store;

pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
pub(super) const COMMIT: &str = "COMMIT";

const JOURNAL: &str = "SELECT id, 0 FROM journal";
const ACCOUNTS: &str = "SELECT id, balance FROM accounts ORDER BY id";
const BY_INDEX: &str =
    "SELECT id, balance FROM accounts WHERE balance BETWEEN -1000000000 AND 1000000000 ORDER BY balance";
/// To sort by the wide column can need temporary files.
const ITEMS: &str = "SELECT id, length(filler) FROM items ORDER BY filler";

/// Runs the queries between the statements `before` and `after`.
pub(super) fn read(
    session: &mut Session<Store>,
    before: &[&str],
    after: &[&str],
    options: &Options,
) -> Result<Snapshot, Failure> {
    // With locks, an audit could lose a conflict with a schema change.
    let unlocked: &[&str] = if options.changes_schema { &["SET implicit_locks = off"] } else { &[] };
    let statements = [unlocked, before, &[JOURNAL, ACCOUNTS, BY_INDEX, ITEMS]].concat();
    let mut tables = Vec::new();
    if options.streams {
        for sql in statements {
            match sql {
                JOURNAL | ITEMS => tables.push(stream(session, sql)?),
                _ => tables.extend(results(session, sql)?),
            }
        }
    } else {
        tables = results(session, &statements.join(";\n    "))?;
    }
    let [journal, accounts, accounts_by_index, items]: [Rows; 4] =
        tables.try_into().expect("an audit has four queries");
    let online = if options.changes_schema { Tables::read(session)? } else { Tables::default() };
    session.execute(&after.join("; "))?;
    let journal = journal.into_iter().map(|(id, _)| id).collect();
    Ok(Snapshot { journal, accounts, accounts_by_index, items, online })
}

/// Runs statements, and returns the rows of each query among them.
pub(super) fn results(session: &mut Session<Store>, sql: &str) -> Result<Vec<Rows>, Failure> {
    let rows = |output: Output| -> Option<Rows> {
        let Output::Select { rows, .. } = output else { return None };
        Some(rows.iter().map(|values| row(values)).collect())
    };
    Ok(session.execute(sql)?.into_iter().filter_map(rows).collect())
}

fn stream(session: &mut Session<Store>, sql: &str) -> Result<Rows, Failure> {
    let query = session.prepare(sql)?;
    let mut rows = Rows::new();
    session.query(&query, &[], |values| {
        rows.push(row(values));
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

fn row(values: &[Value]) -> (u64, i64) {
    match values {
        [Value::Integer(id), Value::Integer(number)] => (*id as u64, *number),
        other => panic!("a row of an audit has two integers, and not {other:?}"),
    }
}
