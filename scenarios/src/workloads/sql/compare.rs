//! Decides whether the cluster's answer fits those of the references.
//!
//! The answer must have all that the references agree on. With one reference, that is everything. If they differ only in
//! a column of random keys, the cluster must have as many rows, with the same values in all other columns.

use std::mem::{Discriminant, discriminant};

use engine::sql::types::{Column, Value};
use engine::sql::{Error, Output};

use super::inputs::mention;
use crate::shown::Shown as _;

pub(super) type Answer = Result<Output, Error>;

/// Whether `found` has the same `aspect` as the references, if they agree on it.
fn agrees<T: ?Sized, A: PartialEq>(expected: &[&T], found: &T, aspect: impl Fn(&T) -> A) -> bool {
    agreed(expected, &aspect).is_none_or(|agreed| aspect(found) == agreed)
}

fn agreed<T: ?Sized, A: PartialEq>(expected: &[&T], aspect: impl Fn(&T) -> A) -> Option<A> {
    let first = aspect(expected[0]);
    expected[1..].iter().all(|other| aspect(other) == first).then_some(first)
}

pub(super) fn fits(expected: &[&Answer], found: &Answer) -> bool {
    if expected.contains(&found) {
        return true;
    }
    let kind = |answer: &Answer| answer.as_ref().map(discriminant).map_err(|error| error.state);
    // Hints do not count, because they may name a table of another client.
    let error = |answer: &Answer| answer.as_ref().err().map(|error| (error.message.clone(), error.position));
    if !agrees(expected, found, Result::is_ok) || !agrees(expected, found, kind) || !agrees(expected, found, error) {
        return false;
    }
    let outputs: Option<Vec<&Output>> = expected.iter().map(|answer| answer.as_ref().ok()).collect();
    let (Some(outputs), Ok(found)) = (outputs, found) else { return true };
    let all_rows: Vec<&[Vec<Value>]> = outputs.iter().map(|output| table(output).1).collect();
    agrees(&outputs, found, heading) && agrees(&outputs, found, without_rows) && rows_fit(&all_rows, table(found).1)
}

/// Whether a join can explain the difference, if it returns its rows in another order because it uses temporary files. An
/// UPDATE or DELETE with a subquery is such a join. If several of its rows violate constraints, the error names the first.
pub(super) fn fails_on_another_row(sql: &str, expected: &[&Answer], found: &Answer) -> bool {
    let is_violation = |answer: &Answer| answer.as_ref().is_err_and(|error| error.state.code().starts_with("23"));
    let is_join = mention(&[sql], "update delete") && mention(&[sql], "select");
    is_violation(found) && expected.iter().copied().any(is_violation) && is_join
}

fn table(output: &Output) -> (&[Column], &[Vec<Value>]) {
    match output {
        Output::Select { columns, rows } | Output::Returning { columns, rows, .. } => (columns, rows),
        _ => (&[], &[]),
    }
}

/// The names and types of the columns. Types go by name, because the number of an enum depends on other clients.
pub(super) fn heading(output: &Output) -> Vec<String> {
    let column = |Column { name, datatype }: &Column| datatype.map_or(name.clone(), |of| format!("{name} {of}"));
    table(output).0.iter().map(column).collect()
}

fn without_rows(output: &Output) -> Output {
    let mut output = output.clone();
    if let Output::Select { columns, rows } | Output::Returning { columns, rows, .. } = &mut output {
        columns.clear();
        rows.clear();
    }
    output
}

pub(super) fn rows_fit(expected: &[&[Vec<Value>]], found: &[Vec<Value>]) -> bool {
    let width = expected[0].first().map_or(0, Vec::len);
    // Random keys change the order of the rows, so a column is steady if it has the same values in any order.
    let is_steady = |column: &usize| agreed(expected, |rows| sorted(rows, &[*column])).is_some();
    let steady: Vec<usize> = (0..width).filter(is_steady).collect();
    let kinds = |rows: &[Vec<Value>], column: usize| -> Vec<Option<Discriminant<Value>>> {
        rows.iter().map(|row| row.get(column).map(discriminant)).collect()
    };
    agrees(expected, found, |rows| rows.iter().map(Vec::len).collect::<Vec<_>>())
        && (0..width).all(|column| agrees(expected, found, |rows| kinds(rows, column)))
        && steady.iter().all(|column| agrees(expected, found, |rows| sorted(rows, &[*column])))
        && agrees(expected, found, |rows| sorted(rows, &steady))
        && agrees(expected, found, |rows| texts(rows, &steady))
}

/// Some columns of the rows, as texts.
fn texts(rows: &[Vec<Value>], columns: &[usize]) -> Vec<Vec<Option<String>>> {
    rows.iter().map(|row| columns.iter().map(|&column| row.get(column).map(Value::shown)).collect()).collect()
}

fn sorted(rows: &[Vec<Value>], columns: &[usize]) -> Vec<Vec<Option<String>>> {
    let mut texts = texts(rows, columns);
    texts.sort_unstable();
    texts
}

#[cfg(test)]
mod tests {
    use engine::sql::SqlState;

    use super::*;

    #[expect(clippy::unnecessary_wraps, reason = "an answer can be an error")]
    fn answer(rows: &[[i64; 3]]) -> Answer {
        let rows = rows.iter().map(|row| row.map(Value::Integer).to_vec()).collect();
        Ok(Output::Select { columns: Vec::new(), rows })
    }

    #[test]
    fn one_reference_fixes_everything() {
        let expected = answer(&[[1, 2, 3], [4, 5, 6]]);
        assert!(fits(&[&expected], &expected));
        for wrong in [&[[4, 5, 6], [1, 2, 3]][..], &[[1, 2, 3], [4, 5, 7]], &[[1, 2, 3]], &[]] {
            assert!(!fits(&[&expected], &answer(wrong)), "{wrong:?}");
        }
        assert!(!fits(&[&Ok(Output::Update { count: 1 })], &Ok(Output::Update { count: 2 })));
    }

    #[test]
    fn only_a_write_with_a_subquery_may_name_another_row() {
        let error = |state, key: u8| Err(Error::new(state, format!("key {key}")));
        let (ten, eleven) = (error(SqlState::UNIQUE_VIOLATION, 10), error(SqlState::UNIQUE_VIOLATION, 11));
        let join = "UPDATE a SET k = k + 9 WHERE n IN (SELECT k FROM b)";
        assert!(!fits(&[&ten], &eleven));
        assert!(fails_on_another_row(join, &[&ten], &eleven));
        for sql in ["UPDATE a SET k = k + 9", "INSERT INTO a SELECT k FROM b ORDER BY k"] {
            assert!(!fails_on_another_row(sql, &[&ten], &eleven), "{sql}");
        }
        for other in [Ok(Output::Update { count: 2 }), error(SqlState::SYNTAX_ERROR, 11)] {
            assert!(!fails_on_another_row(join, &[&ten], &other), "{other:?}");
            assert!(!fails_on_another_row(join, &[&other], &ten), "{other:?}");
        }
    }

    #[test]
    fn only_what_references_disagree_on_is_free() {
        let expected = [&answer(&[[11, 1, 2], [57, 3, 4]]), &answer(&[[23, 3, 4], [42, 1, 2]])];
        assert!(fits(&expected, &answer(&[[8, 3, 4], [9, 1, 2]])));
        for wrong in [&[[8, 3, 4], [9, 1, 5]][..], &[[8, 3, 2], [9, 1, 4]], &[[8, 3, 4]]] {
            assert!(!fits(&expected, &answer(wrong)), "{wrong:?}");
        }
    }
}
