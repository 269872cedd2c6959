//! Random statements on a random table. The engine must agree with the model, with and without the optimizer.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arbitrary::Unstructured;
use bolero::check;

use super::database::{Database, off, on};
use super::generate::{self, Column, Expr, Generator, Select, Statement};
use super::model::{Expected, Model};
use crate::types::Value;
use crate::{Error, Output, SqlState};

/// How often the runs have covered certain plans and results. The test fails if any of them is too rare.
#[derive(Default)]
struct Met {
    key: AtomicUsize,
    range: AtomicUsize,
    unique: AtomicUsize,
    violations: AtomicUsize,
    unclear: AtomicUsize,
    clear: AtomicUsize,
}

fn count(cell: &AtomicUsize) {
    cell.fetch_add(1, Ordering::Relaxed);
}

/// A database with its model, and the statements so far.
struct Run {
    database: Database,
    model: Model,
    log: Vec<String>,
}

impl Run {
    fn start(columns: Vec<Column>) -> Self {
        let mut database = Database::new();
        let create = generate::create(&columns);
        database.run("", &create, &[], on()).unwrap();
        Self { database, model: Model { columns, rows: Vec::new() }, log: vec![create] }
    }

    fn step(&mut self, statement: &Statement, met: &Met) {
        let (sql, params) = statement.sql(&self.model.columns);
        self.log.push(format!("{sql} {params:?}"));
        let log = || self.log.join("\n");
        let explained = self.database.try_out("", &format!("EXPLAIN {sql}"), &params, on());
        if let Ok(Output::Explain { text }) = &explained {
            for (part, cell) in [("Key lookup", &met.key), (" >", &met.range), ("Index lookup", &met.unique)] {
                if text.contains(part) {
                    count(cell);
                }
            }
        }
        let naive = self.database.try_out("", &sql, &params, off());
        let output = self.database.run("", &sql, &params, on());
        if let Ok(expected) = self.model.run(statement) {
            count(&met.clear);
            check_output(&output, &expected, statement, &log);
            check_output(&naive, &expected, statement, &log);
            if matches!(&expected, Expected::Fails(states) if states.contains(&SqlState::UNIQUE_VIOLATION)) {
                count(&met.violations);
            }
        } else {
            count(&met.unclear);
            // An access path may skip rows whose evaluation fails, so the optimizer may prevent an error. It must not
            // cause one, unless LIMIT without an order leaves it the choice of the rows.
            let chooses_rows =
                matches!(statement, Statement::Select(select) if select.order.is_empty() && select.limit.is_some());
            if let Ok(naive) = naive
                && (output.is_ok() || !chooses_rows)
            {
                let output = output.unwrap_or_else(|error| panic!("{error}\nonly with the optimizer\n{}", log()));
                assert!(same(&output, &naive), "{output:?}\n{naive:?}\n{}", log());
            }
            // The model cannot tell the result here, so it continues from the actual rows.
            self.model.rows = self.stored();
        }
        assert_eq!(sorted(&self.stored()), sorted(&self.model.rows), "{}", log());
    }

    /// All rows of the table, from a full scan.
    fn stored(&self) -> Vec<Vec<Value>> {
        match self.database.try_out("", "SELECT * FROM t", &[], off()) {
            Ok(Output::Select { rows, .. }) => rows,
            other => panic!("{other:?}"),
        }
    }

    /// Checks that a lookup of each value finds exactly the right rows, also by indexes.
    fn check_entries(&self, u: &mut Unstructured<'_>) -> arbitrary::Result<()> {
        for (position, column) in self.model.columns.iter().enumerate() {
            let mut values: Vec<Value> = self.model.rows.iter().map(|row| row[position].clone()).collect();
            for _ in 0..4 {
                values.push(generate::value(u, column.datatype)?);
            }
            for value in values {
                let equal = Expr::Binary(
                    "=",
                    Box::new(Expr::Column(position, column.name, column.datatype)),
                    Box::new(Expr::Parameter(value)),
                );
                let (items, order, limit, offset) = Default::default();
                let select = Statement::Select(Select { items, filter: Some(equal), order, limit, offset });
                let (sql, params) = select.sql(&self.model.columns);
                let output = self.database.try_out("", &sql, &params, on());
                let mut model = Model { columns: self.model.columns.clone(), rows: self.model.rows.clone() };
                let expected = model.run(&select).unwrap();
                check_output(&output, &expected, &select, &|| format!("{}\n{sql} {params:?}", self.log.join("\n")));
            }
        }
        Ok(())
    }
}

