//! Binds whole rows (`t`, `t.*`), and the comparisons of row values that the parser cannot expand.
//!
//! SQL has two kinds of comparison. Between two row constructors it goes field by field, and a NULL makes it unknown.
//! Between any other rows, a NULL equals a NULL.

use std::borrow::Cow;

use super::call::built_in;
use super::expression::Scoped;
use super::once::{is_copyable, variable, with_values};
use super::routine::field;
use super::scope::table_columns;
use super::select::project;
use super::{Result, Typed};
use crate::algebra::{Binary, Expr, Is, Subquery, SubqueryKind, Unary};
use crate::error::Error;
use crate::syntax::{ast, compare_rows};
use crate::types::Value;

impl Scoped<'_, '_> {
    /// The row value that `t` or `t.*` stands for, if there is such a table.
    #[inline(never)]
    pub(super) fn whole_row(&self, table: Option<&str>, name: &str) -> Result<Option<Typed>> {
        let Some(table) = (if name == "*" { table } else { table.is_none().then_some(name) }) else { return Ok(None) };
        let Ok((level, mut columns)) = table_columns(self.scope, self.context, table) else {
            // These are functions only if nothing else has their name.
            let is_function = matches!(name, "user" | "current_role" | "current_schema") && self.binder.is_postgres();
            return is_function.then(|| built_in(if name == "user" { "current_user" } else { name }, [])).transpose();
        };
        let scope = if level == 0 { self.scope } else { self.context.outer_at(level).expect("it has the table").scope };
        columns.extend(scope.added.iter().filter(|column| column.table == table));
        self.binder.budget.grow(columns.len())?;
        let at = |column| if level == 0 { Expr::Column(column) } else { Expr::Outer { level, column } };
        let mut fields = columns.iter().map(|named| Typed::new(at(named.position), named.datatype));
        if scope.scalars.iter().any(|scalar| scalar == table) {
            return Ok(fields.next());
        }
        let names = Typed::constant(Value::Array(columns.iter().map(|column| column.name.as_str().into()).collect()));
        let row = self.binder.function("named row", [names].into_iter().chain(fields).collect())?;
        let Some(optional) = scope.optional.iter().find(|optional| optional.table == table) else {
            return Ok(Some(row));
        };
        let witness =
            optional.witness.ok_or_else(|| Error::unsupported("a whole row of an outer join in this place"))?;
        let is_there = Expr::Is { expr: Box::new(at(witness)), what: Is::Null, negated: true };
        let row_or_null = Expr::Case { operand: None, branches: vec![(is_there, row.expr)], otherwise: None };
        Ok(Some(Typed::new(row_or_null, row.datatype)))
    }

    /// The columns of a table, or the fields of a row variable, that `row.*` stands for in a list.
    fn star(&self, row: &str) -> Option<Vec<ast::Expr>> {
        self.fields(row).or_else(|| {
            let (_, columns) = table_columns(self.scope, self.context, row).ok()?;
            // If this fails, so does the binding of the `row.*` that stays.
            self.binder.budget.grow(columns.len()).ok()?;
            let column = |name| ast::Expr::Column { table: Some(row.into()), name, position: ast::Position::default() };
            Some(columns.into_iter().map(|named| column(named.name.clone())).collect())
        })
    }

