//! Inserts the rows of COPY FROM PARAMETERS. An error names the line of the data that has caused it.

use super::{Change, Result, Writing};
use crate::binder::{Load, Target};
use crate::error::{Error, Failure, Field, SqlState};
use crate::executor::{self, Context};
use crate::locking::claim_table;
use crate::schema::{Event, Row, RowKey};
use crate::types::Value;
use engine_mvcc::locks::Mode;

/// Returns the number of rows that were written. A trigger can skip some.
pub(crate) fn load(load: &Load, writing: &mut Writing<'_>) -> Result<u64> {
    let params = writing.params.clone();
    let (first_line, values) = match params.split_first() {
        Some((Value::Integer(line), values)) if values.len() % load.width() == 0 => (*line, values),
        _ => {
            let message = format!("COPY needs a line number, and then {} parameters for each row", load.width());
            return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message).into());
        }
    };
    let line_of = |row: usize| first_line.saturating_add(row as i64);
    claim_table(writing.txn, &load.target.table, Mode::RowExclusive);
    writing.begin(&load.target, Event::Insert, &[])?;
    // A volatile default sees the rows before its own. Other rows are computed together, so that their steps add up.
    let part_size = if writing.is_watched() { load.width() } else { values.len().max(1) };
    let (mut done, mut count) = (0, 0);
    for part in values.chunks(part_size) {
        let compute = |context: &Context<'_>| -> Result<Vec<Row>> {
            let given = part.chunks(load.width()).zip(done..);
            given.map(|(given, row)| complete(load, given, line_of(row), context)).collect()
        };
        let (rows, _ahead) = writing.read_ahead(compute, |rows| rows.len() > 1)?;
        for row in rows {
            count += write(&load.target, row, writing).map_err(|failure| at(failure, load, line_of(done), None))?;
            done += 1;
        }
    }
    Ok(count)
}

/// Returns 0 if a trigger has skipped the row, and 1 otherwise.
fn write(target: &Target, row: Row, writing: &mut Writing<'_>) -> Result<u64> {
    if writing.is_interleaved() {
        return writing.write_all(target, vec![Change { key: RowKey::number(&[]), old: None, new: Some(row) }]);
    }
    let row = writing.check_row(target, Event::Insert, row)?;
    writing.put_plain(&target.table, &row)?;
    writing.references.inserted(&target.table, &row)?;
    writing.counter.of(&target.table).inserted += 1;
    Ok(1)
}

/// Converts the given values to the types of their columns, and adds the defaults.
fn complete(load: &Load, given: &[Value], line: i64, context: &Context<'_>) -> Result<Row> {
    context.step(1)?;
    let mut row = Row::with_capacity(load.exprs.len());
    for (column, expr) in load.exprs.iter().enumerate() {
        row.push(executor::evaluate(expr, given, context).map_err(|failure| at(failure, load, line, Some(column)))?);
    }
    Ok(row)
}

fn at(failure: Failure, load: &Load, line: i64, column: Option<usize>) -> Failure {
    let Failure::Sql(error) = failure else { return failure };
    let table = &load.target.table;
    let column = column.map(|column| format!(", column {}", table.columns[column].name)).unwrap_or_default();
    error.with_field(Field::Context, format!("COPY {}, line {line}{column}", table.bare_name())).into()
}