/// The rows in a fixed order, for comparison.
fn sorted(rows: &[Vec<Value>]) -> Vec<String> {
    let mut rows: Vec<String> = rows.iter().map(|row| format!("{row:?}")).collect();
    rows.sort();
    rows
}

fn same(a: &Output, b: &Output) -> bool {
    match (a, b) {
        (Output::Select { rows: a, .. }, Output::Select { rows: b, .. }) => {
            // With LIMIT but no order, any rows may be returned, so only their number counts.
            sorted(a) == sorted(b) || a.len() == b.len()
        }
        (a, b) => a == b,
    }
}

fn check_output(output: &Result<Output, Error>, expected: &Expected, statement: &Statement, log: &dyn Fn() -> String) {
    match (output, expected) {
        (Err(error), Expected::Fails(states)) => assert!(states.contains(&error.state), "{error}\n{}", log()),
        (
            Ok(Output::Insert { count } | Output::Update { count } | Output::Delete { count }),
            Expected::Count(expected),
        ) => {
            assert_eq!(count, expected, "{}", log());
        }
        (Ok(Output::Select { rows, columns }), Expected::Rows(expected, ordered)) => {
            let Statement::Select(select) = statement else { panic!("{statement:?} gives rows") };
            let (limit, offset) = (select.limit, select.offset);
            if *ordered {
                assert_eq!(rows, expected, "{}", log());
            } else if limit.is_none() && offset.is_none() {
                assert_eq!(sorted(rows), sorted(expected), "{}", log());
            } else {
                let left = (expected.len() as u64).saturating_sub(offset.unwrap_or(0));
                assert_eq!(rows.len() as u64, left.min(limit.unwrap_or(u64::MAX)), "{}", log());
                assert!(rows.iter().all(|row| expected.contains(row)), "{rows:?}\n{}", log());
            }
            for row in rows {
                for (value, column) in row.iter().zip(columns) {
                    let fits = value.datatype().is_none() || value.datatype() == column.datatype;
                    assert!(fits, "{value:?} in a column of type {:?}\n{}", column.datatype, log());
                }
            }
        }
        (output, expected) => panic!("{output:?} instead of {expected:?}\n{}", log()),
    }
}

#[test]
fn statements_do_as_the_model_does() {
    let met = Met::default();
    let bytes = bolero::produce::<Vec<u8>>().with().len(0..3_000usize);
    // Failing runs are short enough to read as they are, and shrinking input of this size takes minutes.
    let cases = effort::scaled(300).max(100);
    let check = check!().with_generator(bytes).with_iterations(cases).with_max_len(4_096);
    check.with_shrink_time(Duration::ZERO).for_each(|bytes| {
        let mut u = Unstructured::new(bytes);
        let Ok(columns) = generate::table(&mut u) else { return };
        let mut run = Run::start(columns.clone());
        while !u.is_empty() {
            let Ok(statement) = (Generator { u: &mut u, columns: &columns }).statement() else { break };
            run.step(&statement, &met);
        }
        run.check_entries(&mut Unstructured::new(bytes)).unwrap();
    });
    let Met { key, range, unique, violations, unclear, clear } = &met;
    for (name, cell) in
        [("key lookups", key), ("ranges", range), ("index lookups", unique), ("unique violations", violations)]
    {
        let seen = cell.load(Ordering::Relaxed);
        // Fewer cases vary much.
        assert!(seen > if cases < 300 { 0 } else { 20 }, "only {seen} {name}");
    }
    let (clear, unclear) = (clear.load(Ordering::Relaxed), unclear.load(Ordering::Relaxed));
    assert!(clear > unclear, "{unclear} of {} statements are unclear", unclear + clear);
}
