//! Golden scripts. `> STATEMENT` executes a statement, in the session that a prefix names. Each query also runs
//! without the optimizer, and must return the same rows.
//!
//! `params VALUE...` sets the parameters of the next statement: `null`, `true`, `false`, a number, or any other word
//! as a text. `steps N` lets the next statement fail if its optimized plan takes more steps.

use std::error::Error;
use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;

use super::database::{Database, off, on};
use crate::Output;
use crate::types::{DataType, Value};
use engine_testing::golden::Script;

struct Runner {
    database: Database,
    params: Vec<Value>,
    steps: Option<u64>,
}

impl Script for Runner {
    fn run(
        &mut self,
        prefix: Option<&str>,
        sql: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<String, Box<dyn Error>> {
        let session = prefix.unwrap_or_default();
        if sql == "params" {
            self.params = std::iter::from_fn(|| args.next_pos()).map(param).collect();
            return Ok(String::new());
        }
        if sql == "steps" {
            self.steps = Some(args.next_pos().ok_or("it needs a number")?.parse()?);
            return Ok(String::new());
        }
        let (params, mut options) = (std::mem::take(&mut self.params), on());
        options.settings.steps = self.steps.take().unwrap_or(options.settings.steps);
        let output = self.database.run(session, sql, &params, options);
        if let (Ok(Output::Select { rows, .. }), false) = (&output, sql.contains("LIMIT") || sql.contains("OFFSET")) {
            let naive = self.database.try_out(session, sql, &params, off());
            let Ok(Output::Select { rows: naive, .. }) = naive else { panic!("without the optimizer: {naive:?}") };
            let sort = |rows: &[Vec<Value>]| {
                let mut rows: Vec<String> = rows.iter().map(|row| format!("{row:?}")).collect();
                rows.sort();
                rows
            };
            assert_eq!(sort(rows), sort(&naive), "the optimizer changes the rows");
        }
        Ok(show(sql, &output.map_err(Box::new)?))
    }
}

fn param(text: &str) -> Value {
    match text {
        "null" => Value::Null,
        "true" => Value::Boolean(true),
        "false" => Value::Boolean(false),
        text => match (text.parse(), text.parse()) {
            (Ok(n), _) => Value::Integer(n),
            (_, Ok(x)) => Value::Float(x),
            _ => Value::from(text),
        },
    }
}

/// Formats a value as a literal, which shows its type.
fn literal(value: &Value) -> String {
    match value {
        Value::Text(text) => format!("'{}'", text.replace('\'', "''")),
        Value::Float(x) if x.fract() == 0.0 && !value.to_string().contains('e') => format!("{value}.0"),
        value => value.to_string(),
    }
}

fn show(sql: &str, output: &Output) -> String {
    let datatype = |datatype: Option<DataType>| datatype.map_or("?".to_string(), |datatype| datatype.to_string());
    match output {
        Output::Select { columns, rows } => {
            if let ([column], [row], Some(text)) = (columns.as_slice(), rows.as_slice(), sql.strip_prefix("SELECT "))
                && !sql.contains(" FROM ")
            {
                return format!("{text} → {} {}", literal(&row[0]), datatype(column.datatype));
            }
            let header: Vec<String> =
                columns.iter().map(|column| format!("{} {}", column.name, datatype(column.datatype))).collect();
            let mut text = header.join(", ");
            for row in rows {
                let row: Vec<String> = row.iter().map(literal).collect();
                write!(text, "\n{}", row.join(", ")).unwrap();
            }
            text
        }
        Output::Explain { text } => text.clone(),
        other => format!("{other:?}"),
    }
}

golden_scripts! {
    "testscripts", Runner { database: Database::new(), params: Vec::new(), steps: None };
    access_paths,
    bytecode,
    create_table,
    delete,
    drop_table,
    expressions,
    foreign_keys,
    identifiers,
    insert,
    linear_work,
    mistakes,
    nulls,
    on_conflict,
    optimizer_access,
    optimizer_failures,
    optimizer_frameworks,
    optimizer_joins,
    optimizer_ranges,
    optimizer_rules,
    optimizer_statistics,
    parameters,
    row_security,
    savepoints,
    select,
    syntax,
    tpch,
    transactions,
    unique,
    unsupported,
    update,
}