    /// Puts the fields in place of each `row.*` in a list.
    pub(super) fn spread<'l, T>(&self, list: &'l [T]) -> Cow<'l, [T]>
    where
        T: Clone + From<ast::Expr>,
        &'l T: Into<Option<&'l ast::Expr>>,
    {
        let fields = |item: &'l T| match item.into() {
            Some(ast::Expr::Column { table: Some(row), name, .. }) if name == "*" => self.star(row),
            _ => None,
        };
        if list.iter().all(|item| fields(item).is_none()) {
            return Cow::Borrowed(list);
        }
        let spread = |item: &'l T| match fields(item) {
            Some(fields) => fields.into_iter().map(T::from).collect(),
            None => vec![item.clone()],
        };
        list.iter().flat_map(spread).collect()
    }

    /// The fields of `ROW(…)`.
    pub(super) fn constructor(&self, expr: &ast::Expr) -> Option<Vec<ast::Expr>> {
        match expr {
            ast::Expr::Call(call) if call.name == "row" => Some(self.spread(&call.args).into_owned()),
            _ => None,
        }
    }

    /// IS \[NOT\] NULL of a row constructor, as tests that the optimizer knows. It does not look into a field that is a row.
    #[inline(never)]
    pub(super) fn are_null(&self, fields: &[ast::Expr], negated: bool) -> Result<Typed> {
        let test = |field: Typed| Expr::Is { expr: Box::new(field.expr), what: Is::Null, negated };
        Ok(Typed::boolean(balanced(Binary::And, self.bind_all(fields)?.into_iter().map(test).collect())))
    }

    /// Binds `a op b` field by field, if both are row constructors.
    #[inline(never)]
    pub(super) fn compare_constructors(&self, op: Binary, a: &ast::Expr, b: &ast::Expr) -> Result<Option<Typed>> {
        match self.constructor(a).and_then(|a| Some((a, self.constructor(b)?))) {
            Some((a, b)) if op != Binary::Concat => self.bind(&compare_rows(op, a, b)?).map(Some),
            _ => Ok(None),
        }
    }

    /// Binds a query that returns at most one row. Returns that as a row value, and its fields as they are read from `place`, where
    /// the caller keeps the value.
    pub(super) fn row_of_query(&self, query: &ast::Query, width: usize, place: &Expr) -> Result<(Expr, Vec<Typed>)> {
        let query = self.subquery_of_width(query, width)?;
        let (mut columns, mut fields) = (Vec::with_capacity(width), Vec::with_capacity(width));
        for (position, column) in query.columns.iter().enumerate() {
            columns.push(column.typed(Expr::Column(position)));
            fields.push(Typed {
                modifiers: column.modifiers.clone(),
                ..field(place.clone(), position, column.datatype)?
            });
        }
        let plan = project(query.node, vec![built_in("row", columns)?.expr]);
        Ok((Expr::Subquery(Box::new(Subquery::new(SubqueryKind::Scalar, plan))), fields))
    }

    #[inline(never)]
    pub(super) fn compare_with_query(&self, row: &[ast::Expr], op: Binary, query: &ast::Query) -> Result<Typed> {
        let (value, fields) = self.row_of_query(query, row.len(), &variable(0))?;
        let compare = |at: usize| {
            let operand = self.binder.as_operand(op, &row[at], self.bind(&row[at])?, &fields[at])?;
            self.binder.binary(op, operand, fields[at].clone()).map_err(|error| error.at(row[at].position()))
        };
        let all = || (0..row.len()).map(|at| Ok(compare(at)?.expr)).collect::<Result<Vec<_>>>();
        let body = match op {
            Binary::Equal | Binary::Same => balanced(Binary::And, all()?),
            Binary::NotEqual | Binary::NotSame => balanced(Binary::Or, all()?),
            Binary::Less | Binary::LessOrEqual | Binary::Greater | Binary::GreaterOrEqual if !row.is_empty() => {
                self.lexicographic(0, row.len(), &compare)?
            }
            _ => return Err(Error::unsupported("this operator with row values").into()),
        };
        Ok(Typed::boolean(with_values(vec![value], body)))
    }

    #[inline(never)]
    pub(super) fn compare_by_order(&self, op: Binary, left: &[ast::Expr], right: &[ast::Expr]) -> Result<Typed> {
        self.lexicographic(0, left.len(), &|at| self.binary(op, &left[at], &right[at])).map(Typed::boolean)
    }

    /// Joins the comparisons of the columns from `first` on. The first pair that is not equal decides.
    fn lexicographic(&self, first: usize, width: usize, compare: &dyn Fn(usize) -> Result<Typed>) -> Result<Expr> {
        let comparison = compare(first)?.expr;
        if first + 1 == width {
            return Ok(comparison);
        }
        // Each column puts the later ones two levels deeper.
        let rest = self.binder.deeper(|| self.binder.deeper(|| self.lexicographic(first + 1, width, compare)))?;
        Ok(unless_equal(comparison, rest))
    }

    /// Binds IN or BETWEEN of a row constructor: its comparisons with other rows, joined by AND or OR.
    #[inline(never)]
    pub(super) fn compare_constructor_with_all<'e>(
        &self,
        row: &ast::Expr,
        others: impl IntoIterator<Item = (Binary, &'e ast::Expr)>,
        join: Binary,
        negated: bool,
    ) -> Result<Typed> {
        let compare = |(op, other)| Ok(self.binary(op, row, other)?.expr);
        let comparisons = others.into_iter().map(compare).collect::<Result<Vec<_>>>()?;
        Ok(Typed::boolean(not(negated, balanced(join, comparisons))))
    }
}

/// The result of a comparison by order, or `rest` if its sides are equal: `a < b OR a = b AND rest`.
#[inline(never)]
fn unless_equal(comparison: Expr, rest: Expr) -> Expr {
    let is_plain = is_copyable(&comparison) && !rest.has_effects();
    let Expr::Binary(op, a, b) = comparison else { unreachable!("{comparison:?} is no comparison") };
    let strict = if matches!(op, Binary::Less | Binary::LessOrEqual) { Binary::Less } else { Binary::Greater };
    if is_plain {
        let tie = balanced(Binary::And, vec![Expr::Binary(Binary::Equal, a.clone(), b.clone()), rest]);
        return balanced(Binary::Or, vec![Expr::Binary(strict, a, b), tie]);
    }
    let outcomes = [
        (Binary::Equal, rest),
        (strict, Expr::Constant(true.into())),
        (strict.mirrored(), Expr::Constant(false.into())),
    ];
    // `rest` may read the variables of an enclosing form, so it must stay outside of this one.
    let (mut tests, mut branches) = (Vec::new(), Vec::new());
    for ((op, result), number) in outcomes.into_iter().zip(0..) {
        let number = Expr::Constant(Value::Integer(number));
        tests.push((Expr::Binary(op, Box::new(variable(0)), Box::new(variable(1))), number.clone()));
        branches.push((number, result));
    }
    let outcome = with_values(vec![*a, *b], Expr::Case { operand: None, branches: tests, otherwise: None });
    Expr::Case { operand: Some(Box::new(outcome)), branches, otherwise: None }
}

pub(super) fn not(negated: bool, condition: Expr) -> Expr {
    if negated { Expr::Unary(Unary::Not, Box::new(condition)) } else { condition }
}

/// Joins conditions by AND or OR. A long list must not make a deep tree.
pub(super) fn balanced(join: Binary, mut conditions: Vec<Expr>) -> Expr {
    if conditions.len() <= 1 {
        return conditions.pop().unwrap_or(Expr::Constant((join == Binary::And).into()));
    }
    let second = balanced(join, conditions.split_off(conditions.len() / 2));
    Expr::Binary(join, Box::new(balanced(join, conditions)), Box::new(second))
}
