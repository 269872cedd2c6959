//! Binds generated columns, and the [hidden ones](crate::schema::Extras) of expression indexes and partial indexes.

use super::volatility::volatility;
use super::{Binder, Context, Result, Scope, Typed, typed};
use crate::algebra::{Binary, Expr, JoinKind, Node};
use crate::catalog::Caller;
use crate::error::{Error, SqlState};
use crate::schema::{Index, Table};
use crate::syntax::{ast, parse_expression};
use crate::types::{DataType, Volatility};

impl Binder<'_> {
    fn over_row(&self, table: &Table, text: &str) -> Result<Typed> {
        let scope = Scope::of_table(table, table.bare_name());
        self.in_dialect(table.dialect, || {
            self.scoped(&scope, Context::default(), "a definition").bind(&parse_expression(text)?)
        })
    }

    /// Whether an expression over a row always has the same value for that row. Earlier versions have stored indexes and
    /// generated columns where it has not.
    pub fn is_immutable(&self, table: &Table, text: &str) -> Result<bool> {
        Ok(Self::is_immutable_over(table, &self.over_row(table, text)?.expr))
    }

    /// The same for an expression that is bound already.
    pub fn is_immutable_over(table: &Table, expr: &Expr) -> bool {
        volatility(expr, table) == Volatility::Immutable
    }

    /// Checks a new expression whose values will be stored. Returns what [`Binder::stored_value`] does.
    pub fn immutable(&self, table: &Table, text: &str) -> Result<(DataType, Vec<usize>)> {
        let found = self.stored_value(table, text)?;
        if !self.is_immutable(table, text)? {
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, format!("{text} is not immutable"))
                .with_hint("it may only depend on its row, and not on the time, the time zone or another setting")
                .into());
        }
        Ok(found)
    }

    /// The type of an expression whose values are stored, and the columns that it reads.
    pub fn stored_value(&self, table: &Table, text: &str) -> Result<(DataType, Vec<usize>)> {
        let Typed { expr, datatype, .. } = self.over_row(table, text)?;
        Self::without_query(&expr, "an index or a generated column")?;
        let mut columns = Vec::new();
        expr.for_each_column(&mut |column| columns.push(column));
        Ok((datatype.unwrap_or(DataType::Text), columns))
    }

    /// What a column stands for: itself, or the expression of a hidden one.
    fn meaning(&self, table: &Table, column: usize) -> Result<Expr> {
        let text = table.extras.generated.get(&column).filter(|_| table.columns[column].dropped);
        text.map_or(Ok(Expr::Column(column)), |text| Ok(self.over_row(table, text)?.expr))
    }

    pub fn generated(&self, table: &Table) -> Result<Vec<(usize, Expr)>> {
        let when = |condition, then| Expr::Case { operand: None, branches: vec![(condition, then)], otherwise: None };
        let bind = |(&column, text): (&usize, &String)| {
            let value = typed::assign(self.over_row(table, text)?, table, column)?;
            Ok((
                column,
                match guard(table, column) {
                    None => value,
                    Some(guard) if guard == column => when(value, Expr::Constant(true.into())),
                    Some(guard) => when(Expr::Column(guard), value),
                },
            ))
        };
        table.extras.generated.iter().map(bind).collect()
    }

    /// Lets a condition read hidden columns in place of their expressions, so that the optimizer finds their indexes. The
    /// columns of `node` begin at `offset`.
    pub(super) fn use_hidden(&self, node: &Node, offset: usize, condition: &mut Expr) -> Result<()> {
        match node {
            // Where an outer join has no row, an expression need not be NULL.
            Node::Join(join) if matches!(join.kind, JoinKind::Inner | JoinKind::Left) => {
                self.use_hidden(&join.left, offset, condition)?;
                if join.kind == JoinKind::Inner {
                    self.use_hidden(&join.right, offset + join.left.width(), condition)?;
                }
            }
            Node::Scan(scan) => {
                for &column in
                    scan.table.extras.generated.keys().filter(|&&column| guard(&scan.table, column).is_none())
                {
                    let mut meaning = self.meaning(&scan.table, column)?;
                    let is_computed = !matches!(meaning, Expr::Constant(_) | Expr::Column(_));
                    if is_computed && volatility(&meaning, &scan.table) == Volatility::Immutable {
                        meaning.map_columns(&mut |column| offset + column);
                        substitute(condition, &meaning, offset + column);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The unique indexes that ON CONFLICT names by their keys and their condition.
    pub(super) fn arbiters(
        &self,
        table: &Table,
        alias: &str,
        keys: &[ast::Expr],
        condition: Option<&ast::Expr>,
    ) -> Result<Vec<Option<usize>>> {
        let scope = Scope::of_table(table, alias);
        let bind = |expr| Ok(with_values(self.scoped(&scope, Context::default(), "ON CONFLICT").bind(expr)?.expr));
        let (keys, condition) = (keys.iter().map(bind).collect::<Result<Vec<_>>>()?, condition.map(bind).transpose()?);
        let fits = |own: &[Expr]| {
            !own.is_empty() && own.iter().all(|key| keys.contains(key)) && keys.iter().all(|key| own.contains(key))
        };
        let mut found = Vec::from_iter(
            fits(&table.primary_key.iter().copied().map(Expr::Column).collect::<Vec<_>>()).then_some(None),
        );
        for (position, index) in table.indexes.iter().enumerate().filter(|(_, index)| index.unique) {
            let own = index.columns.iter().map(|by| self.meaning(table, by.column).map(with_values));
            let mut own = own.collect::<Result<Vec<_>>>()?;
            let needed = own.pop_if(|_| table.options(&index.name).is_partial);
            if fits(&own) && needed.is_none_or(|needed| condition.as_ref().is_some_and(|given| implies(given, &needed)))
            {
                found.push(Some(position));
            }
        }
        if found.is_empty() {
            return Err(Error::new(
                SqlState::INVALID_COLUMN_REFERENCE,
                format!(
                    "no unique index of table {:?} has the keys and the condition of ON CONFLICT",
                    table.qualified_name()
                ),
            )
            .into());
        }
        Ok(found)
    }
}

/// For a hidden column of a partial index, the column with the condition.
fn guard(table: &Table, column: usize) -> Option<usize> {
    let has_it = |index: &&Index| table.columns[column].dropped && index.columns.iter().any(|by| by.column == column);
    let index = table.indexes.iter().find(has_it).filter(|index| table.options(&index.name).is_partial)?;
    index.columns.last().map(|by| by.column)
}

fn substitute(expr: &mut Expr, meaning: &Expr, column: usize) {
    if expr == meaning {
        *expr = Expr::Column(column);
    } else {
        expr.for_each_operand_mut(&mut |operand| substitute(operand, meaning, column));
    }
}

/// Replaces the literals that mean the same in every session by their values, so that two spellings compare as equal. An
/// index stores `'2024-05-06 23:00+09'` as `'2024-05-06 14:00:00+00'`.
fn with_values(mut expr: Expr) -> Expr {
    fn replace(expr: &mut Expr) {
        if let Expr::Cast(inner, to) = expr
            && let Expr::Constant(literal) = &**inner
            && let Ok(value) = literal.clone().cast_for(*to, Caller::ANYBODY)
        {
            *expr = Expr::Constant(value);
        }
        expr.for_each_operand_mut(&mut replace);
    }
    replace(&mut expr);
    expr
}

fn implies(given: &Expr, needed: &Expr) -> bool {
    match (given, needed) {
        (_, Expr::Binary(Binary::And, a, b)) => implies(given, a) && implies(given, b),
        (Expr::Binary(Binary::And, a, b), _) => implies(a, needed) || implies(b, needed),
        _ => given == needed,
    }
}
