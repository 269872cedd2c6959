//! Binds whole rows (`t`, `t.*`), and the row values that the parser cannot expand because they contain `t.*`.
//!
//! SQL has two kinds of comparison. Between two row constructors it goes field by field, and a NULL makes it unknown.
//! Between any other rows, a NULL equals a NULL.

use std::borrow::Cow;

use super::call::built_in;
use super::expression::Scoped;
use super::scope::table_columns;
use super::{Result, Typed};
use crate::algebra::{Binary, Expr, Is, Unary};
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
        let mut fields = columns.iter().map(|named| {
            let column = named.position;
            Typed::new(if level == 0 { Expr::Column(column) } else { Expr::Outer { level, column } }, named.datatype)
        });
        if scope.scalars.iter().any(|scalar| scalar == table) {
            return Ok(fields.next());
        }
        let names = Typed::constant(Value::Array(columns.iter().map(|column| column.name.as_str().into()).collect()));
        let row = self.binder.function("named row", [names].into_iter().chain(fields.clone()).collect())?;
        if !scope.optional.iter().any(|optional| optional == table) {
            return Ok(Some(row));
        }
        // An outer join has no row where all columns are NULL.
        let (operand, otherwise) = (Some(Box::new(built_in("num_nonnulls", fields)?.expr)), Some(Box::new(row.expr)));
        let branches = vec![(Expr::Constant(0.into()), Expr::Constant(Value::Null))];
        Ok(Some(Typed::new(Expr::Case { operand, branches, otherwise }, row.datatype)))
    }

    /// The columns of a table, or the fields of a row variable, that `row.*` stands for in a list.
    fn star(&self, row: &str) -> Option<Vec<ast::Expr>> {
        self.fields(row).or_else(|| {
            let (_, columns) = table_columns(self.scope, self.context, row).ok()?;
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
        let all = balanced(join, comparisons);
        Ok(Typed::boolean(if negated { Expr::Unary(Unary::Not, Box::new(all)) } else { all }))
    }
}

/// Joins conditions by AND or OR. A long list must not make a deep tree.
fn balanced(join: Binary, mut conditions: Vec<Expr>) -> Expr {
    if conditions.len() <= 1 {
        return conditions.pop().unwrap_or(Expr::Constant((join == Binary::And).into()));
    }
    let second = balanced(join, conditions.split_off(conditions.len() / 2));
    Expr::Binary(join, Box::new(balanced(join, conditions)), Box::new(second))
}
