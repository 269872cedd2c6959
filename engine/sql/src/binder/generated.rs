//! Binds generated columns, and the [hidden ones](crate::schema::Extras) of expression indexes and partial indexes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::volatility::{depends_on_style, volatility};
use super::{Binder, Context, Result, Scope, Typed, typed};
use crate::algebra::{Binary, Expr, Is, JoinKind, Node};
use crate::catalog::Caller;
use crate::error::{Error, SqlState};
use crate::schema::{Index, Table};
use crate::syntax::{ast, parse_expression};
use crate::types::{DataType, Value, Volatility};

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

    /// Whether an immutable expression will give the same result after any change of the catalog or a setting. A routine can get
    /// another body, a domain another constraint, and the text of a BYTEA depends on `bytea_output`.
    pub(crate) fn is_repeatable(&self, table: &Table, text: &str) -> Result<bool> {
        self.casts_to_domain.set(false);
        let expr = self.over_row(table, text)?.expr;
        Ok(!expr.calls_routine() && !self.casts_to_domain.get() && !depends_on_style(&expr, table))
    }

    pub fn generated(&self, table: &Table) -> Result<Vec<(usize, Expr)>> {
        self.generated_among(table, |_| true)
    }

    /// Those of [`Binder::generated`] that older rows can lack.
    pub(crate) fn computed(&self, table: &Table) -> Result<Vec<(usize, Expr)>> {
        self.generated_among(table, |column| table.is_computed(column))
    }

    fn generated_among(&self, table: &Table, is_wanted: impl Fn(usize) -> bool) -> Result<Vec<(usize, Expr)>> {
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
        table.extras.generated.iter().filter(|(column, _)| is_wanted(**column)).map(bind).collect()
    }

    /// Lets a condition read hidden columns in place of their expressions, and tells the scans which partial indexes have all their
    /// rows. So the optimizer finds these indexes. The columns of `node` begin at `offset`.
    pub(super) fn use_hidden(&self, node: &mut Node, offset: usize, condition: &mut Expr) -> Result<()> {
        match node {
            // Where an outer join has no row, an expression need not be NULL.
            Node::Join(join) if matches!(join.kind, JoinKind::Inner | JoinKind::Left) => {
                self.use_hidden(&mut join.left, offset, condition)?;
                if join.kind == JoinKind::Inner {
                    self.use_hidden(&mut join.right, offset + join.left.width(), condition)?;
                }
            }
            Node::Scan(scan) if !scan.table.extras.generated.is_empty() => {
                let implied = self.implied_indexes(&scan.table, offset, condition)?;
                if !implied.is_empty() {
                    Arc::make_mut(&mut scan.table).extras.indexing.implied = implied;
                }
                self.substitute_keys(&scan.table, offset, condition)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// The ids of the sparse indexes that have each row for which a condition holds.
    fn implied_indexes(&self, table: &Table, offset: usize, condition: &Expr) -> Result<BTreeSet<u32>> {
        let mut implied = BTreeSet::new();
        for index in table.indexes.iter().filter(|index| table.extras.indexing.sparse.contains(&index.id)) {
            // A routine can have got another body since it has chosen the rows.
            let Some(guard) = index.columns.last().filter(|by| table.is_computed(by.column)) else { continue };
            let mut needed = with_values(self.meaning(table, guard.column)?, Caller::ANYBODY);
            needed.map_columns(&mut |column| offset + column);
            // The plan serves sessions in all time zones.
            if implies(&with_values(condition.clone(), Caller::PLANNER), &needed) {
                implied.insert(index.id);
            }
        }
        Ok(implied)
    }

    fn substitute_keys(&self, table: &Table, offset: usize, condition: &mut Expr) -> Result<()> {
        let readable = table.indexes.iter().filter(|index| table.can_read(index));
        for column in readable.flat_map(|index| table.hidden_columns(index)) {
            let mut meaning = self.meaning(table, column)?;
            if matches!(meaning, Expr::Constant(_) | Expr::Column(_)) || !Self::is_immutable_over(table, &meaning) {
                continue;
            }
            if self.has_outdated_type(table, column)? {
                continue;
            }
            meaning.map_columns(&mut |column| offset + column);
            match guard(table, column) {
                Some(guard) if guard == column => {}
                guard if table.is_computed(column) => {
                    substitute(condition, &meaning, &meaning.clone().in_index(offset + column, guard.is_none()));
                }
                Some(_) => {}
                None => substitute(condition, &meaning, &Expr::Column(offset + column)),
            }
        }
        Ok(())
    }

    /// Whether a hidden column has a wider type than its expression, so that a lookup would use keys of the wrong type. In
    /// revision 0b5257c, `nullif(date, timestamp)` was a timestamp.
    fn has_outdated_type(&self, table: &Table, column: usize) -> Result<bool> {
        let stored = table.columns[column].datatype;
        let may_be_wider = matches!(stored, DataType::Timestamp | DataType::TimestampTz | DataType::Float);
        let Some(text) = table.extras.generated.get(&column).filter(|_| may_be_wider) else { return Ok(false) };
        Ok(self.over_row(table, text)?.datatype.is_some_and(|today| today != stored))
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
        let in_utc = |expr| with_values(expr, Caller::ANYBODY);
        let bind = |expr| Ok(in_utc(self.scoped(&scope, Context::default(), "ON CONFLICT").bind(expr)?.expr));
        let (keys, condition) = (keys.iter().map(bind).collect::<Result<Vec<_>>>()?, condition.map(bind).transpose()?);
        let fits = |own: &[Expr]| {
            !own.is_empty() && own.iter().all(|key| keys.contains(key)) && keys.iter().all(|key| own.contains(key))
        };
        let mut found = Vec::from_iter(
            fits(&table.primary_key.iter().copied().map(Expr::Column).collect::<Vec<_>>()).then_some(None),
        );
        for (position, index) in table.indexes.iter().enumerate().filter(|(_, index)| table.is_key(index)) {
            let own = index.columns.iter().map(|by| self.meaning(table, by.column).map(in_utc));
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

/// Whether two expressions differ at most in their checks of floats, as those of an older index and of a query do.
fn is_alike(a: &Expr, b: &Expr) -> bool {
    let may_be = match (a, b) {
        _ if a == b => return true,
        (Expr::Binary(a, ..), Expr::Binary(b, ..)) => a.unchecked() == b.unchecked(),
        (Expr::Call(a, _), Expr::Call(b, _)) => a.name() == b.name(),
        _ => matches!((a, b), (Expr::Cast(..), Expr::Cast(..) | Expr::Call(..))),
    };
    let unchecked = |expr: &Expr| {
        let mut copy = expr.clone();
        copy.drop_checks();
        copy
    };
    may_be && unchecked(a) == unchecked(b)
}

fn substitute(expr: &mut Expr, meaning: &Expr, new: &Expr) {
    if is_alike(expr, meaning) {
        expr.clone_from(new);
    } else {
        expr.for_each_operand_mut(&mut |operand| substitute(operand, meaning, new));
    }
}

/// Replaces the literals that a caller can read by their values, so that two spellings compare as equal. An
/// index may have other checks of floats than a query, and stores `'2024-05-06 23:00+09'` as `'2024-05-06 14:00:00+00'`.
fn with_values(mut expr: Expr, caller: Caller<'_>) -> Expr {
    fn replace(expr: &mut Expr, caller: Caller<'_>) {
        if let Expr::Cast(inner, to) = expr
            && let Expr::Constant(literal) = &**inner
            && let Ok(value) = literal.clone().cast_for(*to, caller)
        {
            *expr = Expr::Constant(value);
        }
        expr.for_each_operand_mut(&mut |operand| replace(operand, caller));
    }
    expr.drop_checks();
    replace(&mut expr, caller);
    expr
}

/// Whether `needed` is true for each row for which `given` is. It finds only simple cases.
fn implies(given: &Expr, needed: &Expr) -> bool {
    match (given, needed) {
        (_, Expr::Binary(Binary::And, a, b)) => implies(given, a) && implies(given, b),
        _ if given == needed => true,
        (Expr::Binary(Binary::And, a, b), _) => implies(a, needed) || implies(b, needed),
        (_, Expr::Binary(Binary::Or, a, b)) => implies(given, a) || implies(given, b),
        (_, Expr::Is { expr, what: Is::Null, negated: true }) => {
            given.as_comparison().is_some_and(|(op, column, _)| {
                use Binary::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
                **expr == Expr::Column(column) && matches!(op, Equal | Less | LessOrEqual | Greater | GreaterOrEqual)
            })
        }
        _ => integers(given).zip(integers(needed)).is_some_and(|((column, given), (other, needed))| {
            column == other && needed.contains(given.start()) && needed.contains(given.end())
        }),
    }
}

/// A column, and the range of halves that a comparison with an integer allows for it. An odd number stands for all fractions
/// between two integers, since the column may hold such.
fn integers(condition: &Expr) -> Option<(usize, RangeInclusive<i128>)> {
    let (op, column, Expr::Constant(Value::Integer(bound))) = condition.as_comparison()? else { return None };
    let bound = 2 * i128::from(*bound);
    let range = match op {
        Binary::Equal => bound..=bound,
        Binary::Less => i128::MIN..=bound - 1,
        Binary::LessOrEqual => i128::MIN..=bound,
        Binary::Greater => bound + 1..=i128::MAX,
        Binary::GreaterOrEqual => bound..=i128::MAX,
        _ => return None,
    };
    Some((column, range))
}
