//! Rows of three integers, which the models of `algebra` and `races` compute with.

use bytes::Bytes;

use crate::said::Said;
use crate::transcript::Expected;

/// `None` is NULL. A truth value is 0 or 1.
pub type Value = Option<i64>;
pub type Row = [Value; 3];

/// The rows of an answer, or its SQLSTATE.
pub type Outcome = Result<Vec<Row>, String>;

pub fn literal(value: Value) -> String {
    value.map_or_else(|| "NULL::int".into(), |number| number.to_string())
}

pub fn tuple(row: &Row) -> String {
    format!("({})", row.map(literal).join(", "))
}

pub fn sorted(mut rows: Vec<Row>) -> Vec<Row> {
    rows.sort_unstable();
    rows
}

pub fn outcome(answer: &[Said]) -> Outcome {
    let mut rows = Vec::new();
    for said in answer {
        match said {
            Said::Row(fields) => rows.push(decode(fields).ok_or("a malformed row")?),
            Said::Error(state) | Said::Fatal(state) => return Err(state.clone()),
            _ => {}
        }
    }
    Ok(rows)
}

/// For [`Client::judge`](crate::client::Client::judge).
pub fn only(outcome: &Outcome) -> Vec<Expected> {
    vec![outcome.as_ref().map_or_else(|state| Expected::error(state), |rows| Expected::rows(rows.iter().copied()))]
}

fn decode(fields: &[Option<Bytes>]) -> Option<Row> {
    let mut row: Row = [None; 3];
    for (value, field) in row.iter_mut().zip(fields) {
        if let Some(text) = field {
            *value = Some(std::str::from_utf8(text).ok()?.parse().ok()?);
        }
    }
    (fields.len() == row.len()).then_some(row)
}
