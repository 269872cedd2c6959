//! Row values, such as `(a, b) = ROW(1, 2)` and `(a, b) IN (SELECT ...)`. Comparisons are expanded into
//! those of their columns, except for IN with a query. Elsewhere a row value is a value of its own.
//!
//! `(a, b) < (c, d)` becomes `a < c OR a = c AND b < d`. With NULLs, it is unknown in the same cases as in
//! PostgreSQL.

use std::fmt::{self, Write};

use sqlparser::ast;

use super::expression::convert;
use super::operator::not;
use super::{Position, Result, query};
use crate::error::{Error, SqlState};
use crate::syntax::ast::{Alias, Binary, Body, Expr, From, Item, Query, Select, Unary};
use crate::types::Value;

/// The maximum number of columns of a row value. Each adds a level to a comparison.
const MAX_WIDTH: usize = 32;
/// The maximum size of an expanded comparison, which contains its columns several times. Measured as the length of
/// their debug text, in bytes.
const MAX_SIZE: usize = 1 << 20;
/// The same for IN lists, which may be long themselves.
const MAX_LIST_SIZE: usize = 16 << 20;

/// A writer that counts bytes, and fails when there are too many.
struct Measure {
    left: usize,
}

impl Write for Measure {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.left = self.left.checked_sub(text.len()).ok_or(fmt::Error)?;
        Ok(())
    }
}

/// Fails if `times` copies of an expression are too large. Row values in row values would otherwise grow
/// exponentially.
fn check_size(what: &impl fmt::Debug, times: usize, most: usize) -> Result<()> {
    let mut measure = Measure { left: most / times.max(1) };
    write!(measure, "{what:?}").map_err(|_| {
        let message = "a comparison of row values is too large";
        Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).with_hint("compare their columns one by one")
    })
}

/// Splits a row value into its columns; returns any other expression unchanged.
pub(super) fn columns(expr: ast::Expr) -> std::result::Result<Vec<ast::Expr>, Box<ast::Expr>> {
    match expr {
        ast::Expr::Tuple(columns) => Ok(columns),
        ast::Expr::Nested(inner) if is_row(&inner) => columns(*inner),
        ast::Expr::Function(function) if is_row_word(&function) => {
            let ast::FunctionArguments::List(list) = function.args else { return Ok(Vec::new()) };
            let columns = list.args.into_iter().filter_map(|arg| match arg {
                ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(expr)) => Some(expr),
                _ => None,
            });
            Ok(columns.collect())
        }
        other => Err(Box::new(other)),
    }
}

pub(super) fn is_row(expr: &ast::Expr) -> bool {
    let mut expr = expr;
    while let ast::Expr::Nested(inner) = expr {
        expr = inner;
    }
    match expr {
        ast::Expr::Tuple(_) => true,
        ast::Expr::Function(function) => is_row_word(function),
        _ => false,
    }
}

/// Whether it is a row value whose columns are known here. Only the binder knows those of `t.*`.
pub(super) fn is_expandable(expr: &ast::Expr) -> bool {
    match expr {
        ast::Expr::Nested(inner) => is_expandable(inner),
        ast::Expr::Tuple(columns) => !columns.iter().any(|column| matches!(column, ast::Expr::QualifiedWildcard(..))),
        other => is_row(other),
    }
}

/// Whether [`side`] can split it into columns.
pub(super) fn has_columns(expr: &ast::Expr) -> bool {
    is_expandable(expr) || matches!(expr, ast::Expr::Subquery(_))
}

/// Expands the comparison of two row values by their columns.
pub(crate) fn compare_rows(op: Binary, left: Vec<Expr>, right: Vec<Expr>) -> Result<Expr> {
    let right = same_width(right, left.len())?;
    compared(op, left, right)
}

/// Whether a call is `ROW(...)`.
fn is_row_word(function: &ast::Function) -> bool {
    let is_column = |arg: &ast::FunctionArg| matches!(arg, ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(_)));
    let ast::FunctionArguments::List(list) = &function.args else { return false };
    function.name.to_string().eq_ignore_ascii_case("row") && list.args.iter().all(is_column)
}

fn too_wide(width: usize) -> Error {
    let message = format!("a row value has {width} columns, at most {MAX_WIDTH} are allowed");
    Error::new(SqlState::STATEMENT_TOO_COMPLEX, message)
}

fn converted(columns: Vec<ast::Expr>) -> Result<Vec<Expr>> {
    if columns.len() > MAX_WIDTH {
        return Err(too_wide(columns.len()));
    }
    columns.into_iter().map(convert).collect()
}

/// One side of a comparison as `width` columns: those of a row value, or of a query that returns one row.
pub(super) fn side(expr: ast::Expr, width: usize) -> Result<Vec<Expr>> {
    match columns(expr) {
        Ok(columns) => same_width(converted(columns)?, width),
        Err(other) => {
            let ast::Expr::Subquery(query) = *other else { return Err(mismatch()) };
            let query = query::convert(*query)?;
            check_size(&query, width, MAX_SIZE)?;
            // One scalar subquery for each column; they differ only in the column that they select.
            let column = |name: String| Expr::Scalar(Box::new(rows(query.clone(), width, column(&name))));
            Ok((0..width).map(|position| column(name(position))).collect())
        }
    }
}

