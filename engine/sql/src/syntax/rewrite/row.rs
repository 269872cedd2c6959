//! Row values, such as `(a, b) = ROW(1, 2)` and `(a, b) IN (SELECT ...)`.
//!
//! An equality is expanded into those of the columns. A comparison by order or with a query needs its operands several times,
//! so it is left to the binder, which knows what is volatile. Elsewhere a row value is a call of `row`.

use super::{balanced, binary, check_size, not, paired};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Binary, Expr, Query, Unary};
use crate::syntax::{Result, syntax};
use crate::types::Value;

/// The maximum number of columns of a row value. Each adds a level to a comparison.
const MAX_WIDTH: usize = 32;

/// An IN list may be long itself, so its expansion may be this many times as large as that of a comparison.
const LIST_FACTOR: usize = 16;

/// Whether it is `table.*`.
pub(in crate::syntax) fn is_wildcard(expr: &Expr) -> bool {
    matches!(expr, Expr::Column { name, .. } if name == "*")
}

/// The columns of a row value, if they are known here. Only the binder knows those of `t.*`.
fn columns(expr: &Expr) -> Option<&[Expr]> {
    let Expr::Call(call) = expr else { return None };
    (call.name == "row" && call.schema.is_none() && !call.star && !call.args.iter().any(is_wildcard))
        .then_some(&call.args)
}

/// Whether it is a row value or a query.
fn has_columns(expr: &Expr) -> bool {
    columns(expr).is_some() || matches!(expr, Expr::Scalar(_))
}

fn too_wide(width: usize) -> Error {
    let message = format!("a row value has {width} columns, at most {MAX_WIDTH} are allowed");
    Error::new(SqlState::STATEMENT_TOO_COMPLEX, message)
}

fn mismatch() -> Error {
    syntax("both sides must have the same number of columns")
}

/// The columns of a row value, which must be `width`.
pub(in crate::syntax) fn side(expr: Expr, width: usize) -> Result<Vec<Expr>> {
    match (columns(&expr).map(<[Expr]>::len), expr) {
        (Some(own), _) if own > MAX_WIDTH => Err(too_wide(own)),
        (Some(own), Expr::Call(row)) if own == width => Ok(row.args),
        _ => Err(mismatch()),
    }
}

/// An operator between two expressions. If both have columns and one is a row value, it is expanded.
pub(in crate::syntax) fn compare(op: Binary, left: Expr, right: Expr) -> Result<Expr> {
    match columns(&left).or(columns(&right)).map(<[Expr]>::len) {
        Some(width) if has_columns(&left) && has_columns(&right) => match (left, right) {
            (row, Expr::Scalar(query)) => Ok(Expr::RowQuery { row: side(row, width)?, op, query }),
            (Expr::Scalar(query), row) => Ok(Expr::RowQuery { row: side(row, width)?, op: op.mirrored(), query }),
            (left, right) => compared(op, side(left, width)?, side(right, width)?),
        },
        _ => Ok(binary(op, left, right)),
    }
}

/// Expands the comparison of two row values by their columns.
pub(crate) fn compare_rows(op: Binary, left: Vec<Expr>, right: Vec<Expr>) -> Result<Expr> {
    if left.len() == right.len() { compared(op, left, right) } else { Err(mismatch()) }
}

fn compared(op: Binary, left: Vec<Expr>, right: Vec<Expr>) -> Result<Expr> {
    check_size(&(&left, &right), 2)?;
    // A row within a row is compared as one value. The plus sign keeps the binder from expanding it too.
    let as_value = |column: Expr| match &column {
        Expr::Call(call) if call.name == "row" => Expr::Unary(Unary::Plus, Box::new(column)),
        _ => column,
    };
    let [left, right]: [Vec<Expr>; 2] = [left, right].map(|side| side.into_iter().map(as_value).collect());
    let (all, each) = match op {
        Binary::Equal | Binary::Same => (Binary::And, op),
        // `IS DISTINCT FROM` and `<>` hold if they hold for any column.
        Binary::NotEqual | Binary::NotSame => (Binary::Or, op),
        _ if left.len() > MAX_WIDTH => return Err(too_wide(left.len())),
        Binary::Less | Binary::Greater if left.is_empty() => return Ok(Expr::Literal(false.into())),
        Binary::LessOrEqual | Binary::GreaterOrEqual if left.is_empty() => return Ok(Expr::Literal(true.into())),
        Binary::Less | Binary::LessOrEqual | Binary::Greater | Binary::GreaterOrEqual => {
            return Ok(Expr::RowOrder(op, left, right));
        }
        _ => return Err(Error::unsupported("this operator with row values")),
    };
    let columns = left.into_iter().zip(right).map(|(left, right)| binary(each, left, right));
    let columns: Vec<Expr> = columns.collect();
    if columns.is_empty() {
        return Ok(Expr::Literal(Value::Boolean(all == Binary::And)));
    }
    Ok(balanced(columns, |a, b| binary(all, a, b)))
}

/// IN with a list. For row values, it becomes a comparison with each of them, which evaluates the left side again, as in
/// PostgreSQL.
pub(in crate::syntax) fn in_list(expr: Expr, list: Vec<Expr>, negated: bool) -> Result<Expr> {
    let Some(width) = columns(&expr).map(<[Expr]>::len).filter(|_| list.iter().all(has_columns)) else {
        return Ok(Expr::In { expr: Box::new(expr), list, is_array: false, negated });
    };
    let row = side(expr, width)?;
    check_size(&row, list.len().div_ceil(LIST_FACTOR))?;
    let same = list.into_iter().map(|other| match other {
        Expr::Scalar(query) => {
            check_size(&row, 2).map(|()| Expr::RowQuery { row: row.clone(), op: Binary::Equal, query })
        }
        other => compared(Binary::Equal, row.clone(), side(other, width)?),
    });
    let mut same = same.collect::<Result<Vec<_>>>()?;
    // Combined in pairs, so that a long list does not make a deep tree.
    while same.len() > 1 {
        same = paired(same, |a, b| binary(Binary::Or, a, b));
    }
    Ok(not(negated, same.pop().unwrap_or(Expr::Literal(Value::Boolean(false)))))
}

pub(in crate::syntax) fn in_query(row: Vec<Expr>, query: Box<Query>) -> Result<Expr> {
    if row.len() > MAX_WIDTH { Err(too_wide(row.len())) } else { Ok(Expr::RowIn { row, query }) }
}