fn same_width(columns: Vec<Expr>, width: usize) -> Result<Vec<Expr>> {
    if columns.len() == width { Ok(columns) } else { Err(mismatch()) }
}

fn mismatch() -> Error {
    Error::new(SqlState::SYNTAX_ERROR, "both sides must have the same number of columns")
}

/// Expands a comparison in which at least one side is a row value.
pub(super) fn compare(op: Binary, left: ast::Expr, right: ast::Expr) -> Result<Expr> {
    if !has_columns(&left) || !has_columns(&right) {
        return Ok(binary(op, convert(left)?, convert(right)?));
    }
    let (left, right) = match (columns(left), columns(right)) {
        (Ok(left), Ok(right)) => {
            let left = converted(left)?;
            let right = same_width(converted(right)?, left.len())?;
            (left, right)
        }
        (Ok(left), Err(right)) => {
            let left = converted(left)?;
            let right = side(*right, left.len())?;
            (left, right)
        }
        (Err(left), Ok(right)) => {
            let right = converted(right)?;
            (side(*left, right.len())?, right)
        }
        (Err(_), Err(_)) => unreachable!("the caller has seen a row value"),
    };
    compared(op, left, right)
}

fn compared(op: Binary, left: Vec<Expr>, right: Vec<Expr>) -> Result<Expr> {
    check_size(&(&left, &right), 2, MAX_SIZE)?;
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
        Binary::Less | Binary::LessOrEqual => return Ok(ordered(op, Binary::Less, left, right)),
        Binary::Greater | Binary::GreaterOrEqual => return Ok(ordered(op, Binary::Greater, left, right)),
        _ => return Err(Error::unsupported("this operator with row values")),
    };
    let columns = left.into_iter().zip(right).map(|(left, right)| binary(each, left, right));
    let columns: Vec<Expr> = columns.collect();
    if columns.is_empty() {
        return Ok(Expr::Literal(Value::Boolean(all == Binary::And)));
    }
    Ok(super::depth::balanced(columns, |a, b| binary(all, a, b)))
}

/// Compares rows lexicographically. `last` compares the last columns, and `strict` those before it.
fn ordered(last: Binary, strict: Binary, left: Vec<Expr>, right: Vec<Expr>) -> Expr {
    let mut result: Option<Expr> = None;
    for (left, right) in left.into_iter().zip(right).rev() {
        result = Some(match result {
            None => binary(last, left, right),
            Some(rest) => {
                let same = binary(Binary::And, binary(Binary::Equal, left.clone(), right.clone()), rest);
                binary(Binary::Or, binary(strict, left, right), same)
            }
        });
    }
    result.unwrap_or(Expr::Literal(Value::Boolean(last != strict)))
}

/// IN of a list of row values.
pub(super) fn in_list(row: Vec<ast::Expr>, list: Vec<ast::Expr>, negated: bool) -> Result<Expr> {
    let row = converted(row)?;
    check_size(&row, list.len(), MAX_LIST_SIZE)?;
    let mut same = Vec::with_capacity(list.len());
    for other in list {
        same.push(compared(Binary::Equal, row.clone(), side(other, row.len())?)?);
    }
    // Combined in pairs, so that a long list does not make a deep tree.
    while same.len() > 1 {
        let mut pairs = same.into_iter();
        let mut halved = Vec::with_capacity(pairs.len() / 2 + 1);
        while let Some(first) = pairs.next() {
            halved.push(match pairs.next() {
                Some(second) => binary(Binary::Or, first, second),
                None => first,
            });
        }
        same = halved;
    }
    Ok(not(negated, same.pop().unwrap_or(Expr::Literal(Value::Boolean(false)))))
}

pub(super) fn in_query(row: Vec<ast::Expr>, query: ast::Query, negated: bool) -> Result<Expr> {
    Ok(not(negated, Expr::RowIn { row: converted(row)?, query: Box::new(query::convert(query)?) }))
}

fn binary(op: Binary, a: Expr, b: Expr) -> Expr {
    Expr::Binary(op, Box::new(a), Box::new(b))
}

/// The names of a query's columns. They cannot collide, since a user's name starts with `$` only in quotes.
fn name(position: usize) -> String {
    format!("$row{position}")
}

fn column(name: &str) -> Expr {
    Expr::Column { table: Some("$row".to_string()), name: name.to_string(), position: Position::default() }
}

/// Selects `expr` from a query whose columns are renamed to [`name`]. The alias must name all columns, so a query
/// with another number of columns is an error when it is bound.
fn rows(query: Query, width: usize, expr: Expr) -> Query {
    let columns = (0..width).map(name).collect();
    let alias = Some(Alias { name: "$row".to_string(), columns, whole: true });
    let from = vec![From::Query { query: Box::new(query), lateral: false, alias }];
    let items = vec![Item::Expr { expr, alias: None }];
    let select = Select { items, from, ..Select::default() };
    let body = Body::Select(Box::new(select));
    super::system::plain(body)
}
